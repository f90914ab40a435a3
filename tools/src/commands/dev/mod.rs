//! `weft dev`: runs a local network with a gateway and a demo sensor.
//!
//! All nodes are real, each with its own key, store and QUIC endpoint, in one process. The sensor
//! is an ordinary client and posts to node 0 over HTTP. The output comes from the API of the *last*
//! node.
//!
//! Invariant: a run continues the network of the run before; only files that this command created
//! are removed.

mod banner;
mod demo;
mod disk_limit;
mod folder;
mod gateway;
mod reach;
mod show;
mod start;

use std::{path::PathBuf, pin::pin, time::Duration};

use clap::value_parser;
use futures_util::{
    StreamExt as _,
    future::{join_all, select_all},
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, interval, sleep_until, timeout},
};
use weft_api::{EventFilter, EventKinds, NodeClient, NodeEvent};
use weft_core::{epoch::PROTOCOL_NEWEST, keys::Scheme};
use weft_keys::genesis_file;
use weft_node::{
    Config, Node, Setting, StopCause,
    config::{ByteSize, LogConfig},
};
use weft_text::files::is_taken;

use self::{
    banner::{Banner, accounts, offered},
    demo::{DemoEvent, Sensor},
    folder::Folder,
    gateway::DemoGateway,
    reach::{Reach, api_url},
    show::{Arrivals, FINAL_TIME, is_sealed},
};
use crate::{
    args::parse_setting,
    failure::Failure,
    network::{Network, Plan, key_file},
    output::Output,
    ports::{self, BASE_MAX, NODES_MAX},
    service::logs,
    signals::shutdown_signal,
    target::API_PORT,
};

/// Number of nodes of a new network.
const NODES: u16 = 4;

/// How long to wait for readings in flight at the end.
const DRAIN_TIME: Duration = Duration::from_secs(5);

/// Lower limits in bytes, because all nodes share the memory of this machine.
const SHARED_MEMORY: [(&str, u64); 2] =
    [("store.cache_bytes", 16 << 20), ("machine.live_bytes", 128 << 20)];

/// Settings that follow from the folder and the ports.
const OWN_SETTINGS: [&str; 6] = [
    "api.listen",
    "p2p.listen",
    "p2p.peers",
    "node.data_dir",
    "node.key_file",
    "node.genesis_file",
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes; all of them are validators [default: as in the folder, or 4]
    #[arg(
        long,
        value_name = "COUNT",
        value_parser = value_parser!(u16).range(1..=i64::from(NODES_MAX)),
    )]
    nodes: Option<u16>,
    /// Folder for keys and stores; continues the network of an earlier run
    #[arg(long, value_name = "DIR", default_value = "weft-dev")]
    dir: PathBuf,
    /// Stop after this many seconds [default: run until Ctrl-C]
    #[arg(long = "for", value_name = "SECONDS")]
    seconds: Option<u64>,
    /// Start a new network: first remove everything that earlier runs created in the folder
    #[arg(long)]
    reset: bool,
    /// API port of node 0; other nodes use the next ports, and peers connect to ports 100 above
    #[arg(
        long,
        value_name = "PORT",
        default_value_t = API_PORT,
        value_parser = value_parser!(u16).range(1..=i64::from(BASE_MAX)),
    )]
    api_port: u16,
    /// Let sensors and browsers of the local network reach the gateway and node 0, without
    /// encryption
    #[arg(long)]
    lan: bool,
    /// Log filter of the nodes: a level such as debug, or TARGET=LEVEL, separated by commas
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// Print no line per reading, so that addresses and example commands stay visible
    #[arg(long)]
    quiet: bool,
    /// Protocol version of a new network, or a later one to which an existing network upgrades
    /// [default: as in the folder, or the newest]
    #[arg(
        long,
        value_name = "VERSION",
        value_parser = value_parser!(u16).range(1..=i64::from(PROTOCOL_NEWEST)),
    )]
    protocol: Option<u16>,
    /// Setting of all nodes for this run, such as api.readers=tokens. The folder keeps
    /// node.disk_max, which is 500MB at first
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
}

