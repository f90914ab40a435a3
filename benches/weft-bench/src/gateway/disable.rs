//! `weft bench devices`: measures the time from a disable to its effect at gateways and nodes.
//!
//! Each device has one MQTT session at each gateway. Its owner disables and enables the device on
//! a schedule. Both times count from before the signature of the disable:
//! - `session`: until a gateway has closed the session.
//! - `bad_key`: until a node has executed the disable, and so refuses each later body.
//!
//! Invariant: the command fails if a session stays open, or if a later body takes effect. A flood
//! starves accounts without a balance, so the second check runs only without `--overload`.

mod device;

use std::{fs, path::Path, sync::Arc};

use clap::value_parser;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::{Duration, Instant, sleep_until},
};
use weft_api::{Attach, Poster};
use weft_cli::{failure::Failure, network::ACCOUNTS, output::Output};
use weft_core::epoch::PROTOCOL_DEVICES;
use weft_keys::key_file::Seed;
use weft_registry::Claims;

use self::device::{ClaimedDevice, Sample};
use super::{
    name,
    process::{Files, Gateway},
    register,
};
use crate::{
    cluster::ClusterArgs,
    generator::{LoadMode, scheduled_within, send_load},
    issuers::Issuers,
    network::{WINDOW, open_injectors},
    overload::flood::{Flood, ReplayResult},
    process::FolderArgs,
    stats::{Latencies, latency_table},
    testnet::Testnet,
    workload::ISSUERS,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of gateways, spread over the nodes
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u16).range(1..=16))]
    gateways: u16,
    /// Number of devices, each with one session at each gateway
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = value_parser!(u32).range(1..=2_000))]
    sessions: u32,
    /// Number of disables, spread over the devices
    #[arg(long, value_name = "N", default_value_t = 200)]
    #[arg(value_parser = value_parser!(u32).range(1..=100_000))]
    disables: u32,
    /// Time over which the disables are scheduled, in seconds
    #[arg(long, value_name = "S", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Meanwhile offer N times the saturation throughput from accounts without a balance; needs
    /// 2.6 kB of disk per reading
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=20))]
    overload: Option<u32>,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    folder: FolderArgs,
}

/// A running flood.
struct Overload {
    /// Saturation throughput, in transactions per second.
    knee: f64,
    replay: JoinHandle<Result<ReplayResult, Failure>>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if args.cluster.protocol < PROTOCOL_DEVICES {
        return Err(Failure::usage("devices need protocol 4").next("omit --protocol"));
    }
    let folder = args.folder.create("devices")?;
    let cluster = Testnet::cluster(&folder.path().join("net"), &args.cluster, &[]).await?;
    let [(funded, _), ..] = ACCOUNTS;
    let key = Arc::new(Seed::load(&cluster.network().dir().join(funded))?.key()?);
    let first = cluster.nodes.first().ok_or_else(|| Failure::failed("no node"))?;
    let owner = Poster::open(first.client.clone(), key, Attach::Here).await?;
    output.note(&format!("claiming {} devices", args.sessions));
    let claims = (0..args.sessions).map(|_| ClaimedDevice::claim(&cluster, &owner));
    let mut devices = try_join_all(claims).await?;
    let mut gateways = Vec::new();
    for (number, node) in (0..args.gateways).zip(cluster.nodes.iter().cycle()) {
        let dir = folder.path().join(format!("gateway{number}"));
        gateways.push(start_gateway(&dir, node.client.url(), &mut devices).await?);
    }
    let overload = match args.overload {
        Some(factor) => Some(args.flood(&cluster, factor, folder.path(), output).await?),
        None => None,
    };
    output.note(&format!("disabling {} times within {} s", args.disables, args.seconds));
    let start = Instant::now();
    let runs = (0..).zip(&mut devices).map(|(number, device)| args.measure(number, device, start));
    let samples = Vec::from_iter(try_join_all(runs).await?.into_iter().flatten());
    let value = args.report(&samples, overload).await?;
    output.show(&value, || text(&value))?;
    for gateway in &mut gateways {
        gateway.process.check_running()?;
    }
    drop((devices, gateways));
    drop(cluster);
    folder.remove_if_temporary();
    Ok(())
}

