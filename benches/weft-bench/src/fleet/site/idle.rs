//! `weft bench fleet --site --idle`: measures the cost of a site whose sensors send nothing.
//!
//! Sensors and the owner's subscriber stay connected. The benchmark sends no request meanwhile,
//! because a request can end the rest of a site.
//!
//! Invariant: a result is printed only if the site takes and proves readings afterwards.

use std::{path::Path, time::Duration};

use serde_json::{Value, json};
use tokio::time::sleep;
use weft_cli::{failure::Failure, output::Output};

use super::{SiteFleet, add_comparison, audit, comparison_text};
use crate::{
    fleet::{Args, influx::InfluxServer, report::mib},
    stats::{split, tenths},
    usage::{Usage, cores},
};

/// Time in which the site ends the work for its first readings, before the measurement.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// The figures of one process. All but the memory are per second.
struct Cost {
    cpu_us: f64,
    written_bytes: f64,
    memory_mib: f64,
}

pub(in crate::fleet) async fn measure(
    args: &Args,
    dir: &Path,
    output: Output,
) -> Result<Value, Failure> {
    // One reading of each sensor.
    let load = args.warmup(args.sensors);
    let SiteFleet { site, subscriber, mut connections, warmup, influx, .. } =
        SiteFleet::start(args, load, dir, output).await?;
    output.note(&format!("sending nothing for {} s", args.seconds));
    sleep(SETTLE_TIME).await;
    let influx_usage = || influx.as_ref().map(InfluxServer::usage).transpose();
    let before = Usage::of(site.id())?;
    let influx_before = influx_usage()?;
    sleep(Duration::from_secs(args.seconds.into())).await;
    let cost = Cost::between(&before, &Usage::of(site.id())?, args.seconds);
    let influx_after = influx_usage()?;

    let logs = load.publish_all(&mut connections).await?;
    site.prove_all(load.patience).await?;
    audit::find_all(&site, &[&warmup, &logs], load.patience).await?;
    subscriber.latencies(&warmup, &logs, load.patience).await?;

    let mut value = json!({
        "event": "idle_site", "cores": cores(), "sensors": args.sensors, "seconds": args.seconds,
        "settings": args.set, "alarm_rules": args.alarms, "cpu_us": { "all": cost.cpu_us },
        "written_bytes": { "all": cost.written_bytes }, "memory_mib": { "all": cost.memory_mib },
    });
    if let Some((before, after)) = influx_before.zip(influx_after) {
        let cost = Cost::between(&before, &after, args.seconds);
        let influxdb = json!({
            "cpu_us": cost.cpu_us, "written_bytes": cost.written_bytes,
            "memory_mib": cost.memory_mib,
        });
        add_comparison(&mut value, influxdb);
    }
    Ok(value)
}

impl Cost {
    fn between(before: &Usage, after: &Usage, seconds: u32) -> Self {
        let written = after.written_bytes.saturating_sub(before.written_bytes);
        Self {
            cpu_us: tenths(after.cpu_us(before, seconds as usize)),
            written_bytes: tenths(written as f64 / f64::from(seconds)),
            memory_mib: tenths(mib(after)),
        }
    }
}

pub(in crate::fleet) fn text(value: &Value) -> String {
    let mut text = format!(
        "a site with {} connected sensors, idle for {} s; it has proved their next readings\n\n",
        value["sensors"], value["seconds"],
    );
    for (title, field) in [
        ("CPU us per second", "cpu_us"),
        ("written bytes per second", "written_bytes"),
        ("memory in MiB", "memory_mib"),
    ] {
        text.push_str(&format!("{title:<36}{}\n", split(&value[field], &["all"])));
    }
    text.push_str(&comparison_text(value));
    text.trim_end().to_owned()
}
