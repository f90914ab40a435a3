//! `weft bench overload`: measures the latency of honest clients during overload and attacks.
//!
//! Each part compares an honest load during an attack with the same load before it:
//! - [`flood`]: twice the saturation throughput from accounts without a balance, while funded
//!   accounts post an eighth of it.
//! - repeated attachments of other issuers' bodies at the full hash rate of this machine
//!   ([`attacks`]).
//! - forged signatures from one peer ([`attacks`]).
//!
//! With `--compute`, the only part is an attack on the compute budget ([`compute`]).
//!
//! Attackers and nodes share the cores of this machine, so the results are an upper bound of the
//! effect.

mod attacks;
mod compute;
mod delivery;
pub(crate) mod flood;
mod report;
mod shipments;

use std::{path::PathBuf, sync::atomic::AtomicU64};

use clap::value_parser;
use tokio::{
    task::spawn_blocking,
    time::{Duration, Instant, sleep},
};
use weft_api::NodeClient;
use weft_cli::{failure::Failure, network::ACCOUNTS, output::Output};
use weft_core::tx::SealedBody;
use weft_keys::key_file::Seed;

use self::{
    attacks::{ForgeryResult, forge, reattach, work_speed},
    flood::{Flood, ReplayResult},
    report::{SampledLoad, Summary},
};
use crate::{
    cluster::ClusterArgs,
    generator::{Injector, LoadMode, scheduled_within, send_load},
    issuers::Issuers,
    network::{WINDOW, open_injectors},
    process::FolderArgs,
    testnet::Testnet,
    workload::ISSUERS,
};

pub(crate) use self::report::text;

/// Kinds of injectors. Each kind has its own peer at each node.
const LOAD: u8 = 0;
const FLOOD: u8 = 1;
const REATTACHER: u8 = 2;
const FORGER: u8 = 3;

/// Honest load during the flood, as a part of the saturation throughput; the flood is
/// [`FLOOD_KNEES`] times the saturation throughput.
const HONEST_PART: f64 = 1.0 / 8.0;
const FLOOD_KNEES: f64 = 2.0;

/// Honest load during the other attacks, as a part of the saturation throughput.
const BESIDE_PART: f64 = 1.0 / 2.0;

/// Maximum duration of the load without an attack, in seconds.
const ALONE: u32 = 20;

/// Polling interval for memory and progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait until a flood is processed, and how long the nodes must be idle then.
const SETTLE_TIME: Duration = Duration::from_secs(120);
const STILL: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Duration of the flood, in seconds
    #[arg(
        long,
        value_name = "S",
        default_value_t = 60,
        value_parser = value_parser!(u32).range(1..=600),
    )]
    seconds: u32,
    /// Instead of the other attacks, let one account burn 10 times the fuel of the compute budget
    #[arg(long, conflicts_with_all = ["count", "protocol"])]
    compute: bool,
    /// Override a setting of the nodes
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("overload")?;
    let cluster = Testnet::cluster(&folder.path().join("net"), &args.cluster, &args.set).await?;
    if args.compute {
        let file = folder.path().join("flood.bin");
        compute::run(cluster, file, &args, output).await?;
        folder.remove_if_temporary();
        return Ok(());
    }
    let mut bench = Bench::new(cluster, args.cluster.size.bytes(), output).await?;
    let count = args.cluster.count as usize;
    output.note(&format!("measuring the saturation throughput with {count} readings"));
    let bodies = bench.unfunded.sign(count, bench.bytes)?;
    let knee = bench.load(bodies, LoadMode::Window(WINDOW)).await?.result.per_second();
    output.note(&format!("saturation at {knee:.0} transactions per second"));
    let alone = args.seconds.min(ALONE);

    let rate = knee * BESIDE_PART;
    let quiet = bench.beside(rate, alone).await?;
    let (forged_at, forged) = bench.forged(rate, alone).await?;
    let (reattached, attachments) = bench.reattached(rate, alone).await?;

    // The flood comes last, because the network may take long to recover.
    let honest = knee * HONEST_PART;
    let before = bench.honest(honest, alone).await?;
    let flood = folder.path().join("flood.bin");
    let (during, replayed) = bench.flooded(flood, knee, honest, args.seconds).await?;
    let settled = bench.settle().await?;
    let summary = Summary {
        nodes: args.cluster.nodes,
        bytes: bench.bytes,
        set: args.set,
        seconds: args.seconds,
        knee,
        quiet,
        forged_at,
        forged,
        reattached,
        attachments,
        before,
        during,
        replayed,
        settled,
    };
    let value = summary.value();
    output.show(&value, || text(&value))?;
    drop(bench);
    folder.remove_if_temporary();
    Ok(())
}

