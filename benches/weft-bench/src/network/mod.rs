//! `weft bench network`: measures throughput, commit latency and cost per transaction of a local
//! network.
//!
//! Each node gets signed transactions from one peer; parents, anchor and a small proof of work are
//! computed while sending ([`Injector`]). The first step sends as fast as transactions become final
//! and gives the saturation throughput (the knee). Further steps use parts of it, and a fixed rate.
//! The load generator shares the cores with the nodes, so its CPU time is reported as well.
//!
//! Left out on purpose: load over the HTTP API (`weft bench load`) and network delays (the
//! simulations).

mod report;

use std::time::{Duration, Instant};

use clap::value_parser;
use tokio::time::sleep;
use weft_benches::cpu::process_time;
use weft_cli::{failure::Failure, output::Output};

use self::report::{Step, Summary};
use crate::{
    bound,
    cluster::ClusterArgs,
    generator::{Injector, LoadMode, scheduled_within, send_load},
    issuers::Issuers,
    process::FolderArgs,
    testnet::Testnet,
    workload::{ISSUERS, Workload},
};

pub(crate) use self::report::text;

/// Transactions in flight during the saturation step: several times the size of a commit.
pub(super) const WINDOW: u64 = 2_048;

/// Rates for latency measurements, in percent of the saturation throughput.
const PARTS: [u32; 3] = [25, 50, 80];

/// Rate of the last step, which makes traffic comparable between machines.
const FIXED_RATE: f64 = 1_000.0;

/// Readings to measure the lower bound with.
const BOUND_READINGS: usize = 10_000;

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
