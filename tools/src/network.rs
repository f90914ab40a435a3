//! Local networks: the folder that `weft init` creates and `weft dev` runs.
//!
//! ```text
//! DIR/genesis.toml                   committee, parameters and initial balances
//! DIR/node0.toml                     configuration: `weft node --config DIR/node0.toml`
//! DIR/node0/                         keys (node.key, node.pub) and store of node 0
//! DIR/faucet.key, DIR/demo0.key ..   keys of accounts that the genesis funds
//! ```
//! The nodes that exist when the genesis is created are its validators.
//!
//! Invariant: no existing file is overwritten: no key, no genesis, no file of the user. A node can
//! be started from any working directory, and the folder can be moved.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use weft_core::{
    address::{Address, NetworkKind},
    committee::Committee,
    digest::NodeId,
    epoch::PROTOCOL_GENESIS,
    genesis::{Genesis, LABEL_BYTES_MAX},
    keys::{PublicKey, Scheme, Sign as _},
    params::Params,
    time::Time,
    units::Amount,
};
use weft_keys::{Seed, genesis_file};
use weft_node::{
    ChainMarker, Config,
    config::{FixedPeer, Setting},
};
use weft_text::files::is_taken;

use crate::{
    failure::Failure,
    files::{platform::canonical_path, public_key_file},
    ports::Ports,
};

/// A network with its genesis and keys in a folder.
pub struct Network {
    /// Absolute path of the folder.
    dir: PathBuf,
    /// Genesis of the network.
    pub genesis: Genesis,
    /// Nodes of the network, by index.
    pub members: Vec<Member>,
}

/// A node of the network.
#[derive(Clone, Debug)]
pub struct Member {
    /// Id of the node.
    pub id: NodeId,
    /// Ports of the node on loopback.
    pub ports: Ports,
}

impl Network {
    /// Opens the network in `dir` and creates what is missing: a key for each node, keys of funded
    /// accounts, and the genesis that `plan` describes. The nodes listen at `ports`.
    pub fn open_or_make(dir: &Path, plan: &Plan<'_>, ports: &[Ports]) -> Result<Self, Failure> {
        Self::open_or_make_with(dir, plan, &Params::dev().schemes, PROTOCOL_GENESIS, ports)
    }

    /// Like [`Self::open_or_make`], with the signature schemes and the start protocol of a new
    /// network.
    pub fn open_or_make_with(
        dir: &Path,
        plan: &Plan<'_>,
        schemes: &[Scheme],
        protocol: u16,
        ports: &[Ports],
    ) -> Result<Self, Failure> {
        let dir = make_folder(dir)?;
        let file = dir.join("genesis.toml");
        let mut keys = Vec::new();
        for index in 0..ports.len() {
            let secret = key_file(&dir, index);
            let key = open_or_make_key(&secret)?;
            let public = secret.with_extension("pub");
            if !is_taken(&public) {
                public_key_file::store(&key, &public)?;
            }
            keys.push(key);
        }
        let ids: Vec<NodeId> = keys.iter().map(|key| key.id().into()).collect();
        let genesis = if is_taken(&file) {
            genesis_file::load(&file)?
        } else {
            let mut genesis = plan.genesis(keys, funded(&dir)?)?;
            genesis.params.schemes = schemes.to_vec();
            store_genesis(&dir, &genesis, protocol)?;
            genesis
        };
        let member = |(id, ports): (NodeId, &Ports)| Member { id, ports: *ports };
        let members = ids.into_iter().zip(ports).map(member).collect();
        Ok(Self { dir, genesis, members })
    }

    /// The folder of the network.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn key_file(&self, index: usize) -> PathBuf {
        key_file(&self.dir, index)
    }

    /// The configuration file of node `index`.
    pub fn config_file(&self, index: usize) -> PathBuf {
        self.dir.join(format!("node{index}.toml"))
    }

    /// The configuration of node `index`: all other nodes are fixed peers on loopback.
    pub(crate) fn config(&self, index: usize) -> Config {
        let mut config = config_in(&self.dir, index);
        let others = self.members.iter().enumerate().filter(|(other, _)| *other != index);
        config.p2p.peers = others
            .map(|(_, member)| {
                let address = member.ports.p2p_address();
                FixedPeer { id: member.id, host: address.ip().to_string(), port: address.port() }
            })
            .collect();
        if let Some(member) = self.members.get(index) {
            config.p2p.listen = member.ports.p2p_address();
            config.api.listen = member.ports.api_address();
        }
        config
    }

    /// Writes the configuration file of node `index` with the further settings `set`, and returns
    /// all settings.
    pub fn write_config(&self, index: usize, set: &[Setting]) -> Result<Config, Failure> {
        let file = self.config_file(index);
        let mut config = self.config(index);
        let title = format!("Node {index} of network {:?}", self.genesis.label);
        store_config(&file, &title, &config)?;
        if !set.is_empty() {
            config = Config::load(Some(&file), [], set)?;
            store_config(&file, &title, &config)?;
        }
        Ok(config)
    }

    /// Names of all files and folders of the network in its folder.
    pub(crate) fn names(nodes: u16) -> Vec<String> {
        let nodes =
            (0..nodes).flat_map(|index| [format!("node{index}"), format!("node{index}.toml")]);
        let accounts = ACCOUNTS.iter().map(|(name, _)| (*name).to_owned());
        ["genesis.toml".to_owned()].into_iter().chain(nodes).chain(accounts).collect()
    }
}