struct Bench {
    cluster: Testnet,
    injectors: Vec<Injector>,
    /// Accounts that the genesis funds.
    honest: Issuers,
    /// Accounts without a balance.
    unfunded: Issuers,
    bytes: usize,
    output: Output,
}

impl Bench {
    async fn new(cluster: Testnet, bytes: usize, output: Output) -> Result<Self, Failure> {
        let genesis = &cluster.network().genesis;
        let key = |(name, _)| Ok(Seed::load(&cluster.network().dir().join(name))?.key()?);
        let keys = ACCOUNTS.map(key).into_iter().collect::<Result<_, Failure>>()?;
        let mut honest = Issuers::new(genesis.network(), keys);
        let mut unfunded = Issuers::generate(genesis, ISSUERS)?;
        let mut injectors = open_injectors(&cluster, LOAD).await?;
        let first = [honest.register()?, unfunded.register()?].concat();
        send_load(&cluster, &mut injectors, first, LoadMode::Window(WINDOW)).await?;
        Ok(Self { cluster, injectors, honest, unfunded, bytes, output })
    }

    /// Sends `bodies`, waits until they are final, and samples the nodes before and after.
    async fn load(
        &mut self,
        bodies: Vec<SealedBody>,
        mode: LoadMode,
    ) -> Result<SampledLoad, Failure> {
        let before = self.cluster.read().await?;
        let mut memory = Vec::new();
        let result = tokio::select! {
            result = send_load(&self.cluster, &mut self.injectors, bodies, mode) => result?,
            failed = watch_memory(&self.cluster, &mut memory) => return Err(failed),
        };
        Ok(SampledLoad { result, before, after: self.cluster.read().await?, memory })
    }

    /// Load of funded accounts at `rate` for `seconds`.
    async fn honest(&mut self, rate: f64, seconds: u32) -> Result<SampledLoad, Failure> {
        self.output
            .note(&format!("funded accounts post {rate:.0} readings per second for {seconds} s"));
        let bodies = self.honest.sign(readings(rate, seconds), self.bytes)?;
        self.load(bodies, LoadMode::PerSecond(rate)).await
    }

    /// Load of accounts without a balance.
    async fn beside(&mut self, rate: f64, seconds: u32) -> Result<SampledLoad, Failure> {
        self.output.note(&format!("posting {rate:.0} readings per second for {seconds} s"));
        let bodies = self.unfunded.sign(readings(rate, seconds), self.bytes)?;
        self.load(bodies, LoadMode::PerSecond(rate)).await
    }

    /// Load of funded accounts during the flood.
    async fn flooded(
        &mut self,
        file: PathBuf,
        knee: f64,
        honest: f64,
        seconds: u32,
    ) -> Result<(SampledLoad, ReplayResult), Failure> {
        let rate = knee * FLOOD_KNEES;
        let count = readings(rate, seconds);
        self.output.note(&format!("signing {count} readings for the flood"));
        let mut spammers = Issuers::generate(&self.cluster.network().genesis, ISSUERS)?;
        let first = spammers.register()?;
        send_load(&self.cluster, &mut self.injectors, first, LoadMode::Window(WINDOW)).await?;
        let flood = Flood::sign(file, &mut spammers, count, self.bytes)?;
        let mut injectors = open_injectors(&self.cluster, FLOOD).await?;
        let time = Duration::from_secs(seconds.into());
        // Signed before the flood starts, so that the flood covers the whole honest load.
        let bodies = self.honest.sign(readings(honest, seconds), self.bytes)?;
        self.output.note(&format!("funded accounts post in a flood of {rate:.0} per second"));
        let replay = spawn_blocking(move || flood.replay(&mut injectors, rate, time));
        let loaded = self.load(bodies, LoadMode::PerSecond(honest)).await?;
        Ok((loaded, replay.await.map_err(Failure::failed)??))
    }

