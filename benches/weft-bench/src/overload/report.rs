//! Report of `weft bench overload`.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};

use super::{attacks::ForgeryResult, flood::ReplayResult};
use crate::{
    cluster::NodeSample,
    generator::LoadResult,
    stats::{hundredths, tenths},
    usage::cores,
};

/// Metrics of transactions that nodes did not accept.
const REJECTED: &str = "weft_turned_away_transactions_total";
const REFUSALS: &str = "weft_refusals_total";

/// Metric that counts ordered transactions.
const ORDERED: &str = "weft_attach_to_commit_seconds_count";

/// Result of a load, with samples of the nodes before and after.
pub(super) struct SampledLoad {
    pub(super) result: LoadResult,
    pub(super) before: Vec<NodeSample>,
    pub(super) after: Vec<NodeSample>,
    /// Peak memory of each node, in bytes.
    pub(super) memory: Vec<u64>,
}

impl SampledLoad {
    fn p99_ms(&self) -> f64 {
        self.result.latencies.ms(0.99)
    }

    fn grown(&self, of: impl Fn(&NodeSample) -> f64) -> f64 {
        self.before.iter().zip(&self.after).map(|(before, after)| of(after) - of(before)).sum()
    }

    /// Refused transactions on all nodes, by metric labels.
    fn refusals(&self) -> BTreeMap<String, f64> {
        let mut refusals = BTreeMap::<String, f64>::new();
        for (readings, sign) in [(&self.before, -1.0), (&self.after, 1.0)] {
            let values = readings.iter().flat_map(|reading| reading.metrics.values(REFUSALS));
            for (labels, value) in values {
                *refusals.entry(labels.to_owned()).or_default() += sign * value;
            }
        }
        refusals.retain(|_, count| *count > 0.0);
        refusals
    }

    /// Ordered transactions of all issuers, on the node with the fewest.
    fn finals_in_all(&self) -> f64 {
        let of = |reading: &NodeSample| reading.metrics.sum(ORDERED);
        let grown =
            self.before.iter().zip(&self.after).map(|(before, after)| of(after) - of(before));
        grown.fold(f64::INFINITY, f64::min)
    }

    fn value(&self) -> Value {
        let cpu = self.grown(|reading| reading.usage.cpu.as_secs_f64()) * 1e6;
        let each = (self.result.finals().max(1) * self.after.len().max(1)) as f64;
        json!({
            "sent": self.result.sent, "final": self.result.finals(), "refused": self.result.refused,
            "sent_per_second": tenths(self.result.sent_per_second()),
            "final_per_second": tenths(self.result.per_second()),
            "p50_ms": self.result.latencies.ms(0.5), "p99_ms": self.p99_ms(),
            "final_in_all": self.finals_in_all(),
            "cpu_us": tenths(cpu / each),
            "turned_away": self.grown(|reading| reading.metrics.sum(REJECTED)),
            "refusals": self.refusals(),
            "memory_peak_mib": self.memory.iter().map(|bytes| bytes >> 20).collect::<Vec<_>>(),
        })
    }
}

/// Result of the benchmark.
pub(super) struct Summary {
    pub(super) nodes: u16,
    pub(super) bytes: usize,
    pub(super) set: Vec<String>,
    pub(super) seconds: u32,
    /// Saturation throughput per second.
    pub(super) knee: f64,
    /// Half the saturation throughput, without and with an attack.
    pub(super) quiet: SampledLoad,
    pub(super) forged_at: SampledLoad,
    pub(super) forged: ForgeryResult,
    pub(super) reattached: SampledLoad,
    pub(super) attachments: u64,
    /// Load of funded accounts, before and during the flood.
    pub(super) before: SampledLoad,
    pub(super) during: SampledLoad,
    pub(super) replayed: ReplayResult,
    /// Time after the flood until all transactions were ordered.
    pub(super) settled: Option<Duration>,
}

impl Summary {
    /// Loss of throughput during an attack, in percent.
    fn lost(&self, loaded: &SampledLoad) -> f64 {
        hundredths((1.0 - loaded.result.per_second() / self.quiet.result.per_second()) * 100.0)
    }

