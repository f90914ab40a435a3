//! `weft bench wide-area`: measures the time to final of validator processes with delayed links.
//!
//! As in the simulator, issuers post to all validators, and the latency of a body lasts from its
//! scheduled creation until the validator that received the body reports its commit.
//!
//! Invariant: a result is printed only if each connection has the round trip of its link.

mod relay;

use std::{
    path::Path,
    sync::{Arc, Mutex},
};

use clap::value_parser;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep_until, timeout_at},
};
use weft_benches::{cpu::process_time, lock};
use weft_cli::{failure::Failure, output::Output};
use weft_client::host::NodeClient;
use weft_core::{epoch::PROTOCOL_NEWEST, tx::SealedBody};

use self::relay::Relay;
use crate::{
    cluster::WORK_BITS,
    generator::{CommitWatcher, DRAIN_TIME, follow},
    load::Sender,
    process::FolderArgs,
    stats::{Latencies, hundredths, tenths},
    testnet::{Testnet, create_network},
    usage::cores,
    workload::ReadingSize,
};

/// Initial part of the load that is not measured, in seconds.
const WARMUP_SECONDS: u32 = 5;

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
    /// Measured duration after 5 s of warm-up, in seconds
    #[arg(long, value_name = "S", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u32).range(1..=300))]
    seconds: u32,
    /// Shortest and longest one-way delay of a link, in ms
    #[arg(long, value_name = "MS,MS", default_value = "50,100", value_parser = parse_delays)]
    delay_ms: [Duration; 2],
    #[command(flatten)]
    size: ReadingSize,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("wide-area")?;
    output.note(&format!("starting {} validators behind a relay", args.nodes));
    let (net, relay) = start(folder.path(), &args).await?;
    let senders = net.nodes.iter().map(|node| Sender::register(node.client.clone()));
    let senders = try_join_all(senders).await?;
    let each = (args.rate * (WARMUP_SECONDS + args.seconds)).div_ceil(args.nodes.into());
    let bodies = senders.iter().map(|sender| sender.sign(each as usize, args.size.bytes()));
    let bodies = try_join_all(bodies).await?;
    check_links(&net, &relay).await?;

    output.note(&format!("posting {} readings per second for {} s", args.rate, args.seconds));
    relay.take_lateness();
    let (cpu_before, round_before) = sample(&net).await?;
    let (start, gap) = (Instant::now(), Duration::from_secs(1) / args.rate);
    let loads = (0..).zip(&net.nodes).zip(senders.iter().zip(bodies));
    let loads = loads.map(|((first, node), (sender, bodies))| {
        let times = (first..).step_by(args.nodes.into()).map(|turn| start + gap * turn);
        post(&node.client, sender, times.zip(bodies).collect(), start)
    });
    let latencies: Latencies = try_join_all(loads).await?.into_iter().sum();
    let (time, lateness) = (start.elapsed(), relay.take_lateness());
    let (cpu, round) = sample(&net).await?;
    check_links(&net, &relay).await?;

    let value = json!({
        "event": "wide_area", "nodes": args.nodes, "protocol": PROTOCOL_NEWEST,
        "delay_ms": args.delay_ms.map(|delay| delay.as_millis()),
        "offered_per_second": args.rate, "final": latencies.count(),
        "p50_ms": latencies.ms(0.5), "p99_ms": latencies.ms(0.99),
        "rounds_per_second": tenths((round - round_before) / time.as_secs_f64()),
        "cores": cores(),
        "busy_cores": hundredths(cpu.saturating_sub(cpu_before).div_duration_f64(time)),
        "relay_late_p50_ms": lateness.ms(0.5), "relay_late_p99_ms": lateness.ms(0.99),
    });
    output.show(&value, || text(&value))?;
    drop(net);
    folder.remove_if_temporary();
    Ok(())
}

fn parse_delays(text: &str) -> Result<[Duration; 2], &'static str> {
    let (low, high) = text.split_once(',').unwrap_or((text, text));
    match [low, high].map(|ms| ms.trim().parse()) {
        [Ok(low), Ok(high @ ..=500)] if low <= high => Ok([low, high].map(Duration::from_millis)),
        _ => Err("write two ascending delays of at most 500 ms, such as 50,100"),
    }
}

/// Starts validators of the newest protocol that know each other only by addresses of the relay.
async fn start(dir: &Path, args: &Args) -> Result<(Testnet, Relay), Failure> {
    let network = create_network(dir, args.nodes, 0, WORK_BITS)?;
    let addresses = Vec::from_iter(network.members.iter().map(|node| node.ports.p2p_address()));
    let relay = Relay::start(&addresses, args.delay_ms).await;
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
            let peer = peers.iter().find(|peer| peer.id == other.address.id.to_string());
            let rtt_ms = peer.and_then(|peer| peer.more.get("rtt_ms")?.as_f64());
            if rtt_ms.is_none_or(|ms| ms < 2e3 * link.delay.as_secs_f64()) {
                let cause = format!("node {from} does not reach node {to} through the relay");
                return Err(net.failure(&cause));
            }
        }
    }
    Ok(())
}

/// CPU time of all nodes and this process, and the round of node 0.
async fn sample(net: &Testnet) -> Result<(Duration, f64), Failure> {
    let samples = net.read().await?;
    let cpu: Duration = samples.iter().map(|sample| sample.usage.cpu).sum();
    let round = samples.first().map_or(0.0, |first| first.metrics.sum("weft_consensus_round"));
    Ok((cpu + process_time(), round))
}

/// Posts each body at its time, without a wait for earlier ones. Fails unless all are applied.
async fn post(
    node: &NodeClient,
    sender: &Sender,
    plan: Vec<(Instant, SealedBody)>,
    start: Instant,
) -> Result<Latencies, Failure> {
    let warm = start + Duration::from_secs(WARMUP_SECONDS.into());
    let open = plan.iter().map(|(due, sealed)| (sealed.body.id(), (*due >= warm).then_some(*due)));
    let watcher = Arc::new(Mutex::new(CommitWatcher::new(open.collect(), start)));
    let end = plan.last().map_or(start, |(due, _)| *due) + DRAIN_TIME;
    let commits = follow(node.clone(), node.status().await?.position, watcher.clone());
    let posts = async {
        let mut posts = JoinSet::new();
        for (due, sealed) in plan {
            sleep_until(due).await;
            let poster = sender.poster.clone();
            posts.spawn(async move { poster.send(&sealed).await.map(drop) });
        }
        posts.join_all().await.into_iter().collect::<Result<(), _>>()
    };
    let ended = timeout_at(end, async { tokio::try_join!(commits, posts) }).await;
    let latencies = ended.ok().transpose()?.and_then(|_| lock(&watcher).latencies_if_applied());
    latencies.ok_or_else(|| {
        Failure::failed(format!("{} did not apply all readings", node.url())).next("lower --rate")
    })
}

pub(crate) fn text(value: &Value) -> String {
    format!(
        "{} validators of protocol {}, one-way delays {} ms, {} readings per second\n\
         time to final  p50 {} ms, p99 {} ms, of {} readings; {} rounds per second\n\
         this machine   {} of {} cores busy; the relay adds p50 {} ms, p99 {} ms to a delay\n",
        value["nodes"],
        value["protocol"],
        value["delay_ms"],
        value["offered_per_second"],
        value["p50_ms"],
        value["p99_ms"],
        value["final"],
        value["rounds_per_second"],
        value["busy_cores"],
        value["cores"],
        value["relay_late_p50_ms"],
        value["relay_late_p99_ms"],
    )
}
