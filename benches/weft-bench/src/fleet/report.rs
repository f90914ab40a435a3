//! Report of `weft bench fleet`: the differences of two samples, per reading.

use serde_json::{Value, json};

use super::{Args, deployment::Sample};
use crate::{
    cluster::NodeSample,
    gateway::{DeviceLog, Load},
    stats::{Latencies, hundredths, latency_table, split, tenths},
    usage::{Usage, cores},
};

/// One measured load.
pub(super) struct Measurement {
    pub(super) load: Load,
    pub(super) logs: Vec<DeviceLog>,
    before: Sample,
    after: Sample,
    /// Times from publication to the certificate. The audit fills them in.
    pub(super) to_proof: Latencies,
}

impl Measurement {
    pub(super) fn new(load: Load, logs: Vec<DeviceLog>, before: Sample, after: Sample) -> Self {
        Self { load, logs, before, after, to_proof: Latencies::default() }
    }

    pub(super) fn readings(&self) -> usize {
        self.logs.iter().map(|log| log.published.count() as usize).sum()
    }

    pub(super) fn value(&self, args: &Args) -> Value {
        let Self { load, before, after, .. } = self;
        let each = |sum: f64| sum / self.readings().max(1) as f64;
        let nodes = || after.nodes.iter().zip(&before.nodes);
        let by_process = |figure: &dyn Fn(&Usage, &Usage) -> f64| {
            let gateway = figure(&after.gateway, &before.gateway);
            let nodes = Vec::from_iter(nodes().map(|(now, then)| figure(&now.usage, &then.usage)));
            let sum: f64 = nodes.iter().sum();
            json!({
                "all": tenths(gateway + sum), "gateway": tenths(gateway),
                "node": tenths(sum / nodes.len() as f64),
                "nodes": Vec::from_iter(nodes.into_iter().map(tenths)),
            })
        };
        let growth = |metric: &str| {
            let read = |node: &NodeSample| node.metrics.sum(metric);
            nodes().next().map_or(0.0, |(now, then)| each(read(now) - read(then)))
        };
        let peers = nodes().map(|(now, then)| now.wire_bytes.saturating_sub(then.wire_bytes));
        let peers = each(peers.sum::<u64>() as f64);
        let api = each((after.api_bytes - before.api_bytes) as f64);
        let mqtt = each(self.logs.iter().map(|log| log.wire_bytes).sum::<u64>() as f64);
        json!({
            "event": "fleet", "protocol": after.protocol, "nodes": args.nodes, "cores": cores(),
            "sensors": load.devices, "counted": args.counted, "settings": args.set,
            "rate": load.rate, "seconds": load.seconds, "readings": self.readings(),
            "transactions_per_100": hundredths(100.0 * growth("weft_log_position")),
            "commits_per_100": hundredths(100.0 * growth("weft_commit_index")),
            "cpu_us": by_process(&|now, then| now.cpu_us(then, self.readings())),
            "written_bytes": by_process(&|now, then| {
                each(now.written_bytes.saturating_sub(then.written_bytes) as f64)
            }),
            "memory_mib": by_process(&|now, _| mib(now)),
            "wire_bytes": {
                "all": tenths(peers + api + mqtt), "peers": tenths(peers), "api": tenths(api),
                "mqtt": tenths(mqtt),
            },
            "publish_to_ack": to_acknowledgement(&self.logs).value(),
            "publish_to_provable": self.to_proof.value(),
        })
    }
}

/// Times from publication to the acknowledgement.
pub(super) fn to_acknowledgement(logs: &[DeviceLog]) -> Latencies {
    let mut latencies = Latencies::default();
    for DeviceLog { published, acknowledged, .. } in logs {
        let times = (0..).map_while(|number| published.time(number).zip(acknowledged.time(number)));
        times.for_each(|(sent, answered)| latencies.record(answered.duration_since(sent)));
    }
    latencies
}

/// Resident memory, in MiB.
pub(super) fn mib(usage: &Usage) -> f64 {
    usage.memory_bytes as f64 / f64::from(1 << 20)
}

/// Formats a report. A step of a search has no lasting bytes and no comparison.
pub(super) fn text(value: &Value) -> String {
    const PROCESSES: &[&str] = &["all", "gateway", "node"];
    let mut text = format!(
        "{} sensors, {} readings per second, {} validators of protocol {}{}\n\
         each of {} readings arrived once; {} transactions and {} commits per 100 readings\n\n",
        value["sensors"],
        value["rate"],
        value["nodes"],
        value["protocol"],
        if value["counted"] == true { ", counted streams" } else { "" },
        value["readings"],
        value["transactions_per_100"],
        value["commits_per_100"],
    );
    for (title, field, parts) in [
        ("CPU us per reading", "cpu_us", PROCESSES),
        ("wire bytes per reading", "wire_bytes", &["all", "peers", "api", "mqtt"]),
        ("written bytes per reading", "written_bytes", PROCESSES),
        ("lasting bytes per reading and node", "lasting_bytes", &["all", "store", "index"]),
        ("memory in MiB", "memory_mib", PROCESSES),
        ("InfluxDB", "influxdb", &["cpu_us", "wire_bytes", "written_bytes", "memory_mib"]),
    ] {
        if value[field].is_object() {
            text.push_str(&format!("{title:<36}{}\n", split(&value[field], parts)));
        }
    }
    let stages = [
        ("publish to ack", &value["publish_to_ack"]),
        ("publish to provable", &value["publish_to_provable"]),
        ("InfluxDB", value.pointer("/influxdb/publish_to_ack").unwrap_or(&Value::Null)),
    ];
    format!("{text}\n{}", latency_table(stages.into_iter().filter(|(_, of)| of.is_object())))
}
