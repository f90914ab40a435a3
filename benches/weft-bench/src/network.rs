//! `weft bench network`: measures throughput, commit latency and cost per transaction of a local
//! network.
//!
//! Each node gets signed transactions from one peer; parents, anchor and a small proof of work are
//! computed while sending ([`Injector`]). The first step sends as fast as transactions become final
//! and gives the saturation throughput (the knee). Further steps use parts of it, and a fixed rate.
//! The load generator shares the cores with the nodes, so its CPU time is reported as well.
//!
//! The report has values per final transaction and node.
//!
//! Left out on purpose: load over the HTTP API (`weft bench load`) and network delays (the
//! simulations).

use std::time::{Duration, Instant};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::sleep;
use weft_benches::cpu::process_time;
use weft_cli::failure::Failure;
use weft_cli::output::Output;

use crate::bound::{self, STAGES, Split};
use crate::cluster::{ClusterArgs, NodeSample};
use crate::generator::{Injector, LoadMode, LoadResult, scheduled_within, send_load};
use crate::issuers::Issuers;
use crate::process::FolderArgs;
use crate::stats::{by_name, hundredths, split, tenths};
use crate::testnet::Testnet;
use crate::usage::{GROUPS, cores};
use crate::workload::{ISSUERS, Workload};

/// Transactions in flight during the saturation step: several times the size of a commit.
pub(super) const WINDOW: u64 = 2_048;

/// Rates for latency measurements, in percent of the saturation throughput.
const PARTS: [u32; 3] = [25, 50, 80];

/// Rate of the last step, which makes traffic comparable between machines.
const FIXED_RATE: f64 = 1_000.0;

/// Readings to measure the lower bound with.
const BOUND_READINGS: usize = 10_000;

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

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Duration of each step, in seconds
    #[arg(
        long,
        value_name = "S",
        default_value_t = 20,
        value_parser = value_parser!(u32).range(1..=600),
    )]
    seconds: u32,
    /// Rates of the steps after saturation, in transactions per second [default: 25, 50 and 80 % of
    /// the saturation throughput, and 1000]
    #[arg(
        long,
        value_name = "N,N..",
        value_delimiter = ',',
        value_parser = value_parser!(u32).range(1..=100_000),
    )]
    rates: Vec<u32>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("network")?;
    let bytes = args.cluster.size.bytes();
    let cluster = Testnet::cluster(&folder.path().join("net"), &args.cluster, &[]).await?;
    let genesis = &cluster.network().genesis;
    output.note(&format!("measuring bare libraries on {BOUND_READINGS} readings"));
    let bound = {
        let mut workload = Workload::new(genesis, bytes)?;
        workload.registrations()?;
        let readings = workload.readings(BOUND_READINGS)?;
        let work_bits = genesis.params.work_bits;
        bound::measure(&readings, &workload.keys(), work_bits, &folder.path().join("bare"))?
    };

    let injectors = open_injectors(&cluster, 0).await?;
    let issuers = Issuers::generate(genesis, ISSUERS)?;
    let mut bench = Bench { cluster, injectors, issuers, bytes };
    bench.register().await?;
    output
        .note(&format!("measuring the saturation throughput with {} readings", args.cluster.count));
    let knee = bench.step(None, args.cluster.count as usize, LoadMode::Window(WINDOW)).await?;
    let rate = knee.per_second();
    output.note(&format!("saturation at {rate:.0} transactions per second"));
    let mut steps = vec![knee];
    for (part, rate) in step_rates(&args.rates, rate) {
        let count = scheduled_within(Duration::from_secs(args.seconds.into()), rate);
        output.note(&format!("sending {rate:.0} transactions per second for {} s", args.seconds));
        steps.push(bench.step(part, count, LoadMode::PerSecond(rate)).await?);
    }
    let idle = bench.idle_load(Duration::from_secs(args.seconds.into()) / 2).await?;
    let value = Summary { nodes: args.cluster.nodes, bytes, bound, steps, idle }.value();
    output.show(&value, || text(&value))?;
    drop(bench);
    folder.remove_if_temporary();
    Ok(())
}

/// The rate of each step after saturation, with its percentage of `knee` if it derives from that.
fn step_rates(chosen: &[u32], knee: f64) -> Vec<(Option<u32>, f64)> {
    if !chosen.is_empty() {
        return chosen.iter().map(|rate| (None, f64::from(*rate))).collect();
    }
    let parts = PARTS.map(|part| (Some(part), knee * f64::from(part) / 100.0));
    parts.into_iter().chain([(None, FIXED_RATE)]).collect()
}

/// Opens an injector for each node of `cluster`. `kind` makes their names unique.
pub(super) async fn open_injectors(cluster: &Testnet, kind: u8) -> Result<Vec<Injector>, Failure> {
    let mut injectors = Vec::new();
    for (name, node) in (0..).zip(&cluster.nodes) {
        injectors.push(Injector::open(&cluster.network().genesis, node, [kind, name]).await?);
    }
    Ok(injectors)
}

/// Result of one rate.
struct Step {
    /// Rate in percent of the saturation throughput.
    part: Option<u32>,
    mode: LoadMode,
    result: LoadResult,
    before: Vec<NodeSample>,
    after: Vec<NodeSample>,
    /// CPU time of the load generator.
    generator: Duration,
    /// Time from the first transaction to the last commit.
    time: Duration,
}

impl Step {
    fn per_second(&self) -> f64 {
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
struct Summary {
    nodes: u16,
    bytes: usize,
    bound: Split,
    /// Results of all rates, saturation first.
    steps: Vec<Step>,
    /// CPU load of the busiest node without transactions, as a part of one core.
    idle: f64,
}

impl Summary {
    fn value(&self) -> Value {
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

struct Bench {
    cluster: Testnet,
    injectors: Vec<Injector>,
    issuers: Issuers,
    bytes: usize,
}

impl Bench {
    async fn register(&mut self) -> Result<(), Failure> {
        let bodies = self.issuers.register()?;
        send_load(&self.cluster, &mut self.injectors, bodies, LoadMode::Window(WINDOW))
            .await
            .map(drop)
    }

    /// CPU load of the busiest node during `time` without transactions, as a part of one core.
    async fn idle_load(&self, time: Duration) -> Result<f64, Failure> {
        // The last certificates, the index and a compaction end first.
        sleep(time / 4).await;
        let before = self.cluster.read().await?;
        sleep(time).await;
        let samples = self.cluster.read().await?.into_iter().zip(before);
        let used = samples.map(|(after, before)| after.usage.cpu.saturating_sub(before.usage.cpu));
        Ok(used.max().unwrap_or_default().div_duration_f64(time))
    }

    /// Sends `count` readings and waits until they are final. `part`: percentage of the saturation
    /// throughput.
    async fn step(
        &mut self,
        part: Option<u32>,
        count: usize,
        mode: LoadMode,
    ) -> Result<Step, Failure> {
        let bodies = self.issuers.sign(count, self.bytes)?;
        let before = self.cluster.read().await?;
        let own = process_time();
        let start = Instant::now();
        let result = send_load(&self.cluster, &mut self.injectors, bodies, mode).await?;
        let time = start.elapsed();
        let after = self.cluster.read().await?;
        let own = process_time().saturating_sub(own);
        Ok(Step { part, mode, result, before, after, generator: own, time })
    }
}
