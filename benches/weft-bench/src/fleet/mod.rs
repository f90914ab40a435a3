//! `weft bench fleet`: measures the cost of one reading of ordinary sensors, with default settings.
//!
//! Sensors publish over MQTT to a gateway, which posts to a new network. Each sensor first sends a
//! reading that is not measured, so that the figures leave out the costs of a new stream
//! (benches/README.md).
//!
//! Invariant: a result is printed only if the last node has each reading exactly once.

mod audit;
mod counts;
mod deployment;
mod influx;
mod lasting;
mod relay;
mod report;
mod search;
mod sensor;
mod site;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::value_parser;
use serde_json::{Value, json};
use weft_cli::{failure::Failure, output::Output};

use self::{
    audit::Certificates,
    deployment::Deployment,
    influx::InfluxServer,
    lasting::StoreCopy,
    report::{Measurement, text},
};
use crate::{
    gateway::{Connection, DeviceLog, Load, extend},
    process::{FolderArgs, select_weft},
};

/// Default time between two readings of a sensor, in seconds.
const PERIOD_SECONDS: u32 = 30;

/// Longest time in which all sensors send their first reading, in seconds.
const WARMUP_SECONDS_MAX: u32 = 20;

/// Highest rate, in readings per second.
const RATE_MAX: u32 = 200_000;

/// Maximum unacknowledged messages per sensor.
const WINDOW: u32 = 32;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of sensors, each with its own MQTT connection; 30 with --site
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    #[arg(default_value_if("site", "true", "30"))]
    #[arg(value_parser = value_parser!(u32).range(1..=20_000))]
    sensors: u32,
    /// Readings per second of all sensors together [default: one per sensor in 30 s]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=i64::from(RATE_MAX)))]
    rate: Option<u32>,
    /// Measured duration, in seconds
    #[arg(long, value_name = "S", default_value_t = 60)]
    #[arg(value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Number of validators
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u16).range(1..=16))]
    nodes: u16,
    /// Let the ledger count the stream of each sensor; needs protocol 8
    #[arg(long)]
    counted: bool,
    /// Search the highest steady rate, beginning with --rate; each step starts a new network
    #[arg(long)]
    search: bool,
    /// Measure a site of `weft up`, whose sensors are private and counted
    #[arg(long, conflicts_with_all = ["nodes", "counted", "search"])]
    site: bool,
    /// With --site: measure a query over a month of a private and of a public sensor instead
    #[arg(long, requires = "site", conflicts_with_all = ["sensors", "rate", "seconds"])]
    month: bool,
    /// With --site: measure the cost per second while the connected sensors send nothing instead
    #[arg(long, requires = "site", conflicts_with_all = ["rate", "month"])]
    idle: bool,
    /// With --site: number of alarm rules, which are spread over the sensors and raise no alarm
    #[arg(
        long,
        value_name = "N",
        default_value_t = 0,
        requires = "site",
        conflicts_with = "month"
    )]
    alarms: u32,
    /// Program that runs the nodes and the gateway, such as an earlier release [default: the weft
    /// beside this program]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Do not send the same readings to InfluxDB 1, even if influxd is installed
    #[arg(long)]
    no_influxdb: bool,
    /// Override a setting of the gateway
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
    /// How long to wait until the last readings are final, in seconds
    #[arg(long, value_name = "S", default_value_t = 180)]
    patience: u32,
    #[command(flatten)]
    folder: FolderArgs,
}

