//! `weft bench gateway`: checks exactly-once delivery while the gateway is killed repeatedly.
//!
//! Devices publish with a third-party MQTT client at a fixed rate (open loop). The gateway is a
//! separate process that gets SIGKILL at regular intervals and starts again. In the end, each
//! acknowledged message must be on the ledger exactly once. [`throughput`] and [`fleet`] are
//! further modes.
//!
//! Invariant: a lost or duplicate message makes the command fail.

mod devices;
pub(crate) mod disable;
mod fleet;
mod ledger;
pub(crate) mod process;
mod report;
mod throughput;

use std::{path::PathBuf, pin::pin, time::Duration};

use clap::value_parser;
use tokio::time::{Instant, sleep_until, timeout};
use weft_core::{address::Address, keys::Sign as _};
use weft_gateway::device::{Device, Quota, Registrar, Token};
use weft_node::key_file::Seed;

use self::{
    devices::{Fleet, Plan},
    ledger::Ledger,
    process::{Files, Process},
    report::Report,
};
pub(crate) use self::{
    devices::{name, stream},
    throughput::{Connection, DeviceLog, Load, Protocol, extend, scatter, text},
};
use weft_cli::{failure::Failure, output::Output, target::Target, time::now_ms};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of devices, each with its own connection
    #[arg(
        long,
        value_name = "N",
        default_value_t = 100,
        value_parser = value_parser!(u32).range(1..=20_000),
    )]
    devices: u32,
    /// How long each device sends, in seconds; one message per second without --throughput
    #[arg(
        long,
        value_name = "S",
        default_value_t = 30,
        value_parser = value_parser!(u32).range(1..=3_600),
    )]
    seconds: u32,
    /// Send this many messages per device as fast as the gateway acknowledges, instead of one per
    /// second
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(10..=10_000_000))]
    messages: Option<u32>,
    /// Interval between kills of the gateway, in seconds; 0 = never
    #[arg(long, value_name = "S", default_value_t = 10)]
    kill_every: u32,
    /// Post readings one by one instead of in batches
    #[arg(long)]
    one_by_one: bool,
    /// How long to wait until the last messages are final, in seconds
    #[arg(long, value_name = "S", default_value_t = 120)]
    patience: u32,
    /// Folder for the gateway's files [default: temporary, removed after success]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Override a setting of the gateway
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    fleet: fleet::Args,
    #[command(flatten)]
    mode: throughput::Args,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if args.mode.throughput {
        return throughput::run(&args, output).await;
    }
    if args.fleet.seal.is_some() {
        return fleet::run(&args, output).await;
    }
    let node = args.target.client()?;
    let from = node.status().await?.position;
    let files = Files::make(args.dir.as_deref(), now_ms())?;
    let tokens = register(&files, args.devices, !args.one_by_one)?;
    let mut gateway = Process::start(&files, node.url(), &args.set).await?;
    let kind = node.tips().await?.kind;
    let key = Seed::load(&files.key())?.key()?;
    let account = Address::of(key.public_key().id()).text(kind);
    output.note(&format!(
        "gateway account {account}, files in {}; {} devices send {} messages each",
        files.dir().display(),
        args.devices,
        args.messages.unwrap_or(args.seconds)
    ));
    // Gives all devices a second to connect.
    let start = Instant::now() + Duration::from_secs(1);
    let is_paced = args.messages.is_none();
    let messages = args.messages.unwrap_or(args.seconds);
    let interval = Duration::from_secs(1);
    let plan = Plan { port: gateway.mqtt_port(), messages, is_paced, interval, start };
    let ledger = Ledger::new(args.devices, plan);
    let mut watching = pin!(ledger.watch(node, account, from));
    let mut fleet = Fleet::start(tokens, plan);
    let mut killed = Vec::new();
    let mut next = kill_time(&args, start);
    let acknowledgements = loop {
        tokio::select! {
            acknowledgements = fleet.ended(start + args.until()) => break acknowledgements,
            failure = &mut watching => return Err(failure),
            () = sleep_until(next) => {}
        }
        killed.push(gateway.kill_and_start().await?);
        next = kill_time(&args, Instant::now());
    };
    output.note("all messages are sent; waiting until they are final");
    let sent = Instant::now();
    let patience = Duration::from_secs(args.patience.into());
    let complete = tokio::select! {
        complete = timeout(patience, ledger.complete()) => complete.is_ok(),
        failure = &mut watching => return Err(failure),
    };
    let drained = sent.elapsed();
    gateway.check()?;
    let written_bytes = gateway.written_bytes()?;
    let ledger = ledger.counts();
    let report = Report {
        devices: acknowledgements,
        ledger,
        killed,
        drained,
        complete,
        written_bytes,
        plan,
    };
    let value = report.value();
    output.show(&value, || Report::text(&value))?;
    report.verdict(&files)?;
    files.remove_if_temporary();
    Ok(())
}

impl Args {
    /// How long the devices may take until all messages are acknowledged.
    fn until(&self) -> Duration {
        Duration::from_secs(u64::from(self.seconds) + u64::from(self.patience))
    }
}

/// Time of the next kill after `now`. Without kills: after the end of the benchmark.
fn kill_time(args: &Args, now: Instant) -> Instant {
    let seconds = if args.kill_every == 0 { 86_400 } else { args.kill_every };
    now + Duration::from_secs(seconds.into())
}

/// Registers the devices without effective quotas and returns their tokens.
fn register(files: &Files, devices: u32, batch: bool) -> Result<Vec<Token>, Failure> {
    const MUCH: u64 = 1 << 50;
    let quota = Quota { messages_per_day: MUCH, bytes_per_day: MUCH, work_per_day: MUCH };
    register_with(files, devices, batch, quota)
}

/// Registers the devices and returns their tokens.
pub(crate) fn register_with(
    files: &Files,
    devices: u32,
    batch: bool,
    quota: Quota,
) -> Result<Vec<Token>, Failure> {
    let mut registrar = Registrar::open(&files.devices())?;
    let mut tokens = Vec::new();
    for number in 0..devices {
        let token = Token::generate();
        let token =
            token.ok_or_else(|| Failure::failed("cannot get random bytes from the system"))?;
        let name = name(number).parse().map_err(Failure::failed)?;
        let device = Device { batch, quota, ..Device::new(token.hash()) };
        registrar.registry.devices.insert(name, device);
        tokens.push(token);
    }
    registrar.store()?;
    Ok(tokens)
}
