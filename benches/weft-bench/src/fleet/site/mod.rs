//! `weft bench fleet --site`: measures the cost of one private, counted reading at a site.
//!
//! The method is that of a fleet, so that the figures compare (benches/README.md). The owner
//! subscribes to all readings over MQTT, and that cost counts.
//!
//! Invariant: a result is printed only if the site has each reading exactly once and proved.

mod audit;
pub(super) mod idle;
pub(super) mod month;
mod process;
mod subscriber;

use std::{path::Path, time::Instant};

use serde_json::{Map, Value, json};
use tokio::task::JoinSet;
use weft_cli::{failure::Failure, output::Output};

use self::{process::SiteProcess, subscriber::Subscriber};
use super::{
    Args,
    influx::InfluxServer,
    lasting::{StoreCopy, private_bytes},
    report::{mib, to_acknowledgement},
};
use crate::{
    gateway::{Connection, DeviceLog, Load, Protocol, extend, name, stream},
    stats::{hundredths, latency_table, split, tenths},
    usage::{Usage, cores},
};

/// The figures that the site and InfluxDB both have.
const COMPARED: [&str; 3] = ["cpu_us", "written_bytes", "memory_mib"];

/// The counters of a site at one moment.
struct Sample {
    usage: Usage,
    transactions: u64,
    commits: u64,
}

/// A site whose sensors are connected, and have sent their first readings.
struct SiteFleet {
    site: SiteProcess,
    subscriber: Subscriber,
    connections: Vec<Connection>,
    warmup: Vec<DeviceLog>,
    /// Time to add a sensor, in ms.
    add_ms: f64,
    influx: Option<InfluxServer>,
}

impl SiteFleet {
    async fn start(args: &Args, load: Load, dir: &Path, output: Output) -> Result<Self, Failure> {
        output.note(&format!("starting a site with {} sensors in {}", args.sensors, dir.display()));
        let site = SiteProcess::create(dir, &args.set).await?;
        let began = Instant::now();
        let mut tokens = Vec::new();
        for sensor in 0..args.sensors {
            tokens.push(site.add_device(&json!({ "name": name(sensor) })).await?);
        }
        let add_ms = 1e3 * began.elapsed().as_secs_f64() / f64::from(args.sensors);

        let subscriber = Subscriber::start(&site).await?;
        let token = |sensor: u32| tokens.get(sensor as usize).map(String::as_str);
        let mut connections = load.connect_all(site.mqtt, Protocol::Mqtt, token).await?;
        let warmup = load.publish_all(&mut connections).await?;
        site.prove_all(load.patience).await?;
        audit::find_all(&site, &[&warmup], load.patience).await?;
        add_alarm_rules(&site, args).await?;
        let influx = InfluxServer::start(args, dir, &warmup, output).await?;
        Ok(Self { site, subscriber, connections, warmup, add_ms, influx })
    }
}

pub(super) async fn measure(
    args: &Args,
    rate: u32,
    dir: &Path,
    output: Output,
) -> Result<Value, Failure> {
    let SiteFleet { site, subscriber, mut connections, warmup, add_ms, influx } =
        SiteFleet::start(args, args.warmup(rate), dir, output).await?;
    let private_before = private_bytes(&site.private_store(), &dir.join("private"))?;
    let store_before = StoreCopy::take(&site.node_store(), dir.join("before"))?;
    output.note(&format!("publishing {rate} readings per second for {} s", args.seconds));
    let load = args.load(rate, args.seconds);
    let before = Sample::of(&site).await?;
    // At the same time, because the speed of a machine drifts.
    let mut comparison = JoinSet::from_iter(influx.map(|influx| influx.measure(load)));
    let logs = load.publish_all(&mut connections).await?;
    site.prove_all(load.patience).await?;
    let after = Sample::of(&site).await?;
    let store_after = StoreCopy::take(&site.node_store(), dir.join("after"))?;
    let private_after = private_bytes(&site.private_store(), &dir.join("private"))?;

    let influxdb = comparison.join_next().await.transpose().map_err(Failure::failed)?;
    audit::find_all(&site, &[&warmup, &logs], load.patience).await?;
    let to_subscriber = subscriber.latencies(&warmup, &logs, load.patience).await?;
    drop(site);

    let readings = count(&logs);
    let private = private_after as f64 - private_before as f64;
    let lasting = store_after.count()?.with_private_since(store_before.count()?, private, readings);
    let to_ack = to_acknowledgement(&logs);
    let ratio = to_subscriber.us(0.99) as f64 / to_ack.us(0.99).max(1) as f64;
    let mut value = after.since(&before, load, &logs);
    let further = json!({
        "settings": args.set, "add_device_ms": tenths(add_ms), "lasting_bytes": lasting,
        "publish_to_ack": to_ack.value(), "publish_to_subscriber": to_subscriber.value(),
        "subscriber_to_ack_p99": hundredths(ratio), "alarm_rules": args.alarms,
    });
    extend(&mut value, further);
    if let Some(influxdb) = influxdb {
        add_comparison(&mut value, influxdb?);
    }
    Ok(value)
}