    pub(super) fn value(&self) -> Value {
        let closed_after = self.forged.closed_after.map(|after| tenths(after.as_secs_f64() * 1e3));
        let settled_after = self.settled.map(|after| tenths(after.as_secs_f64()));
        json!({
            "event": "overload", "nodes": self.nodes, "bytes": self.bytes, "set": self.set,
            "cores": cores(),
            "knee_per_second": self.knee.round(),
            "flood": {
                "seconds": self.seconds, "planned": self.replayed.planned,
                "sent": self.replayed.sent, "left_out": self.replayed.left_out,
                "honest_alone": self.before.value(), "honest": self.during.value(),
                "p99_ratio": hundredths(self.during.p99_ms() / self.before.p99_ms().max(0.001)),
                "settled_after_s": settled_after,
            },
            "quiet": self.quiet.value(),
            "reattached": {
                "attachments": self.attachments, "load": self.reattached.value(),
                "lost_percent": self.lost(&self.reattached),
            },
            "forged": {
                "sent": self.forged.sent, "closed_after_ms": closed_after,
                "load": self.forged_at.value(), "lost_percent": self.lost(&self.forged_at),
            },
        })
    }
}

/// Result as text.
pub(crate) fn text(value: &Value) -> String {
    let mut text = format!(
        "{} nodes on {} cores, readings of {} bytes; saturation at {} transactions/s\n\
         changed settings: {}\n\n\
         {:<20}{:>9}{:>9}{:>10}{:>10}{:>9}{:>13}  peak MiB\n",
        value["nodes"],
        value["cores"],
        value["bytes"],
        value["knee_per_second"],
        value["set"],
        "load",
        "sent",
        "final",
        "p50 ms",
        "p99 ms",
        "final/s",
        "rejected",
    );
    for (name, at) in [
        ("no attack", "/quiet"),
        ("forged signatures", "/forged/load"),
        ("reattachments", "/reattached/load"),
        ("funded, no flood", "/flood/honest_alone"),
        ("funded, flood", "/flood/honest"),
    ] {
        let Some(load) = value.pointer(at) else { continue };
        text.push_str(&format!(
            "{name:<20}{:>9}{:>9}{:>10}{:>10}{:>9}{:>13}  {}\n",
            load["sent"].to_string(),
            load["final"].to_string(),
            load["p50_ms"].to_string(),
            load["p99_ms"].to_string(),
            load["final_per_second"].to_string(),
            load["turned_away"].to_string(),
            load["memory_peak_mib"],
        ));
    }
    let flood = &value["flood"];
    let reattached = &value["reattached"];
    let forged = &value["forged"];
    let closed = match &forged["closed_after_ms"] {
        Value::Null => "NOT closed after".to_owned(),
        ms => format!("closed after {ms} ms and"),
    };
    let settled = match &flood["settled_after_s"] {
        Value::Null => "the backlog was NOT ordered in time".to_owned(),
        seconds => format!("all ordered after {seconds} s"),
    };
    text.push_str(&format!(
        "\nforged signatures  {closed} {} transactions; {} % lower throughput\n\
         reattachments      {} attachments; {} % lower throughput\n\
         flood              {} of {} sent in {} s, {} dropped; p99 of funded accounts {} times as \
         high; {settled}\n",
        forged["sent"],
        forged["lost_percent"],
        reattached["attachments"],
        reattached["lost_percent"],
        flood["sent"],
        flood["planned"],
        flood["seconds"],
        flood["left_out"],
        flood["p99_ratio"],
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attack_that_never_ended_is_not_reported_as_ended() {
        let with = |time: Value| {
            let forged = json!({ "closed_after_ms": time });
            text(&json!({ "forged": forged, "flood": { "settled_after_s": time } }))
        };
        let (ended, open) = (with(7.into()), with(Value::Null));
        assert!(ended.contains(" closed after 7 ms") && ended.contains("all ordered after 7 s"));
        assert!(open.contains("NOT closed") && !open.contains("all ordered"), "{open}");
    }
}
