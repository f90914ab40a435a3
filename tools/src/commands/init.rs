//! `weft init`: creates keys, genesis and node configurations of a new network in a folder.

mod founders;
mod host;
mod join;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use clap::value_parser;
use serde_json::json;
use weft_core::{epoch::PROTOCOL_NEWEST, params::Params};

use crate::{
    failure::Failure,
    network::{Network, Plan},
    output::Output,
    ports::{BASE_MAX, NODES_MAX, Ports},
    service::chain_start,
    target::API_PORT,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes; all of them are validators
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 4,
        value_parser = value_parser!(u16).range(1..=i64::from(NODES_MAX)),
    )]
    nodes: u16,
    /// Folder for the files; must be new or empty
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// API port of node 0; other nodes use the next ports, and peers connect to ports 100 above
    #[arg(
        long,
        value_name = "PORT",
        default_value_t = API_PORT,
        value_parser = value_parser!(u16).range(1..=i64::from(BASE_MAX)),
    )]
    base_port: u16,
    /// Proof of work for a small transaction, in trailing zero bits, at most 16; each bit doubles
    /// the work
    #[arg(long, value_name = "BITS", default_value_t = 12)]
    work_bits: u8,
    /// Name of the network, for people
    #[arg(long, default_value = "dev")]
    label: String,
    /// Protocol version that the validators switch on at their first start
    #[arg(
        long,
        value_name = "VERSION",
        default_value_t = PROTOCOL_NEWEST,
        value_parser = value_parser!(u16).range(1..=i64::from(PROTOCOL_NEWEST)),
    )]
    protocol: u16,
    #[command(flatten)]
    founders: founders::FounderArgs,
    #[command(flatten)]
    joining: join::JoinArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    must_be_empty(&args.out)?;
    if let Some(source) = &args.joining.join {
        return join::run(&args.joining, source, &args.out, output).await;
    }
    let ports: Vec<_> = (0..args.nodes).map(|index| Ports::of(args.base_port, index)).collect();
    let plan = Plan { label: &args.label, work_bits: args.work_bits };
    plan.check()?;
    if args.founders.is_selected() {
        return args.founders.create(&args.out, &plan, args.protocol, output);
    }
    let schemes = Params::dev().schemes;
    let network = Network::open_or_make_with(&args.out, &plan, &schemes, args.protocol, &ports)?;
    for index in 0..network.members.len() {
        network.write_config(index, &[])?;
        let data_dir = network.config(index).node.data_dir;
        chain_start::note_marker(&data_dir)?;
    }
    let nodes: Vec<_> = network
        .members
        .iter()
        .enumerate()
        .map(|(index, member)| {
            json!({
                "config": network.config_file(index), "id": member.id.to_string(),
                "api": format!("http://{}", member.ports.api_address()),
                "p2p": member.ports.p2p_address().to_string(),
                "public_key_file": network.key_file(index).with_extension("pub"),
            })
        })
        .collect();
    let id = network.genesis.id();
    let value = json!({ "dir": network.dir(), "genesis": id.to_string(), "nodes": nodes });
    output.show(&value, || text(&network, &args.label))
}

fn text(network: &Network, label: &str) -> String {
    let count = network.members.len();
    let dir = network.dir().display();
    let number = network.genesis.network();
    let mut text = format!("network {number} ({label:?}), {count} nodes, in {dir}\n\n");
    let faulty = network.genesis.committee.faulty();
    text.push_str(&format!(
        "tolerates  {faulty} of {count} validators stopped, faulty or without a disk \
         (4 tolerate 1, 7 tolerate 2)\n\
         back up    node.key of each node, once, offline; other nodes can restore the data\n\
         secrets    these keys; and faucet.key, demo0.key to demo2.key and sensor.key, which \
         hold all money\n\n"
    ));
    text.push_str("Start each node in its own terminal:\n");
    for index in 0..count {
        let config = network.config_file(index);
        text.push_str(&format!("  weft node --config {}\n", config.display()));
    }
    if let (Some(first), Some(last)) = (network.members.first(), network.members.last()) {
        let first = first.ports.api_address();
        let last = last.ports.api_address();
        text.push_str(&format!(
            "\nThen follow a stream on one node and post to it on another:\n\
             \x20 weft tail hall/temp --node http://{last}\n\
             \x20 weft post hall/temp --data 21.4 --node http://{first}\n"
        ));
    }
    text
}

fn must_be_empty(dir: &Path) -> Result<(), Failure> {
    let name = dir.display();
    match fs::read_dir(dir).map(|mut entries| entries.next().is_none()) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failure::usage(format!("{name} is not empty; nothing was changed"))
            .next("select a new folder: a lost genesis or key cannot be restored")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Failure::usage(format!("{name}: {error}")).next("select a new folder")),
    }
}
