//! `weft init --join`: creates key and configuration of a further node of an existing network.
//!
//! The node follows the ledger and serves clients. `weft committee add` gives the node a vote.
//!
//! Invariant: no file is created before all input is validated and the genesis is confirmed.

use std::path::{Path, PathBuf};

use serde_json::json;
use weft_api::{Authorities, NodeClient};
use weft_core::{
    digest::NodeId,
    epoch::PROTOCOL_GENESIS,
    genesis::Genesis,
    keys::{Scheme, Sign as _},
};
use weft_keys::{Seed, genesis_file};
use weft_node::{Config, Setting, config::FixedPeer};
use weft_sdk::Settings;

use crate::{
    args::parse_setting,
    failure::Failure,
    files::public_key_file,
    network::{make_folder, store_config},
    output::Output,
};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Join a network")]
#[group(conflicts_with_all = ["nodes", "base_port", "work_bits", "label", "protocol", "host"])]
pub(super) struct JoinArgs {
    /// Create one node without a vote for an existing network, from its genesis file or from the
    /// API address of one of its nodes
    #[arg(long, value_name = "FILE|URL", requires = "peer")]
    pub(super) join: Option<String>,
    /// Nodes to connect to, separated by commas; a node prints its id and its UDP port at its start
    #[arg(long, value_name = "ID@HOST:PORT", value_delimiter = ',', requires = "join")]
    peer: Vec<FixedPeer>,
    /// Setting of the new node, such as api.listen=127.0.0.1:4821
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting, requires = "join")]
    set: Vec<Setting>,
    /// Accept the genesis from the URL without confirmation
    #[arg(long, requires = "join")]
    yes: bool,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE", requires = "join")]
    ca: Option<PathBuf>,
}

/// Settings of the files that this command creates.
const OWN_FILES: [&str; 2] = ["node.key_file", "node.genesis_file"];

pub(super) async fn run(
    args: &JoinArgs,
    source: &str,
    out: &Path,
    output: Output,
) -> Result<(), Failure> {
    let is_set = |key: &str| args.set.iter().any(|setting| setting.key == key);
    if let Some(key) = OWN_FILES.into_iter().find(|key| is_set(key)) {
        return Err(Failure::usage(format!("cannot set {key}: the file is created in --out"))
            .next("move the file afterwards, and change node.toml"));
    }
    let mut config = Config::load(None, [], &args.set)?;
    let genesis = load_genesis(args, source, output).await?;
    let seed = Seed::generate(genesis.params.schemes.first().copied().unwrap_or(Scheme::MlDsa44))?;
    let key = seed.key()?.public_key().clone();
    let id = NodeId::from(key.id());

    let dir = make_folder(out)?;
    if !is_set("node.data_dir") {
        config.node.data_dir.clone_from(&dir);
    }
    config.node.key_file = dir.join("node.key");
    config.node.genesis_file = dir.join("genesis.toml");
    config.p2p.peers.extend(args.peer.iter().cloned());
    seed.store(&config.node.key_file)?;
    let public = dir.join("node.pub");
    public_key_file::store(&key, &public)?;
    genesis_file::store(&genesis, PROTOCOL_GENESIS, &config.node.genesis_file)?;
    let file = dir.join("node.toml");
    store_config(&file, &format!("Node of network {:?}", genesis.label), &config)?;

    let api = format!("http://{}", config.api.listen);
    let p2p = config.p2p.listen;
    let node = json!({
        "config": file, "id": id.to_string(), "api": api, "p2p": p2p, "public_key_file": public,
    });
    let value = json!({ "dir": dir, "genesis": genesis.id().to_string(), "nodes": [node] });
    output.show(&value, || {
        format!(
            "{}\ncreated    node.key, node.pub, node.toml and genesis.toml in {}\nnode       {id}\n\
             role       follows the network and serves clients at {api}; has no vote\n\
             next:      weft node --config {}\n\
             to vote:   weft committee add {} --key GOVERNOR_KEY",
            describe(&genesis),
            out.display(),
            out.join("node.toml").display(),
            out.join("node.pub").display(),
        )
    })
}

async fn load_genesis(args: &JoinArgs, source: &str, output: Output) -> Result<Genesis, Failure> {
    let next = "name the genesis.toml of the network, or a running node as http://HOST:PORT";
    if !source.contains("://") {
        return genesis_file::load(Path::new(source))
            .map_err(|error| Failure::from(error).next(next));
    }
    let ca = args.ca.clone().or(Settings::default().complete()?.ca_file);
    let trusted = ca.as_deref().map(Authorities::load).transpose().map_err(Failure::usage)?;
    let fetched =
        NodeClient::with_authorities(source, trusted.unwrap_or_default())?.genesis().await;
    let genesis = fetched.map_err(|error| {
        let next = error.next_step().filter(|_| source.starts_with("https")).unwrap_or(next);
        let next = next.to_owned();
        Failure::from(error).next(next)
    })?;
    if !args.yes {
        confirm(&genesis, output)?;
    }
    Ok(genesis)
}

/// Asks the user, because the node at the URL could name another network.
fn confirm(genesis: &Genesis, output: Output) -> Result<(), Failure> {
    let question = format!(
        "{}\nCompare the genesis with `weft status --json` on a node that you trust.\n\
         Join this network?",
        describe(genesis)
    );
    if output.confirm(&question) {
        return Ok(());
    }
    Err(Failure::usage("the genesis was not confirmed; nothing was created")
        .next("answer y, add --yes, or name a genesis file"))
}

fn describe(genesis: &Genesis) -> String {
    let number = genesis.network();
    let label = &genesis.label;
    let count = genesis.committee.len();
    format!("network    {number} ({label:?}), {count} validators\ngenesis    {}", genesis.id())
}
