//! `weft bench wide-area`: measures validator processes whose links have delay, loss and a
//! bottleneck.
//!
//! Impairments other than delay and MTU begin with the load, after the network is set up.
//!
//! Invariant: a run counts as complete only if each connection has the round trip of its link.

mod links;
mod load;
mod relay;
mod report;

use std::path::Path;

use clap::value_parser;
use futures_util::future::try_join_all;
use sysinfo::System;
use tokio::time::{Duration, Instant};
use weft_benches::cpu::process_time;
use weft_cli::{failure::Failure, output::Output};

pub(crate) use self::{
    links::Conditions,
    load::{Issuing, Load},
    report::{Measurement, text},
};
use self::{load::Tally, relay::Relay};
use crate::{
    cluster::{Metrics, WORK_BITS},
    process::FolderArgs,
    stats::{Latencies, hundredths, tenths},
    testnet::{Testnet, create_network},
    usage::cores,
    workload::ReadingSize,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of validators
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u16).range(2..=16))]
    nodes: u16,
    /// Readings per second, for all validators together
    #[arg(long, value_name = "N", default_value_t = 200)]
    #[arg(value_parser = value_parser!(u32).range(1..=2_000))]
    rate: u32,
    /// Accounts that post to each validator
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = value_parser!(u16).range(1..=64))]
    issuers_per_node: u16,
    /// Measured duration after the warm-up, in seconds
    #[arg(long, value_name = "S", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u32).range(1..=300))]
    seconds: u32,
    /// Initial load whose latency is not measured, in seconds
    #[arg(long, value_name = "S", default_value_t = 5)]
    #[arg(value_parser = value_parser!(u32).range(0..=60))]
    warmup: u32,
    /// Longest wait for commits after the load, in seconds
    #[arg(long, value_name = "S", default_value_t = 120)]
    #[arg(value_parser = value_parser!(u32).range(1..=300))]
    drain: u32,
    /// Shortest and longest one-way delay of a link, in ms
    #[arg(long, value_name = "MS,MS", default_value = "50,100", value_parser = parse_delays)]
    delay_ms: [Duration; 2],
    #[command(flatten)]
    conditions: Conditions,
    /// Seed of loss and jitter [default: 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    size: ReadingSize,
    #[command(flatten)]
    folder: FolderArgs,
}

/// Network and load of one run.
pub(crate) struct Plan {
    pub(crate) nodes: u16,
    /// Shortest and longest one-way delay.
    pub(crate) delays: [Duration; 2],
    pub(crate) conditions: Conditions,
    pub(crate) load: Load,
    pub(crate) seed: u64,
}

impl Args {
    fn plan(&self) -> Result<Plan, Failure> {
        let Self { nodes, conditions, .. } = *self;
        conditions.check()?;
        if self.seed.is_some() && !conditions.is_random() {
            return Err(Failure::usage("--seed has no effect without loss or jitter")
                .next("add --loss or --jitter-ms"));
        }
        let load = Load {
            rate: self.rate,
            bytes: self.size.bytes(),
            issuers: nodes * self.issuers_per_node,
            issuing: Issuing::EvenWithRepeats,
            warmup_seconds: self.warmup,
            seconds: self.seconds,
            drain_seconds: self.drain,
        };
        Ok(Plan { nodes, delays: self.delay_ms, conditions, load, seed: self.seed.unwrap_or(1) })
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let plan = args.plan()?;
    let folder = args.folder.create("wide-area")?;
    let measurement = measure(folder.path(), &plan, output).await?;
    let value = report::value(&plan, &measurement);
    output.show(&value, || text(&value))?;
    if let count @ 1.. = measurement.unfinished {
        let cause = format!("{count} readings were not applied {} s after the load", args.drain);
        let dir = folder.path().display();
        return Err(Failure::failed(cause)
            .next(format!("lower --rate, raise --drain, or check the logs in {dir}")));
    }
    folder.remove_if_temporary();
    Ok(())
}

/// Runs `plan` on a new network in `dir`.
pub(crate) async fn measure(
    dir: &Path,
    plan: &Plan,
    output: Output,
) -> Result<Measurement, Failure> {
    let load = plan.load;
    output.note(&format!("starting {} validators behind a relay", plan.nodes));
    let (net, relay) = start(dir, plan).await?;
    let loads = load::prepare(&net, load, plan.seed).await?;
    check_links(&net, &relay).await?;

    let seconds = load.warmup_seconds + load.seconds;
    output.note(&format!("posting {} readings per second for {seconds} s", load.rate));
    let before = Counters::read(&net).await?;
    let mut system = System::new().map_err(Failure::failed)?;
    system.refresh_cpu_usage();
    relay.impair(plan.conditions, plan.seed);
    let start = Instant::now();
    let tallies = try_join_all(loads.into_iter().map(|load| load.post(start))).await?;
    let time = start.elapsed();
    let counts = relay.counts();
    system.refresh_cpu_usage();
    let after = Counters::read(&net).await?;

    let sum = |count: fn(&Tally) -> u64| tallies.iter().map(count).sum::<u64>();
    let unfinished = sum(Tally::unfinished);
    if unfinished == 0 {
        check_links(&net, &relay).await?;
    }
    let latencies: Latencies = tallies.iter().map(|tally| tally.latencies.clone()).sum();
    let gap = tallies.iter().map(|tally| tally.commit_gap_max).max().unwrap_or_default();
    Ok(Measurement {
        posted_per_second: tenths(sum(|tally| tally.posted) as f64 / f64::from(load.seconds)),
        steady_per_second: tenths(sum(|tally| tally.steady) as f64 / f64::from(load.seconds)),
        finals: sum(|tally| tally.finals),
        unfinished,
        unanswered: sum(|tally| tally.unanswered),
        refusals: after.refusals.saturating_sub(before.refusals),
        p50_ms: latencies.ms(0.5),
        p99_ms: latencies.ms(0.99),
        commit_gap_max_ms: tenths(gap.as_secs_f64() * 1e3),
        all_final_after_s: (unfinished == 0).then(|| tenths(time.as_secs_f64())),
        rounds_per_second: tenths((after.round - before.round) / time.as_secs_f64()),
        traffic: counts.traffic,
        link_use_percent: counts.link_use.map(|share| tenths(100.0 * share)),
        cores: cores(),
        busy_cores: hundredths(after.cpu.saturating_sub(before.cpu).div_duration_f64(time)),
        machine_busy_percent: tenths(system.global_cpu_usage().into()),
        relay_late_p50_ms: counts.lateness.ms(0.5),
        relay_late_p99_ms: counts.lateness.ms(0.99),
    })
}

fn parse_delays(text: &str) -> Result<[Duration; 2], &'static str> {
    let (low, high) = text.split_once(',').unwrap_or((text, text));
    match [low, high].map(|ms| ms.trim().parse()) {
        [Ok(low), Ok(high @ ..=500)] if low <= high => Ok([low, high].map(Duration::from_millis)),
        _ => Err("write two ascending delays of at most 500 ms, such as 50,100"),
    }
}

