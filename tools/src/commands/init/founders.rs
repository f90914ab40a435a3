//! `weft init --validator`: a network of operators, each with a key from its own machine.
//!
//! Invariants: the folder contains no secret. No file is created before all input is validated.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_core::{
    address::{Address, NetworkKind},
    digest::NodeId,
    genesis::Genesis,
    keys::PublicKey,
    units::Amount,
};
use weft_node::{Config, config::FixedPeer};
use weft_text::{labels, parse::parse_amount};

use super::host::Host;
use crate::{
    failure::Failure,
    files::public_key_file,
    network::{Plan, config_in, make_folder, store_config, store_genesis},
    output::Output,
    service::chain_start,
    target::API_PORT,
};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "A network of several operators")]
#[group(conflicts_with_all = ["nodes", "base_port"], requires_all = ["validator", "host", "fund"])]
pub(super) struct FounderArgs {
    /// Public key of each validator, from `weft key new node.key --public FILE`
    #[arg(long, value_name = "FILE", num_args = 1.., value_delimiter = ',')]
    validator: Vec<PathBuf>,
    /// Name or IP address of each validator, in the same order; the default UDP port is 4810
    #[arg(long, value_name = "HOST[:PORT]", num_args = 1.., value_delimiter = ',')]
    host: Vec<Host>,
    /// First balance of an address or a label, in base units. No money is created later
    #[arg(long, value_name = "ADDRESS=AMOUNT", num_args = 1.., value_parser = parse_fund)]
    fund: Vec<(String, u64)>,
    /// Use addresses that begin with weft1, for real value, in place of tweft1
    #[arg(long)]
    production: bool,
}

/// A validator of the genesis.
struct Founder<'a> {
    file: &'a Path,
    key: PublicKey,
    host: &'a Host,
}

fn parse_fund(text: &str) -> Result<(String, u64), String> {
    let (address, amount) = text.split_once('=').ok_or("expected ADDRESS=AMOUNT")?;
    let amount = parse_amount(amount.trim())?;
    // A genesis file holds the integers of TOML.
    i64::try_from(amount).or(Err("expected an amount below 2^63"))?;
    Ok((address.trim().to_owned(), amount))
}

impl FounderArgs {
    pub(super) const fn is_selected(&self) -> bool {
        !self.validator.is_empty()
    }

    pub(super) fn create(
        &self,
        out: &Path,
        plan: &Plan<'_>,
        protocol: u16,
        output: Output,
    ) -> Result<(), Failure> {
        let kind = if self.production { NetworkKind::Public } else { NetworkKind::Test };
        let founders = self.founders()?;
        let keys = founders.iter().map(|one| one.key.clone()).collect();
        let genesis = Genesis { kind, ..plan.genesis(keys, self.accounts(kind)?)? };
        let dir = make_folder(out)?;
        store_genesis(&dir, &genesis, protocol)?;
        let mut nodes = Vec::new();
        for (index, founder) in founders.iter().enumerate() {
            let config = founder.config(config_in(&dir, index), &founders);
            let file = dir.join(format!("node{index}.toml"));
            let public = config.node.data_dir.join("node.pub");
            store_config(
                &file,
                &format!("Node at {} of network {:?}", founder.host, genesis.label),
                &config,
            )?;
            public_key_file::store(&founder.key, &public)?;
            chain_start::note_marker(&config.node.data_dir)?;
            nodes.push(json!({
                "config": file, "id": founder.key.id().to_string(), "public_key_file": public,
                "api": format!("http://{}", config.api.listen), "p2p": founder.host.to_string(),
            }));
        }
        let value = json!({ "dir": dir, "genesis": genesis.id().to_string(), "nodes": nodes });
        output.show(&value, || text(&genesis, protocol, &founders, out))
    }

    fn founders(&self) -> Result<Vec<Founder<'_>>, Failure> {
        let next = "give each validator one own key, and one own host or port";
        let files = self.validator.len();
        let hosts = self.host.len();
        if files != hosts {
            return Err(Failure::usage(format!("{files} validators have {hosts} hosts")).next(next));
        }
        let mut founders: Vec<Founder<'_>> = Vec::new();
        for (file, host) in self.validator.iter().zip(&self.host) {
            let key = public_key_file::load(file)?;
            if let Some(other) = founders.iter().find(|one| one.key == key || one.host == host) {
                let shared = if other.key == key { "key" } else { "host" };
                let cause = format!(
                    "{} and {} have the same {shared}",
                    other.file.display(),
                    file.display()
                );
                return Err(Failure::usage(cause).next(next));
            }
            founders.push(Founder { file, key, host });
        }
        Ok(founders)
    }

    fn accounts(&self, kind: NetworkKind) -> Result<Vec<(Address, Amount)>, Failure> {
        let mut accounts = BTreeMap::new();
        for (text, amount) in &self.fund {
            let address = Address::parse(&labels::resolve(text)?, kind).map_err(|error| {
                Failure::usage(format!("--fund {text}: {error}"))
                    .next("weft1 belongs to --production; `weft address --public` prints that form")
            })?;
            if accounts.insert(address, Amount(*amount)).is_some() {
                return Err(Failure::usage(format!("--fund names {text} twice"))
                    .next("list each address once, with its total"));
            }
        }
        Ok(Vec::from_iter(accounts))
    }
}

impl Founder<'_> {
    /// Adds the addresses of this node and of its peers.
    fn config(&self, mut config: Config, all: &[Self]) -> Config {
        let peer = |one: &Self| FixedPeer {
            id: NodeId::from(one.key.id()),
            host: one.host.name.to_string(),
            port: one.host.port,
        };
        config.p2p.peers = all.iter().filter(|one| one.key != self.key).map(peer).collect();
        config.p2p.listen = self.host.listen(all.iter().any(|one| one.host.is_ipv6()));
        // Commands find the first node of a machine without --node.
        let before = all.iter().take_while(|one| one.key != self.key);
        let before: u16 = before.map(|one| u16::from(one.host.name == self.host.name)).sum();
        config.api.listen.set_port(API_PORT + before);
        config
    }
}

fn text(genesis: &Genesis, protocol: u16, founders: &[Founder<'_>], out: &Path) -> String {
    let number = genesis.network();
    let label = &genesis.label;
    let id = genesis.id();
    let dir = out.display();
    let faulty = genesis.committee.faulty();
    let count = founders.len();
    let mut text = format!(
        "network    {number} ({label:?}), protocol {protocol}, in {dir}\n\
         genesis    {id}\n\
         tolerates  {faulty} of {count} validators stopped, faulty or without a disk\n\
         secrets    none in {dir}; these keys stay with their owners:\n"
    );
    for Founder { file, host, .. } in founders {
        text += &format!("           the key of {}, which votes at {host}\n", file.display());
    }
    for (address, amount) in &genesis.accounts {
        text += &format!(
            "           the key of {}, which holds {amount}\n",
            address.text(genesis.kind)
        );
    }
    text += "back up    each of these keys and genesis.toml, once, offline; other nodes can \
             restore the data\n\n";
    text += &format!("Give each operator a copy of {dir}, and let UDP reach each node:\n");
    for (index, Founder { host, .. }) in founders.iter().enumerate() {
        let config = out.join(format!("node{index}.toml"));
        text +=
            &format!("  weft node --config {} --key node.key    # at {host}\n", config.display());
    }
    text
}