    /// Load during repeated attachments. Also returns the number of attachments.
    async fn reattached(&mut self, rate: f64, seconds: u32) -> Result<(SampledLoad, u64), Failure> {
        let speed = work_speed();
        self.output.note(&format!("one peer repeats {speed:.0} attachments per second"));
        let (mut injector, node) = self.injector(REATTACHER).await?;
        let sent = AtomicU64::new(0);
        let loaded = tokio::select! {
            loaded = self.beside(rate, seconds) => loaded?,
            ended = reattach(&node, &mut injector, speed, &sent) => {
                ended?;
                return Err(Failure::failed("the event stream of the node ended"));
            }
        };
        self.settle().await?;
        Ok((loaded, sent.into_inner()))
    }

    /// Load during the attack with forged signatures.
    async fn forged(
        &mut self,
        rate: f64,
        seconds: u32,
    ) -> Result<(SampledLoad, ForgeryResult), Failure> {
        let (mut injector, _) = self.injector(FORGER).await?;
        let signed = self.unfunded.sign(1, self.bytes)?;
        let sealed = signed.first().ok_or_else(|| Failure::failed("no body to forge"))?;
        let forging = async {
            // Starts the attack in the middle of the load.
            sleep(Duration::from_secs(seconds.into()) / 2).await;
            forge(&mut injector, sealed).await
        };
        let (loaded, forged) = tokio::join!(self.beside(rate, seconds), forging);
        Ok((loaded?, forged?))
    }

    /// Connects an injector to the first node. Also returns a client for that node.
    async fn injector(&self, kind: u8) -> Result<(Injector, NodeClient), Failure> {
        let first = self.cluster.nodes.first().ok_or_else(|| Failure::failed("no node"))?;
        let injector = Injector::open(&self.cluster.network().genesis, first, [kind, 0]).await?;
        Ok((injector, first.client.clone()))
    }

    /// Waits until the network is idle, so that each part has the same start. Returns how long that
    /// took; `None` after a timeout.
    async fn settle(&self) -> Result<Option<Duration>, Failure> {
        let began = Instant::now();
        let mut seen = Vec::new();
        let mut still = Duration::ZERO;
        while still < STILL {
            if began.elapsed() > SETTLE_TIME {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
            let mut now = Vec::new();
            let mut open = 0;
            for node in &self.cluster.nodes {
                let status = node.client.status().await?;
                now.push(status.position);
                open += status.finality.unordered;
            }
            still = if now == seen && open == 0 { still + POLL_INTERVAL } else { Duration::ZERO };
            seen = now;
        }
        Ok(Some(began.elapsed().saturating_sub(STILL)))
    }
}

/// Number of readings at `rate` in `seconds`.
fn readings(rate: f64, seconds: u32) -> usize {
    scheduled_within(Duration::from_secs(seconds.into()), rate)
}

/// Records the peak memory of each node. Returns only on an error.
async fn watch_memory(cluster: &Testnet, peaks: &mut Vec<u64>) -> Failure {
    loop {
        match cluster.memory_bytes() {
            Ok(now) => {
                peaks.resize(now.len(), 0);
                peaks.iter_mut().zip(now).for_each(|(peak, now)| *peak = now.max(*peak));
            }
            Err(failure) => return failure,
        }
        sleep(POLL_INTERVAL).await;
    }
}
