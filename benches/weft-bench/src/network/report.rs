//! Report of `weft bench network`, with values per final transaction and node.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    bound::{STAGES, Split},
    cluster::NodeSample,
    generator::{LoadMode, LoadResult},
    stats::{by_name, hundredths, split, tenths},
    usage::{GROUPS, cores},
};

/// Metrics with the time that the state machine spends on processing and on writing, in seconds.
const HANDLING: &str = "weft_group_handling_seconds_sum";
const WRITING: [&str; 2] = ["weft_commit_buffered_seconds_sum", "weft_commit_durable_seconds_sum"];

/// Histogram of store commits with a disk sync.
const SYNC_BUCKETS: &str = "weft_commit_durable_seconds_bucket";

/// Columns of the table: heading, and field of a step.
const COLUMNS: [(&str, &str); 12] = [
    ("sent/s", "sent_per_second"),
    ("final/s", "final_per_second"),
    ("p50 ms", "p50_ms"),
    ("p99 ms", "p99_ms"),
    ("CPU us", "cpu_us"),
    ("ratio", "ratio"),
    ("checks", "cpu_in_checks"),
    ("wire", "wire_ratio"),
    ("received", "deliveries"),
    ("rounds/s", "rounds_per_second"),
    ("sync ms", "sync_ms_max"),
    ("load us", "generator_us"),
];

/// Result of one rate.
pub(super) struct Step {
    /// Rate in percent of the saturation throughput.
    pub(super) part: Option<u32>,
    pub(super) mode: LoadMode,
    pub(super) result: LoadResult,
    pub(super) before: Vec<NodeSample>,
    pub(super) after: Vec<NodeSample>,
    /// CPU time of the load generator.
    pub(super) generator: Duration,
    /// Time from the first transaction to the last commit.
    pub(super) time: Duration,
}

impl Step {
    pub(super) fn per_second(&self) -> f64 {
        self.result.per_second()
    }

    /// Divides a total by final transactions and nodes.
    fn each(&self, total: f64) -> f64 {
        total / (self.result.finals().max(1) * self.after.len().max(1)) as f64
    }

    /// Increase of a value during the step, summed over all nodes.
    fn grown(&self, of: impl Fn(&NodeSample) -> f64) -> f64 {
        let grown = |(before, after)| of(after) - of(before);
        self.before.iter().zip(&self.after).map(grown).sum()
    }

    /// Increase of a duration in seconds, as microseconds per final transaction and node.
    fn us(&self, seconds: impl Fn(&NodeSample) -> f64) -> f64 {
        self.each(self.grown(seconds) * 1e6)
    }

    fn cpu_us(&self) -> f64 {
        self.us(|reading| reading.usage.cpu.as_secs_f64())
    }

    /// Sent bytes per final transaction and node, relative to the size of a transaction.
    fn wire_ratio(&self) -> f64 {
        let sent = self.each(self.grown(|reading| reading.wire_bytes as f64));
        sent / (self.result.bytes as f64 / self.result.sent.max(1) as f64)
    }

    /// Number of times that a node received each transaction.
    fn deliveries(&self) -> f64 {
        let name = "weft_received_messages_total";
        let kind = "{kind=\"transaction\"}";
        self.each(self.grown(|sample| sample.metrics.with_labels(name, kind)))
    }

    fn rounds_per_second(&self) -> f64 {
        let rounds = self.grown(|sample| sample.metrics.sum("weft_consensus_round"));
        rounds / self.after.len().max(1) as f64 / self.time.as_secs_f64()
    }

    /// Upper bound of the histogram bucket with the longest synced store commit, in ms.
    fn sync_ms_max(&self) -> Option<f64> {
        let count = |labels| self.grown(|sample| sample.metrics.with_labels(SYNC_BUCKETS, labels));
        let total = count("{le=\"+Inf\"}");
        let mut buckets = self.after.first()?.metrics.values(SYNC_BUCKETS);
        let (labels, _) = buckets.find(|(labels, _)| count(labels) >= total)?;
        Some((labels.split('"').nth(1)?.parse::<f64>().ok()? * 1e3).ceil())
    }