/// Starts a gateway that knows all `devices`, and connects them.
async fn start_gateway(
    dir: &Path,
    node: &str,
    devices: &mut [ClaimedDevice<'_>],
) -> Result<Gateway, Failure> {
    let files = Files::make(Some(dir), 0)?;
    let tokens = register(&files, u32::try_from(devices.len()).map_err(Failure::failed)?, false)?;
    let entry = |(number, device): (u32, &ClaimedDevice<'_>)| {
        format!("[devices.{}]\naddress = \"{}\"\ngeneration = 1\n", name(number), device.text())
    };
    let claims = String::from_iter((0..).zip(devices.iter()).map(entry));
    fs::write(Claims::path(&files.devices()), claims).map_err(Failure::failed)?;
    let gateway = Gateway::start(&files, node, &[]).await?;
    for ((number, device), token) in (0..).zip(devices).zip(tokens) {
        device.connect(gateway.mqtt_port, &name(number), token.as_str()).await?;
    }
    Ok(gateway)
}

impl Args {
    fn time(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }

    /// Measures the saturation throughput, and starts a flood of `factor` times that rate.
    async fn flood(
        &self,
        cluster: &Testnet,
        factor: u32,
        dir: &Path,
        output: Output,
    ) -> Result<Overload, Failure> {
        let mut issuers = Issuers::generate(&cluster.network().genesis, ISSUERS)?;
        let mut injectors = open_injectors(cluster, 0).await?;
        let mode = LoadMode::Window(WINDOW);
        send_load(cluster, &mut injectors, issuers.register()?, mode).await?;
        let bytes = self.cluster.size.bytes();
        let bodies = issuers.sign(self.cluster.count as usize, bytes)?;
        let knee = send_load(cluster, &mut injectors, bodies, mode).await?.per_second();
        let rate = knee * f64::from(factor);
        let time = self.time();
        let count = scheduled_within(time, rate);
        output.note(&format!("saturation at {knee:.0} per second; signing {count} readings"));
        let flood = Flood::sign(dir.join("flood.bin"), &mut issuers, count, bytes)?;
        let replay = spawn_blocking(move || flood.replay(&mut injectors, rate, time));
        Ok(Overload { knee, replay })
    }

    /// Runs the disables of device `number`. A disable after the end of a flood is left out.
    async fn measure(
        &self,
        number: u32,
        device: &mut ClaimedDevice<'_>,
        start: Instant,
    ) -> Result<Vec<Sample>, Failure> {
        let mut samples = Vec::new();
        for disable in (number..self.disables).step_by(self.sessions as usize) {
            if !samples.is_empty() {
                device.enable().await?;
            }
            sleep_until(start + self.time() * disable / self.disables).await;
            if self.overload.is_some() && start.elapsed() >= self.time() {
                break;
            }
            samples.push(device.disable().await?);
            if self.overload.is_none() {
                device.check_refused(disable).await?;
            }
        }
        Ok(samples)
    }

    async fn report(
        &self,
        samples: &[Sample],
        overload: Option<Overload>,
    ) -> Result<Value, Failure> {
        let mut session = Latencies::default();
        let mut bad_key = Latencies::default();
        for Sample { sessions, nodes } in samples {
            sessions.iter().for_each(|took| session.record(*took));
            nodes.iter().for_each(|took| bad_key.record(*took));
        }
        let mut flood = Value::Null;
        if let Some(Overload { knee, replay }) = overload {
            let ReplayResult { sent, left_out, planned } =
                replay.await.map_err(Failure::failed)??;
            flood = json!({ "factor": self.overload, "saturation_per_second": knee.round(),
                "sent_per_second": sent / u64::from(self.seconds), "left_out": left_out,
                "planned_per_second": planned / u64::from(self.seconds) });
        }
        Ok(json!({ "nodes": self.cluster.nodes, "gateways": self.gateways,
            "sessions": self.sessions, "disables": samples.len(), "session": session.value(),
            "bad_key": bad_key.value(), "overload": flood }))
    }
}

pub(crate) fn text(value: &Value) -> String {
    let mut text = format!(
        "{} disables of {} devices, {} gateways, {} nodes\n",
        value["disables"], value["sessions"], value["gateways"], value["nodes"]
    );
    if let flood @ Value::Object(_) = &value["overload"] {
        text += &format!(
            "overload: saturation at {} per second, {} of {} per second sent, {} left out at full \
             send queues\n",
            flood["saturation_per_second"],
            flood["sent_per_second"],
            flood["planned_per_second"],
            flood["left_out"]
        );
    }
    let stages = [("session closed", &value["session"]), ("node refuses", &value["bad_key"])];
    text + &latency_table(stages)
}
