//! Result of a wide-area run, as JSON and as text.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weft_core::epoch::PROTOCOL_NEWEST;

use super::{
    Plan,
    links::{Conditions, Traffic},
};
use crate::stats::tenths;

/// Figures of one run. Latencies and the rates of readings leave out the warm-up; all others last
/// from the start of the load until all readings are final.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) posted_per_second: f64,
    /// Readings that became final within the measured time.
    #[serde(default)]
    pub(crate) steady_per_second: f64,
    #[serde(rename = "final")]
    pub(crate) finals: u64,
    /// Readings that were neither refused for good nor applied within the drain time.
    pub(crate) unfinished: u64,
    /// Readings whose last post got no response. Only issuers without repeats have such readings.
    pub(crate) unanswered: u64,
    /// Responses with the status 429 or 503.
    pub(crate) refusals: u64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// Longest time in which a validator committed no transaction.
    pub(crate) commit_gap_max_ms: f64,
    /// Absent while readings are unfinished.
    pub(crate) all_final_after_s: Option<f64>,
    pub(crate) rounds_per_second: f64,
    #[serde(flatten)]
    pub(crate) traffic: Traffic,
    /// Absent without a bottleneck.
    pub(crate) link_use_percent: Option<f64>,
    pub(crate) cores: usize,
    /// CPU time per second of the nodes and the benchmark.
    pub(crate) busy_cores: f64,
    /// Use of all cores by all processes of the machine.
    pub(crate) machine_busy_percent: f64,
    pub(crate) relay_late_p50_ms: f64,
    pub(crate) relay_late_p99_ms: f64,
}

pub(super) fn value(plan: &Plan, measurement: &Measurement) -> Value {
    let mut value = json!({
        "event": "wide_area", "nodes": plan.nodes, "protocol": PROTOCOL_NEWEST,
        "delay_ms": plan.delays.map(|delay| delay.as_millis()),
        "links": Conditions { queue_ms: plan.conditions.effective_queue_ms(), ..plan.conditions },
        "offered_per_second": plan.load.rate, "issuers": plan.load.issuers,
        "warmup_seconds": plan.load.warmup_seconds, "seconds": plan.load.seconds,
        "dropped_percent": tenths(100.0 * measurement.traffic.dropped_share()),
    });
    if let (Value::Object(all), Value::Object(figures)) = (&mut value, json!(measurement)) {
        all.extend(figures);
    }
    value
}

pub(crate) fn text(value: &Value) -> String {
    let of = |name: &str| &value[name];
    let mb = |name| format!("{:.2} MB", of(name).as_f64().unwrap_or_default() / 1e6);
    let conditions = Conditions::deserialize(of("links")).unwrap_or_default();
    let mut heading = vec![
        format!("{} validators of protocol {}", of("nodes"), of("protocol")),
        format!("one-way delays {} ms", of("delay_ms")),
    ];
    heading.extend(conditions.describe());
    heading.push(format!("{} readings per second", of("offered_per_second")));
    let end = match of("all_final_after_s").as_f64() {
        Some(seconds) => format!("all final {seconds} s after the first post"),
        None => format!("{} readings not final", of("unfinished")),
    };
    let bottleneck = of("link_use_percent").as_f64().map_or_else(String::new, |percent| {
        let bytes = mb("dropped_bytes");
        let share = of("dropped_percent");
        format!("bottleneck     used to {percent} %; {bytes} dropped, {share} % of its bytes\n")
    });
    format!(
        "{}\n\
         posted         {} readings per second; {} refusals were repeated\n\
         final          {} readings per second while the load lasted\n\
         time to final  p50 {} ms, p99 {} ms, of {} readings; {} rounds per second\n\
         progress       at most {} ms without a commit; {end}\n\
         links          {} passed, {} lost, {} above the MTU\n\
         {bottleneck}\
         this machine   {} of {} cores busy, {} % with other processes; \
         the relay adds p50 {} ms, p99 {} ms\n",
        heading.join(", "),
        of("posted_per_second"),
        of("refusals"),
        of("steady_per_second"),
        of("p50_ms"),
        of("p99_ms"),
        of("final"),
        of("rounds_per_second"),
        of("commit_gap_max_ms"),
        mb("passed_bytes"),
        mb("lost_bytes"),
        mb("oversized_bytes"),
        of("busy_cores"),
        of("cores"),
        of("machine_busy_percent"),
        of("relay_late_p50_ms"),
        of("relay_late_p99_ms"),
    )
}