/// A deployment whose sensors are connected, and have sent their first readings.
struct Fleet {
    deployment: Deployment,
    certificates: Certificates,
    connections: Vec<Connection>,
    warmup: Vec<DeviceLog>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    args.program.as_deref().map(select_weft).transpose()?;
    let folder = args.folder.create("fleet")?;
    let rate = args.rate.unwrap_or((args.sensors / PERIOD_SECONDS).max(1));
    if args.search {
        search::run(&args, rate, folder.path(), output).await?;
    } else if args.month {
        let value = site::month::measure(&args, folder.path(), output).await?;
        output.show(&value, || site::month::text(&value))?;
    } else if args.idle {
        let value = site::idle::measure(&args, folder.path(), output).await?;
        output.show(&value, || site::idle::text(&value))?;
    } else if args.site {
        let value = site::measure(&args, rate, folder.path(), output).await?;
        output.show(&value, || site::text(&value))?;
    } else {
        let value = measure(&args, rate, folder.path(), output).await?;
        output.show(&value, || text(&value))?;
    }
    folder.remove_if_temporary();
    Ok(())
}

/// Measures one rate, with the lasting bytes and the comparison.
async fn measure(args: &Args, rate: u32, dir: &Path, output: Output) -> Result<Value, Failure> {
    output.note(&format!("starting the network and {} sensors in {}", args.sensors, dir.display()));
    let mut fleet = Fleet::start(args, rate, &dir.join("weft")).await?;
    let store = fleet.deployment.store();
    let before = StoreCopy::take(&store, dir.join("before"))?;
    output.note(&format!("publishing {rate} readings per second for {} s", args.seconds));
    let mut measured = fleet.publish(args.load(rate, args.seconds)).await?;
    fleet.audit(&mut measured).await?;
    let after = StoreCopy::take(&store, dir.join("after"))?;
    let Fleet { deployment, warmup, .. } = fleet;
    drop(deployment);
    let mut value = measured.value(args);
    let lasting = after.count()?.since(before.count()?, measured.readings());
    extend(&mut value, json!({ "lasting_bytes": lasting }));
    if let Some(influx) = InfluxServer::start(args, dir, &warmup, output).await? {
        extend(&mut value, json!({ "influxdb": influx.measure(measured.load).await? }));
    }
    Ok(value)
}

impl Args {
    /// The load in which each sensor sends its first reading.
    fn warmup(&self, rate: u32) -> Load {
        let seconds = self.sensors.div_ceil(rate).min(WARMUP_SECONDS_MAX);
        self.load(self.sensors.div_ceil(seconds), seconds)
    }

    fn load(&self, rate: u32, seconds: u32) -> Load {
        Load {
            devices: self.sensors,
            seconds,
            window: WINDOW,
            rate: Some(rate),
            patience: Duration::from_secs(self.patience.into()),
            sensor: Some(sensor::json),
        }
    }
}

impl Fleet {
    /// Starts all processes, and waits until the last node has a reading of each sensor.
    async fn start(args: &Args, rate: u32, dir: &Path) -> Result<Self, Failure> {
        let deployment = Deployment::start(args, dir).await?;
        if args.counted {
            counts::start(&deployment, args.sensors).await?;
        }
        let load = args.warmup(rate);
        let mut connections = deployment.connect(load).await?;
        let warmup = load.publish_all(&mut connections).await?;
        deployment.wait_until_certified(load.patience).await?;
        audit::find_all(&deployment, &[&warmup], load.patience).await?;
        let certificates = Certificates::follow(deployment.last_node());
        Ok(Self { deployment, certificates, connections, warmup })
    }

    /// Runs the load, until all its readings are certified.
    async fn publish(&mut self, load: Load) -> Result<Measurement, Failure> {
        let before = self.deployment.sample().await?;
        let logs = load.publish_all(&mut self.connections).await?;
        self.deployment.wait_until_certified(load.patience).await?;
        let after = self.deployment.sample().await?;
        Ok(Measurement::new(load, logs, before, after))
    }

    /// Finds each reading on the last node, and notes its time to a proof.
    async fn audit(&self, measured: &mut Measurement) -> Result<(), Failure> {
        let phases = [self.warmup.as_slice(), &measured.logs];
        let found = audit::find_all(&self.deployment, &phases, measured.load.patience).await?;
        measured.to_proof = self.certificates.latencies(&measured.logs, &found)?;
        Ok(())
    }
}