/// Adds the figures of InfluxDB, and the site's as multiples of them; `null` for a multiple of 0.
fn add_comparison(value: &mut Value, influxdb: Value) {
    let mut ratios = Map::new();
    for field in COMPARED {
        let own = value.get(field).and_then(|parts| parts.get("all")?.as_f64());
        let other = influxdb.get(field).and_then(Value::as_f64);
        let ratio = own.zip(other).map(|(own, other)| hundredths(own / other));
        ratios.insert(field.to_owned(), json!(ratio));
    }
    extend(value, json!({ "influxdb": influxdb, "to_influxdb": ratios }));
}

/// The lines of [`add_comparison`]; none without InfluxDB.
fn comparison_text(value: &Value) -> String {
    let mut text = String::new();
    for (title, field) in [("InfluxDB", "influxdb"), ("site / InfluxDB", "to_influxdb")] {
        if value[field].is_object() {
            text.push_str(&format!("{title:<36}{}\n", split(&value[field], &COMPARED)));
        }
    }
    text
}

/// Each rule has a limit and a silence, and must match the readings of its sensor.
async fn add_alarm_rules(site: &SiteProcess, args: &Args) -> Result<(), Failure> {
    for number in 0..args.alarms {
        let request = json!({ "rule": {
            "name": format!("rule-{number}"), "stream": stream(number % args.sensors),
            "when": { "below": -1_000, "silence_ms": 3_600_000 },
        } });
        let added = site.call("POST", &["alarms"], Some(&request)).await?;
        if added.get("problems") != Some(&json!([])) {
            return Err(site.failure(&format!("an alarm rule has a problem: {added}")));
        }
    }
    Ok(())
}

impl Sample {
    async fn of(site: &SiteProcess) -> Result<Self, Failure> {
        let status = site.node.status().await?;
        Ok(Self {
            usage: Usage::of(site.id())?,
            transactions: status.position.0,
            commits: status.finality.committed,
        })
    }

    /// The figures per reading, under the names that a fleet has for all its processes.
    fn since(&self, before: &Self, load: Load, logs: &[DeviceLog]) -> Value {
        let readings = count(logs);
        let each = |now: u64, then: u64| now.saturating_sub(then) as f64 / readings.max(1) as f64;
        let written = each(self.usage.written_bytes, before.usage.written_bytes);
        let transactions = each(self.transactions, before.transactions);
        let mqtt = each(logs.iter().map(|log| log.wire_bytes).sum(), 0);
        json!({
            "event": "site", "cores": cores(), "sensors": load.devices, "rate": load.rate,
            "seconds": load.seconds, "readings": readings,
            "transactions_per_100": hundredths(100.0 * transactions),
            "commits_per_100": hundredths(100.0 * each(self.commits, before.commits)),
            "cpu_us": { "all": tenths(self.usage.cpu_us(&before.usage, readings)) },
            "written_bytes": { "all": tenths(written) },
            "memory_mib": { "all": tenths(mib(&self.usage)) },
            "wire_bytes": { "mqtt": tenths(mqtt) },
        })
    }
}

fn count(logs: &[DeviceLog]) -> usize {
    logs.iter().map(|log| log.published.count() as usize).sum()
}

pub(super) fn text(value: &Value) -> String {
    let mut text = format!(
        "a site with {} private, counted sensors, {} readings per second; {} ms to add a sensor\n\
         each of {} readings is there once, proved; {} transactions and {} commits per 100\n\n",
        value["sensors"],
        value["rate"],
        value["add_device_ms"],
        value["readings"],
        value["transactions_per_100"],
        value["commits_per_100"],
    );
    for (title, field, parts) in [
        ("CPU us per reading", "cpu_us", &["all"][..]),
        ("wire bytes per reading", "wire_bytes", &["mqtt"]),
        ("written bytes per reading", "written_bytes", &["all"]),
        ("lasting bytes per reading", "lasting_bytes", &["all", "store", "index", "private"]),
        ("memory in MiB", "memory_mib", &["all"]),
    ] {
        text.push_str(&format!("{title:<36}{}\n", split(&value[field], parts)));
    }
    text.push_str(&comparison_text(value));
    let stages = [
        ("publish to ack", &value["publish_to_ack"]),
        ("publish to subscriber", &value["publish_to_subscriber"]),
        ("InfluxDB", value.pointer("/influxdb/publish_to_ack").unwrap_or(&Value::Null)),
    ];
    format!(
        "{text}\n{}p99 to the owner's subscriber is {} times that of the acknowledgement",
        latency_table(stages.into_iter().filter(|(_, of)| of.is_object())),
        value["subscriber_to_ack_p99"],
    )
}
