//! `weft node`: runs a node until it gets a shutdown signal or fails.
//!
//! Invariant: the only line on standard output is printed when the node accepts connections, and
//! contains its addresses. All acknowledged transactions are on disk when the command returns.

use std::{path::PathBuf, pin::pin};

use serde_json::json;
use weft_core::keys::Sign as _;
use weft_node::{Config, Node, Setting, StopCause};
use weft_sdk::key_source;

use crate::{
    args::{environment, parse_setting},
    failure::Failure,
    files::public_key_file,
    output::Output,
    program,
    service::{
        chain_start, logs,
        node::{self, gone},
        readiness,
    },
    signals::shutdown_signal,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Configuration file, created by `weft init`
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Key file or URI of the node [default: from the configuration]
    #[arg(long, value_name = "FILE")]
    key: Option<String>,
    /// Listen address of the HTTP API
    #[arg(long, value_name = "ADDRESS:PORT")]
    api: Option<String>,
    /// Listen address for peers (UDP)
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<String>,
    /// Directory of the store
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Delete final transactions, readings included, after this time: 90s, 2m, 12h, 30d or
    /// unlimited [default: from the configuration]
    #[arg(long, value_name = "TIME", conflicts_with = "archive")]
    retention: Option<String>,
    /// Delete the oldest readings when the store exceeds this size: 500MB, 20GB or 1.5TiB [default:
    /// from the configuration]
    #[arg(long, value_name = "SIZE")]
    disk_max: Option<String>,
    /// Delete nothing: keep the whole history, refuse new readings at the disk limit, and sync by
    /// replaying all commits instead of loading a snapshot
    #[arg(long)]
    archive: bool,
    /// Let the only validator start a chain on an empty store. For the first start of a network
    /// only: after the loss of a disk, this creates a second chain
    #[arg(long)]
    new_chain: bool,
    /// Peers to connect to, each ID@HOST:PORT; replaces the peers of the configuration
    #[arg(long, value_name = "PEERS", value_delimiter = ',')]
    peers: Vec<String>,
    /// Override any setting; `weft config print` lists all
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
    /// Log filter: a level such as debug, or TARGET=LEVEL, separated by commas [default: from the
    /// configuration]
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let config = Config::load(Some(&args.config), environment(), &args.settings())?;
    logs::start(args.log.as_deref(), &config.log)?;
    if args.key.is_some() {
        check_key(&config)?;
    }
    name_checks()?;
    chain_start::mark(&config, args.new_chain)?;
    // Listens for signals before the node starts: a script may stop the node as soon as it is
    // ready.
    let mut ended = pin!(shutdown_signal());
    let node = tokio::select! {
        ended = &mut ended => return ended,
        node = node::open(config) => node?,
    };
    let mut stopped = pin!(node.stopped());
    program::warn_if_unoptimised(output);
    readiness::report(output);
    let printed = ready(&node, output);
    let asked = match printed {
        Err(_) => Ok(()),
        Ok(()) => tokio::select! {
            ended = &mut ended => ended,
            cause = &mut stopped => Err(gone(&cause)),
        },
    };
    let end = node.shutdown().await;
    printed.and(asked)?;
    match end {
        StopCause::Shutdown => Ok(()),
        cause => Err(gone(&cause)),
    }
}

impl Args {
    fn settings(&self) -> Vec<Setting> {
        let peers = (!self.peers.is_empty()).then(|| self.peers.join(","));
        let archive = self.archive.then(|| "true".to_owned());
        let flags = [
            ("node.key_file", &self.key),
            ("api.listen", &self.api),
            ("p2p.listen", &self.listen),
            ("node.data_dir", &self.data_dir),
            ("p2p.peers", &peers),
            ("node.retention", &self.retention),
            ("node.disk_max", &self.disk_max),
            ("node.archive", &archive),
        ];
        let flags = flags
            .into_iter()
            .filter_map(|(key, value)| value.as_deref().map(|value| Setting::new(key, value)));
        flags.chain(self.set.iter().cloned()).collect()
    }
}

/// Refuses the key of another node than the one for which `weft init` has made the settings.
fn check_key(config: &Config) -> Result<(), Failure> {
    let public = config.node.data_dir.join("node.pub");
    let key = &config.node.key_file;
    if !public.exists() || public_key_file::load(&public)? == *key_source::open(key)?.public_key() {
        return Ok(());
    }
    Err(Failure::usage(format!("{} is not the key of {}", key.display(), public.display()))
        .next("select the settings and the key of the same node"))
}

/// Names the threads that verify transactions, so that tools show their CPU time.
fn name_checks() -> Result<(), Failure> {
    let named = rayon::ThreadPoolBuilder::new().thread_name(|at| format!("weft-check-{at}"));
    named.build_global().map_err(|error| Failure::failed(format!("cannot start threads: {error}")))
}

fn ready(node: &Node, output: Output) -> Result<(), Failure> {
    let id = node.id();
    let api = node.api_addr();
    let p2p = node.p2p_addr();
    let api = format!("http://{api}");
    let value = json!({ "event": "ready", "node": id.to_string(), "api": api,
        "p2p": p2p.to_string(), "peer": format!("{id}@{p2p}") });
    output.show(&value, || format!("ready: API {api}, peers {p2p}, node {id}"))
}
