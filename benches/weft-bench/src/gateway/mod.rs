//! `weft bench gateway`: measures acknowledged readings per second, and the time until they are
//! provable.
//!
//! The benchmark starts a node and a gateway. With `--broker`, the same devices publish to a
//! running broker instead, which gives the figures to compare with.
//!
//! Invariant: each acknowledged reading is in exactly one verified proof, in the order of its
//! device. Otherwise the command fails.

mod audit;
mod broker;
pub(crate) mod disable;
mod finality;
mod load;
pub(crate) mod process;
mod protocol;
mod report;

use std::{
    net::SocketAddr,
    path::PathBuf,
    pin::pin,
    time::{Duration, Instant},
};

use clap::value_parser;
use serde_json::{Value, json};
use weft_api::NodeClient;
use weft_cli::{
    failure::Failure,
    network::{Network, Plan},
    output::Output,
    ports::loopback,
    time::now_ms,
};
use weft_core::{epoch::PROTOCOL_RELEASED, params::Params};
use weft_registry::{Device, Quota, Registrar, Token};
use weft_testing::Wait;

use self::{
    audit::Audit,
    broker::Broker,
    finality::Finality,
    process::{Files, Gateway},
};
pub(crate) use self::{
    load::{Connection, DeviceLog, Load, scatter},
    protocol::Protocol,
    report::{extend, text},
};
use crate::{
    cluster::{ClusterNode, WORK_BITS},
    process::free_ports,
    stats::tenths,
    usage::Usage,
};

/// The default wait of 10 s saves signatures, and excludes a proof within 1 s. `--set` overrides
/// this setting.
const BATCH_WAIT: &str = "queue.batch_wait_ms=250";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of devices, each with its own connection
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = value_parser!(u32).range(1..=20_000))]
    devices: u32,
    /// How long each device sends, in seconds
    #[arg(long, value_name = "S", default_value_t = 30)]
    #[arg(value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Post readings one by one instead of in batches
    #[arg(long)]
    one_by_one: bool,
    /// How long to wait until the last messages are final, in seconds
    #[arg(long, value_name = "S", default_value_t = 120)]
    patience: u32,
    /// Folder for the gateway's files [default: temporary, removed after success]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Override a setting of the gateway; the benchmark sets queue.batch_wait_ms=250
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
    /// Maximum unacknowledged messages per device
    #[arg(long, value_name = "N", default_value_t = 32)]
    #[arg(value_parser = value_parser!(u32).range(1..=256))]
    window: u32,
    /// Readings per second of all devices together [default: as fast as they are acknowledged]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000_000))]
    rate: Option<u32>,
    /// Proof of work of the network for a small transaction, in bits
    #[arg(long, value_name = "BITS", default_value_t = WORK_BITS)]
    #[arg(value_parser = value_parser!(u8).range(..=16))]
    work_bits: u8,
    /// Send the load to a running broker instead, at `mqtt://IP:PORT` or `nats://IP:PORT`
    #[arg(long, value_name = "URL")]
    #[arg(conflicts_with_all = ["set", "dir", "one_by_one", "work_bits"])]
    broker: Option<Broker>,
    /// With a NATS broker: number of JetStream streams to create, which the devices share
    #[arg(long, value_name = "N", default_value_t = 1, requires = "broker")]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000))]
    streams: u32,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { window, rate, broker, streams, .. } = args;
    let patience = Duration::from_secs(args.patience.into());
    let load =
        Load { devices: args.devices, seconds: args.seconds, window, rate, patience, sensor: None };
    if let Some(broker) = broker {
        let value = broker.measure(load, streams).await?;
        return output.show(&value, || text(&value));
    }
    let files = Files::make(args.dir.as_deref(), now_ms())?;
    output.note(&format!("starting a node and a gateway; files in {}", files.dir().display()));
    let (value, verdict) = measure(&args, load, &files).await?;
    output.show(&value, || text(&value))?;
    verdict.map_err(|failure| failure.next(format!("check {}", files.log().display())))?;
    files.remove_if_temporary();
    Ok(())
}