    fn value(&self, bound: &Split) -> Value {
        let offered = match self.mode {
            LoadMode::Window(_) => None,
            LoadMode::PerSecond(rate) => Some(rate.round()),
        };
        // Thread times are read after the time of the process, so a difference may be negative.
        let group = |at: usize| {
            let of_group = |reading: &NodeSample| reading.usage.by_group.get(at).copied();
            self.us(|reading| of_group(reading).unwrap_or_default().as_secs_f64()).max(0.0)
        };
        let metric = |name: &'static str| self.us(move |reading| reading.metrics.sum(name));
        let writing: f64 = WRITING.into_iter().map(metric).sum();
        let memory = self.after.iter().map(|reading| reading.usage.memory_bytes >> 20);
        let generator = self.generator.as_secs_f64() * 1e6 / self.result.sent.max(1) as f64;
        let took = &self.result.latencies;
        // With a full window, latency only shows the size of the window.
        let ms = |quantile: f64| offered.is_some().then(|| took.ms(quantile));
        json!({
            "knee_percent": self.part, "offered_per_second": offered,
            "sent": self.result.sent, "final": self.result.finals(), "refused": self.result.refused,
            "sent_per_second": self.result.sent_per_second().round(),
            "final_per_second": self.per_second().round(),
            "p50_ms": ms(0.5), "p99_ms": ms(0.99),
            "cpu_us": tenths(self.cpu_us()), "cpu_split_us": by_name(&GROUPS, group),
            "machine_wall_us": { "handling": tenths(metric(HANDLING)), "writing": tenths(writing) },
            "ratio": hundredths(self.cpu_us() / bound.sum()),
            "wire_ratio": hundredths(self.wire_ratio()),
            "cpu_in_checks": hundredths(self.cpu_us() / bound.aws_lc_check_us()),
            "deliveries": hundredths(self.deliveries()),
            "rounds_per_second": self.rounds_per_second().round(),
            "sync_ms_max": self.sync_ms_max(),
            "generator_us": tenths(generator),
            "memory_mib": memory.collect::<Vec<_>>(),
        })
    }
}

/// Result of the benchmark.
pub(super) struct Summary {
    pub(super) nodes: u16,
    pub(super) bytes: usize,
    pub(super) bound: Split,
    /// Results of all rates, saturation first.
    pub(super) steps: Vec<Step>,
    /// CPU load of the busiest node without transactions, as a part of one core.
    pub(super) idle: f64,
}

impl Summary {
    pub(super) fn value(&self) -> Value {
        let stage = |at: usize| self.bound.0.get(at).copied().unwrap_or_default();
        json!({
            "event": "network", "nodes": self.nodes, "bytes": self.bytes,
            "cores": cores(),
            "bound_us": tenths(self.bound.sum()), "bound_split_us": by_name(&STAGES, stage),
            "check_us": tenths(self.bound.aws_lc_check_us()),
            "idle_percent": hundredths(self.idle * 100.0),
            "knee_per_second": self.steps.first().map(|knee| knee.per_second().round()),
            "steps": self.steps.iter().map(|step| step.value(&self.bound)).collect::<Vec<_>>(),
        })
    }
}

/// Result as text.
pub(crate) fn text(value: &Value) -> String {
    let mut text = format!(
        "{} nodes on {} cores, readings of {} bytes; saturation at {} transactions/s\n\
         lower bound {} us of CPU time: {}\n\
         signature check from bytes {} us; idle node {} % of a core\n\n\
         {:<11}{}  CPU split, us\n",
        value["nodes"],
        value["cores"],
        value["bytes"],
        value["knee_per_second"],
        value["bound_us"],
        split(&value["bound_split_us"], &STAGES),
        value["check_us"],
        value["idle_percent"],
        "rate",
        COLUMNS.map(|(heading, _)| format!("{heading:>9}")).concat()
    );
    for step in value["steps"].as_array().into_iter().flatten() {
        let rate = match (&step["knee_percent"], &step["offered_per_second"]) {
            (Value::Null, Value::Null) => "saturation".to_owned(),
            (Value::Null, rate) => rate.to_string(),
            (part, _) => format!("{part} %"),
        };
        let shown = |name: &str| match &step[name] {
            Value::Null => "-".to_owned(),
            figure => figure.to_string(),
        };
        text.push_str(&format!(
            "{rate:<11}{}  {}\n",
            COLUMNS.map(|(_, field)| format!("{:>9}", shown(field))).concat(),
            split(&step["cpu_split_us"], &GROUPS),
        ));
    }
    text.push_str(
        "\nCPU us: per final transaction and node; ratio: to the lower bound; \
         checks: to a signature check from bytes\n\
         wire: sent bytes to size; received: deliveries per transaction; \
         sync ms: upper bound of the longest synced write\n\
         load us: CPU time of the load generator per transaction\n",
    );
    text
}
