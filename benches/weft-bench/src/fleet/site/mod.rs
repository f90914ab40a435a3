//! `weft bench fleet --site`: measures the cost of one private, counted reading at a site.
//!
//! The method is that of a fleet, so that the figures compare (benches/README.md). The owner
//! subscribes to all readings over MQTT, and that cost counts.
//!
//! Invariant: a result is printed only if the site has each reading exactly once and proved.

mod audit;
pub(super) mod month;
mod process;
mod subscriber;

use std::{path::Path, time::Instant};

use serde_json::{Value, json};
use weft_cli::{failure::Failure, output::Output};

use self::{process::SiteProcess, subscriber::Subscriber};
use super::{
    Args,
    lasting::{StoreCopy, private_bytes},
    report::{mib, to_acknowledgement},
};
use crate::{
    gateway::{DeviceLog, Load, Protocol, extend, name, stream},
    stats::{hundredths, latency_table, split, tenths},
    usage::{Usage, cores},
};

/// The counters of a site at one moment.
struct Sample {
    usage: Usage,
    transactions: u64,
    commits: u64,
}

pub(super) async fn measure(
    args: &Args,
    rate: u32,
    dir: &Path,
    output: Output,
) -> Result<Value, Failure> {
    output.note(&format!("starting a site with {} sensors in {}", args.sensors, dir.display()));
    let site = SiteProcess::create(dir, &args.set).await?;
    let began = Instant::now();
    let mut tokens = Vec::new();
    for sensor in 0..args.sensors {
        tokens.push(site.add_device(&json!({ "name": name(sensor) })).await?);
    }
    let add_ms = 1e3 * began.elapsed().as_secs_f64() / f64::from(args.sensors);

    let subscriber = Subscriber::start(&site).await?;
    let load = args.warmup(rate);
    let token = |sensor: u32| tokens.get(sensor as usize).map(String::as_str);
    let mut connections = load.connect_all(site.mqtt, Protocol::Mqtt, token).await?;
    let warmup = load.publish_all(&mut connections).await?;
    site.prove_all(load.patience).await?;
    audit::find_all(&site, &[&warmup], load.patience).await?;
    add_alarm_rules(&site, args).await?;

    let private_before = private_bytes(&site.private_store(), &dir.join("private"))?;
    let store_before = StoreCopy::take(&site.node_store(), dir.join("before"))?;
    output.note(&format!("publishing {rate} readings per second for {} s", args.seconds));
    let load = args.load(rate, args.seconds);
    let before = Sample::of(&site).await?;
    let logs = load.publish_all(&mut connections).await?;
    site.prove_all(load.patience).await?;
    let after = Sample::of(&site).await?;
    let store_after = StoreCopy::take(&site.node_store(), dir.join("after"))?;
    let private_after = private_bytes(&site.private_store(), &dir.join("private"))?;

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
    Ok(value)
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
    let stages =
        [("pub>ack", &value["publish_to_ack"]), ("pub>owner", &value["publish_to_subscriber"])];
    format!(
        "{text}\n{}p99 to the owner's subscriber is {} times that of the acknowledgement",
        latency_table(stages),
        value["subscriber_to_ack_p99"],
    )
}