/// Runs the load against a new node and gateway. Returns the report and the result of the audit.
async fn measure(
    args: &Args,
    load: Load,
    files: &Files,
) -> Result<(Value, Result<(), Failure>), Failure> {
    let plan = Plan { label: "bench", work_bits: args.work_bits };
    let dir = files.dir().join("net");
    let schemes = Params::dev().schemes;
    let network =
        Network::open_or_make_with(&dir, &plan, &schemes, PROTOCOL_RELEASED, &free_ports(1)?)?;
    network.write_config(0, &[])?;
    let node = ClusterNode::start(&network, 0, [], &files.dir().join("node.log")).await?;
    await_protocol(&node.client, load.patience).await?;
    let upgraded = node.client.network().await?.last_commit.index;
    let finality = Finality::new(node.client.clone(), &network.genesis);
    let tokens = register(files, args.devices, !args.one_by_one)?;
    let settings = [&[BATCH_WAIT.to_owned()], &args.set[..]].concat();
    let measured = pin!(async {
        let mut gateway = Gateway::start(files, node.client.url(), &settings).await?;
        finality.wait_for_registration(load.patience).await?;
        let address: SocketAddr = loopback(gateway.mqtt_port);
        let login = |device: u32| tokens.get(device as usize).map(|token| token.as_str());
        let processes = [gateway.process.id(), node.process.id(), std::process::id()];
        let before = usage(processes)?;
        let logs = load.run(address, Protocol::Mqtt, login).await?;
        // The audit waits until the last batches are final, so their CPU time counts too.
        finality.wait_until_quiet(Instant::now() + load.patience).await;
        let after = usage(processes)?;
        let audit = Audit::run(&finality, &logs, load.patience).await?;
        gateway.process.check_running()?;
        let mut value = report::load_value("weft", load, &logs);
        extend(&mut value, audit.value());
        extend(&mut value, cost(&before, &after, &logs));
        let network = json!({ "work_bits": args.work_bits, "settings": settings });
        extend(&mut value, network);
        Ok((value, audit.verdict()))
    });
    tokio::select! {
        measured = measured => measured,
        failure = finality.follow(upgraded) => Err(failure),
    }
}

/// Waits until the network has the protocol of new networks, so that readings can share bundles.
async fn await_protocol(node: &NodeClient, patience: Duration) -> Result<(), Failure> {
    let late = Failure::failed(format!("the node did not reach protocol {PROTOCOL_RELEASED}"))
        .next("check its log, or raise --patience");
    let wait = Wait::new(patience, Duration::from_millis(50));
    wait.try_until_async(late, async || {
        Ok(node.network().await?.config.protocol >= PROTOCOL_RELEASED)
    })
    .await
}

fn usage([gateway, node, own]: [u32; 3]) -> Result<[Usage; 3], Failure> {
    Ok([Usage::of(gateway)?, Usage::of(node)?, Usage::of(own)?])
}

/// CPU time of gateway, node and load generator per reading.
fn cost(before: &[Usage; 3], after: &[Usage; 3], logs: &[DeviceLog]) -> Value {
    let count = logs.iter().map(|log| log.acknowledged.count() as usize).sum();
    let each = after.iter().zip(before).map(|(after, before)| tenths(after.cpu_us(before, count)));
    let named = report::PROCESSES.into_iter().zip(each);
    let cpu: serde_json::Map<_, _> = named.map(|(name, us)| (name.to_owned(), us.into())).collect();
    json!({ "cpu_us": cpu })
}

/// Name of a device.
pub(crate) fn name(device: u32) -> String {
    format!("bench-{device}")
}

/// Stream of a device on the ledger.
pub(crate) fn stream(device: u32) -> String {
    format!("{}/n", name(device))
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