/// Starts validators of the newest protocol that know each other only by addresses of the relay.
async fn start(dir: &Path, plan: &Plan) -> Result<(Testnet, Relay), Failure> {
    let network = create_network(dir, plan.nodes, 0, WORK_BITS)?;
    let addresses = Vec::from_iter(network.members.iter().map(|node| node.ports.p2p_address()));
    let relay = Relay::start(&addresses, plan.delays);
    let relay =
        relay.map_err(|error| Failure::failed(format!("cannot start the relay: {error}")))?;
    let peers_of = |from| {
        let peers = network.members.iter().enumerate().filter_map(|(to, node)| {
            Some(format!("{}@{}", node.id, relay.link(from, to)?.address))
        });
        format!("p2p.peers={}", Vec::from_iter(peers).join(","))
    };
    let peers = (0..addresses.len()).map(peers_of).collect();
    let net = Testnet::launch(network, &["p2p.peers_target=0"], peers).await?;
    net.wait_for_mesh().await?;
    net.change(&["network", "upgrade"]).await?;
    Ok((net, relay))
}

/// Fails if two validators have no connection, or one that is faster than their link.
async fn check_links(net: &Testnet, relay: &Relay) -> Result<(), Failure> {
    for (from, node) in net.nodes.iter().enumerate() {
        let peers = node.client.peers().await?;
        for (to, other) in net.nodes.iter().enumerate() {
            let Some(link) = relay.link(from, to) else { continue };
            let peer = peers.iter().find(|peer| peer.id == other.address.id);
            if peer.is_none_or(|peer| peer.rtt_ms < 2e3 * link.delay.as_secs_f64()) {
                let cause = format!("node {from} does not reach node {to} through the relay");
                return Err(net.failure(&cause));
            }
        }
    }
    Ok(())
}

/// Counters of a network at one moment.
struct Counters {
    /// CPU time of all nodes and this process.
    cpu: Duration,
    /// Round of node 0.
    round: f64,
    /// Responses of all nodes with the status 429 or 503.
    refusals: u64,
}

impl Counters {
    async fn read(net: &Testnet) -> Result<Self, Failure> {
        let samples = net.read().await?;
        let cpu: Duration = samples.iter().map(|sample| sample.usage.cpu).sum();
        Ok(Self {
            cpu: cpu + process_time(),
            round: samples.first().map_or(0.0, |first| first.metrics.sum("weft_consensus_round")),
            refusals: samples.iter().map(|sample| refusals(&sample.metrics)).sum(),
        })
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a counter")]
fn refusals(metrics: &Metrics) -> u64 {
    let is_refusal = |labels: &str| ["\"429\"", "\"503\""].iter().any(|it| labels.contains(it));
    let lines = metrics.values("weft_http_requests_total").filter(|(labels, _)| is_refusal(labels));
    lines.map(|(_, count)| count as u64).sum()
}
