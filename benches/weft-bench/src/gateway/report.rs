//! Report of `weft bench gateway`.

use serde_json::{Value, json};

use super::{
    load::{DeviceLog, Load},
    protocol::READING_BYTES,
};
use crate::stats::{Latencies, latency_table, split};

/// Processes whose CPU time is reported.
pub(super) const PROCESSES: [&str; 3] = ["gateway", "node", "load"];

/// Rows of the latency table, with their fields.
const STAGES: [(&str, &str); 4] = [
    ("publish to ack", "publish_to_ack"),
    ("publish to provable", "publish_to_provable"),
    ("ack to provable", "ack_to_provable"),
    ("ack to verified", "ack_to_verified"),
];

/// Figures that the devices measure, with any server. The rate counts from the first publication
/// to the last acknowledgement.
pub(super) fn load_value(server: &str, load: Load, logs: &[DeviceLog]) -> Value {
    let mut latencies = Latencies::default();
    let mut span = None;
    for log in logs {
        for number in 0..log.acknowledged.count() {
            let times = log.published.time(number).zip(log.acknowledged.time(number));
            let Some((published, acknowledged)) = times else { continue };
            latencies.record(acknowledged.duration_since(published));
            let (first, last) = span.unwrap_or((published, acknowledged));
            span = Some((published.min(first), acknowledged.max(last)));
        }
    }
    let micros = span.map_or(0, |(first, last)| last.duration_since(first).as_micros());
    let per_second = u128::from(latencies.count()) * 1_000_000 / micros.max(1);
    json!({
        "event": "gateway_throughput", "server": server, "devices": load.devices,
        "window": load.window, "rate": load.rate, "seconds": load.seconds, "bytes": READING_BYTES,
        "acknowledged": latencies.count(),
        "acknowledged_per_second": u64::try_from(per_second).unwrap_or(u64::MAX),
        "publish_to_ack": latencies.value(),
    })
}

/// Adds the fields of the object `more` to the object `value`.
pub(crate) fn extend(value: &mut Value, more: Value) {
    if let (Value::Object(fields), Value::Object(more)) = (value, more) {
        fields.extend(more);
    }
}

/// Formats a report.
pub(crate) fn text(value: &Value) -> String {
    let stages = STAGES.map(|(stage, field)| (stage, &value[field]));
    let mut text = format!(
        "{}: {} readings/s acknowledged; {} readings of {} bytes, {} devices, window {}\n\n{}",
        value["server"].as_str().unwrap_or_default(),
        value["acknowledged_per_second"],
        value["acknowledged"],
        value["bytes"],
        value["devices"],
        value["window"],
        latency_table(stages.into_iter().filter(|(_, latencies)| latencies.is_object())),
    );
    if value["bodies"].is_number() {
        text.push_str(&format!(
            "cert: provable, the commit is certified; proof: fetched and verified, a sample\n\n\
             audit          {} proofs verified; lost {}, duplicates {}, out of order {}\n\
             CPU time       {} (us per reading)\n",
            value["bodies"],
            value["lost"],
            value["doubled"],
            value["out_of_order"],
            split(&value["cpu_us"], &PROCESSES),
        ));
    }
    text
}