/// Key files of the accounts that a new network funds, with their balances in base units.
pub const ACCOUNTS: [(&str, u64); 5] = [
    ("faucet.key", 699_000_000_000),
    ("demo0.key", 100_000_000_000),
    ("demo1.key", 100_000_000_000),
    ("demo2.key", 100_000_000_000),
    (SENSOR_KEY, 1_000_000_000),
];

/// Key file of the demo sensor of `weft dev`, which also sells its readings.
pub(crate) const SENSOR_KEY: &str = "sensor.key";

/// Creates the keys of the funded accounts in `dir`; returns addresses and balances.
fn funded(dir: &Path) -> Result<Vec<(Address, Amount)>, Failure> {
    let account = |(name, amount): &(&str, u64)| {
        let key = open_or_make_key(&dir.join(name))?;
        Ok((Address::of(key.id()), Amount(*amount)))
    };
    let mut accounts: Vec<_> = ACCOUNTS.iter().map(account).collect::<Result<_, Failure>>()?;
    accounts.sort_unstable();
    Ok(accounts)
}

/// Writes the genesis of a new network, after the marker that lets each validator start its chain.
pub(crate) fn store_genesis(dir: &Path, genesis: &Genesis, protocol: u16) -> Result<(), Failure> {
    for index in 0..genesis.committee.len() {
        let data_dir = dir.join(format!("node{index}"));
        ChainMarker::New.write(&data_dir).map_err(|error| cannot_make(&data_dir, &error))?;
    }
    Ok(genesis_file::store(genesis, protocol, &dir.join("genesis.toml"))?)
}

/// Default settings, with the files of node `index` in the folder of its network.
pub(crate) fn config_in(dir: &Path, index: usize) -> Config {
    let mut config = Config::default();
    config.node.data_dir = dir.join(format!("node{index}"));
    config.node.key_file = key_file(dir, index);
    config.node.genesis_file = dir.join("genesis.toml");
    config
}

pub(crate) fn key_file(dir: &Path, index: usize) -> PathBuf {
    dir.join(format!("node{index}")).join("node.key")
}

fn open_or_make_key(file: &Path) -> Result<PublicKey, Failure> {
    if !is_taken(file) {
        Seed::generate(Scheme::MlDsa44)?.store(file)?;
    }
    Ok(Seed::load(file)?.key()?.public_key().clone())
}

/// Parameters of a new test network.
#[derive(Clone, Copy, Debug)]
pub struct Plan<'a> {
    /// Name of the network, for people.
    pub label: &'a str,
    /// Proof of work for a small transaction, in trailing zero bits.
    pub work_bits: u8,
}

impl Plan<'_> {
    /// Refuses parameters that do not give a valid genesis, before any file is created.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.label.len() > LABEL_BYTES_MAX {
            let actual = self.label.len();
            let cause = format!("label too long: {actual} bytes, at most {LABEL_BYTES_MAX}");
            return Err(Failure::usage(cause));
        }
        self.params().check().map_err(Failure::usage)
    }

    fn params(&self) -> Params {
        Params { work_bits: self.work_bits, ..Params::dev() }
    }

    /// A genesis with the current time, these validators and accounts.
    pub(crate) fn genesis(
        &self,
        validators: Vec<PublicKey>,
        accounts: Vec<(Address, Amount)>,
    ) -> Result<Genesis, Failure> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let genesis = Genesis {
            label: self.label.to_owned(),
            kind: NetworkKind::Test,
            created: Time::from_millis(u64::try_from(since.as_millis()).unwrap_or(0)),
            params: self.params(),
            committee: Committee::of(validators).map_err(Failure::usage)?,
            accounts,
        };
        genesis.check().map_err(Failure::usage)?;
        Ok(genesis)
    }
}

/// Creates a folder if it is missing, and returns its absolute path.
pub(crate) fn make_folder(dir: &Path) -> Result<PathBuf, Failure> {
    let made = fs::create_dir_all(dir).and_then(|()| canonical_path(dir));
    made.map_err(|error| cannot_make(dir, &error))
}

/// Writes a configuration file that can be moved with its folder. `file` is an absolute path.
pub(crate) fn store_config(file: &Path, title: &str, config: &Config) -> Result<(), Failure> {
    let text = format!(
        "# {title}. Settings that are not listed have their defaults.\n\
         # Environment variables such as WEFT_API__LISTEN override this file, and flags\n\
         # override both.\n\n\
         # Folder of this file. If the folder is moved, the paths below move with it.\n\
         base_dir = {}\n\n{}",
        toml::Value::from(file.parent().unwrap_or(file).to_string_lossy().into_owned()),
        settings(config),
    );
    weft_durable::replace_file(file, text.as_bytes()).map_err(|error| cannot_make(file, &error))
}

/// The settings that differ from the defaults, as TOML.
fn settings(config: &Config) -> String {
    let defaults: toml::Table = toml::from_str(&Config::default().to_toml()).unwrap_or_default();
    let mut table: toml::Table = toml::from_str(&config.to_toml()).unwrap_or_default();
    table.retain(|name, section| {
        let (Some(section), default) = (section.as_table_mut(), defaults.get(name)) else {
            return true;
        };
        section.retain(|key, value| default.and_then(|default| default.get(key)) != Some(value));
        !section.is_empty()
    });
    toml::to_string_pretty(&table).unwrap_or_default()
}

fn cannot_make(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("cannot create {}: {error}", path.display()))
}