impl Args {
    const fn reach(&self) -> Reach {
        if self.lan { Reach::Lan } else { Reach::Machine }
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let started = Instant::now();
    let quiet = LogConfig { filter: "warn".into(), ..LogConfig::default() };
    logs::start(args.log.as_deref(), &quiet)?;
    let mut asked = pin!(shutdown_signal());
    check_settings(&args)?;
    let is_new = args.reset || !is_taken(&args.dir.join("genesis.toml"));
    let count = if is_new { args.nodes.unwrap_or(NODES) } else { node_count(&args, output)? };
    let _folder = Folder::open(&args.dir, count, args.reset)?;
    let network = open_network(&args, count, output)?;
    let configs = configure(&network, &args, is_new)?;
    let disk_max = configs.first().and_then(|config| config.node.disk_max);
    let nodes = tokio::select! {
        asked = &mut asked => return asked,
        nodes = start::run(configs, output) => nodes?,
    };
    let shown = run_sensor(&args, &network, &nodes, disk_max, started, asked, output).await;
    join_all(nodes.into_iter().map(Node::shutdown)).await;
    shown
}

/// The number of nodes of an existing network. All validators of its genesis run.
fn node_count(args: &Args, output: Output) -> Result<u16, Failure> {
    let genesis = genesis_file::load(&args.dir.join("genesis.toml"));
    let genesis =
        genesis.map_err(|error| Failure::from(error).next("restore the file, or add --reset"))?;
    let validators = u16::try_from(genesis.committee.len()).unwrap_or(NODES_MAX);
    let key = |index: u16| key_file(&args.dir, index.into());
    let made = (0..NODES_MAX).find(|index| !is_taken(&key(*index))).unwrap_or(NODES_MAX);
    if args.nodes.is_some_and(|nodes| nodes < validators) {
        output.note(&format!(
            "running all {validators} validators of this folder; --reset starts a smaller network"
        ));
    }
    Ok(args.nodes.unwrap_or(made).max(validators))
}

fn open_network(args: &Args, count: u16, output: Output) -> Result<Network, Failure> {
    let ports = ports::free_run(args.api_port, count).ok_or_else(|| {
        let cause = format!("no free ports for {count} nodes above port {}", args.api_port);
        Failure::failed(cause).next("select other ports with --api-port PORT")
    })?;
    if let Some(first) = ports.first().filter(|first| first.api != args.api_port) {
        let wanted = args.api_port;
        let api = first.api;
        output.note(&format!("ports from {wanted} are taken; using ports from {api}"));
    }
    let protocol = args.protocol.unwrap_or(PROTOCOL_NEWEST);
    let plan = Plan { label: "dev", work_bits: 12 };
    Network::open_or_make_with(&args.dir, &plan, &Scheme::ALL, protocol, &ports)
}

/// Validates `--set` before the folder changes.
fn check_settings(args: &Args) -> Result<(), Failure> {
    Config::load(None, [], &args.set)?;
    match args.set.iter().find(|setting| OWN_SETTINGS.contains(&setting.key.as_str())) {
        None => Ok(()),
        Some(Setting { key, .. }) => {
            Err(Failure::usage(format!("cannot set {key}: `weft dev` selects it for each node"))
                .next("use --lan, --api-port or --dir, or create a network with `weft init`"))
        }
    }
}

/// Writes the configurations, for commands that take `--config`, and returns them.
fn configure(network: &Network, args: &Args, is_new: bool) -> Result<Vec<Config>, Failure> {
    let mut shared =
        Vec::from(SHARED_MEMORY.map(|(key, bytes)| Setting::new(key, bytes.to_string())));
    // An existing network can run a later protocol than --protocol names.
    if is_new && let Some(max) = args.protocol {
        shared.push(Setting::new("machine.protocol_max", max.to_string()));
    }
    let limit = if is_new { disk_limit::create } else { disk_limit::update };
    let limit = limit(network.dir(), &args.set)?;
    shared.extend(limit.map(|size| Setting::new(disk_limit::SETTING, size.to_string())));
    let set = [&shared[..], &args.set].concat();
    // A small store is always near its limit, and the gateway and a new key have no funds.
    let exempts_all = limit.is_some() && !set.iter().any(|it| it.key == "node.exempt_all");
    let mut configs = Vec::new();
    for (index, member) in network.members.iter().enumerate() {
        let mut config = network.write_config(index, &set)?;
        // Not in the file, from which a later `weft node` could start.
        config.node.exempt_all |= exempts_all;
        if index == 0 {
            config.api.listen = args.reach().listen(member.ports.api);
        }
        configs.push(config);
    }
    Ok(configs)
}

/// Prints readings as they arrive at the last node, until the command ends.
async fn run_sensor(
    args: &Args,
    network: &Network,
    nodes: &[Node],
    disk_max: Option<ByteSize>,
    started: Instant,
    mut asked: std::pin::Pin<&mut impl Future<Output = Result<(), Failure>>>,
    output: Output,
) -> Result<(), Failure> {
    let client = |node: Option<&Node>| {
        let node = node.ok_or_else(|| Failure::failed("no node is running"))?;
        let client = NodeClient::new(&api_url(node))?;
        Ok::<_, Failure>(client.with_token(node.reader_token()))
    };
    let first = client(nodes.first())?;
    let last = client(nodes.last())?;
    start::upgrade(args.protocol, network, &first, output).await?;
    // Subscribes before the sensor starts, so no reading is missed.
    let kinds = EventKinds { certified: false, ..EventKinds::ALL };
    let after = Some(last.status().await?.position);
    let mut events = pin!(last.events(EventFilter { after, kinds, ..EventFilter::default() }));
    let accounts = accounts(network, &last).await?;
    let home = nodes.first().ok_or_else(|| Failure::failed("no node is running"))?;
    let gateway = DemoGateway::open(network, home, &first, args.reach(), output).await?;
    let sensor = Sensor::open(network.dir(), home).await?;
    let mut arrivals = Arrivals::new(sensor.address(), args.quiet, output);
    let took = started.elapsed();
    let hosts = args.reach().hosts();
    Banner { network, nodes, sensor: &sensor, gateway: &gateway, took, accounts, hosts, disk_max }
        .show(args.quiet, output)?;
    let seller = demo::DemoSeller::new(network, home, &sensor)?;
    demo::open_faucet(network, nodes, &first);
    let mut beat = interval(FINAL_TIME / 6);

    let (stop, stopping) = watch::channel(false);
    let (report, mut reports) = mpsc::channel(64);
    let seller = tokio::spawn(seller.run(stopping.clone(), report.clone()));
    tokio::spawn(sensor.run(stopping, report));
    let mut gone = select_all(nodes.iter().map(|node| Box::pin(node.stopped())));
    let end = args.seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let mut upkeep = Box::pin(gateway.maintain());
    let mut until = None;
    let mut is_silent = false;
    while until.is_none() || !(is_silent && arrivals.is_complete()) {
        tokio::select! {
            asked = &mut asked, if until.is_none() => {
                asked?;
                until = Some(stop_sensor(&stop));
            }
            () = wait_for(end), if until.is_none() => until = Some(stop_sensor(&stop)),
            () = wait_for(until), if until.is_some() => break,
            report = reports.recv(), if !is_silent => match report {
                Some(DemoEvent::Posted) => arrivals.sent(),
                Some(DemoEvent::Failed(cause)) => output.note(&format!("sensor: {cause}")),
                Some(DemoEvent::Offered(offer)) => offered(offer, network, &first, output)?,
                None => is_silent = true,
            },
            Some(followed) = events.next() => match followed? {
                // Only buyers can read the chunks of a paid stream.
                NodeEvent::Reading(reading) if is_sealed(&reading) => {}
                NodeEvent::Reading(reading) => arrivals.arrived(reading),
                NodeEvent::Committed(committed) => arrivals.committed(&committed)?,
                NodeEvent::Certified(_) => {}
                NodeEvent::Cut { reason, .. } => output.note(&format!("connection lost: {reason}")),
            },
            never = &mut upkeep => match never {},
            _ = beat.tick() => arrivals.overdue()?,
            (cause, index, _) = &mut gone => return Err(node_gone(index, &cause)),
        }
    }
    drop(upkeep);
    gateway.shutdown().await;
    // The seller claims its payments, which needs running nodes.
    let _ = timeout(DRAIN_TIME, seller).await;
    arrivals.summary()
}

/// Stops the sensor. Returns the time until which its readings may still arrive.
fn stop_sensor(stop: &watch::Sender<bool>) -> Instant {
    stop.send_replace(true);
    Instant::now() + DRAIN_TIME
}

async fn wait_for(end: Option<Instant>) {
    match end {
        Some(end) => sleep_until(end).await,
        None => std::future::pending().await,
    }
}

fn node_gone(index: usize, cause: &StopCause) -> Failure {
    Failure::failed(format!("node {index} stopped: {cause}"))
}
