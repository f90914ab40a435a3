//! `weft committee`: shows, changes, saves, trusts and recovers the committee of validators.

mod recover;
mod recovery_file;
mod trust;

use std::path::{Path, PathBuf};

use clap::value_parser;
use data_encoding::HEXLOWER;
use weft_core::{
    codec::Decode as _,
    committee::{Committee, Validator},
    digest::NodeId,
    epoch::ConfigChange,
    keys::PublicKey,
};
use weft_sdk::{Error, ErrorKind, network::fetch};
use weft_site::governance::{
    NetworkView, Sites,
    repeat::{former_validator, holds},
};
use weft_text::ids::{find_by_prefix, parse_prefix};

use crate::{
    failure::{Exit, Failure},
    files::public_key_file,
    governance::{GovernorArgs, GovernorSession, ProposalArgs, overview},
    output::Output,
    site::refuse_name_of_label,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Propose a further validator; start its node first
    Add {
        /// The name of a site, or the public key of a node: node.pub of `weft init --join` or
        /// `weft key public`
        file: PathBuf,
        /// Weight of its votes
        #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
        weight: u32,
        #[command(flatten)]
        proposal: ProposalArgs,
    },
    /// Propose that another node takes over place and weight of a validator
    Replace {
        #[command(flatten)]
        validator: ValidatorArgs,
        /// The name of a site, or the public key of the new node: node.pub of `weft init
        /// --join` or `weft key public`
        file: PathBuf,
    },
    /// Propose the removal of a validator; keep its node running until the command ends
    Remove(ValidatorArgs),
    /// Propose another weight for a validator
    Weight {
        #[command(flatten)]
        validator: ValidatorArgs,
        /// Weight of its votes
        #[arg(value_parser = value_parser!(u32).range(1..))]
        weight: u32,
    },
    /// Approve a proposal of `weft committee` or `weft network`
    Approve {
        /// Id of the proposal, or its first digits
        #[arg(value_parser = parse_prefix)]
        id: String,
        #[command(flatten)]
        governor: GovernorArgs,
    },
    /// Write the newest committee to a file, for `weft verify` and for buyers
    Save(trust::SaveArgs),
    /// Set the committee against which this machine verifies proofs, as after a recovery
    Trust(trust::Args),
    /// Start a new epoch in a network whose finality has stopped
    Recover(recover::Args),
}

/// Arguments of a proposal about one validator.
#[derive(Debug, clap::Args)]
struct ValidatorArgs {
    /// Node id of the validator, or its first digits; or the name of its site
    #[arg(value_name = "NODE")]
    validator: String,
    #[command(flatten)]
    proposal: ProposalArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let target = &args.target;
    let client = target.client()?;
    let Some(action) = args.action else {
        return overview::show_committee(client, output).await;
    };
    match action {
        Action::Add { file, weight, proposal } => {
            let new = Validator { key: node_key(&file, target, output).await?, weight };
            proposal.run(client, output, async |_| Ok(ConfigChange::Add(new))).await
        }
        Action::Replace { validator, file } => {
            let key = node_key(&file, target, output).await?;
            validator.run(target, output, |node| ConfigChange::Replace { node, key }).await
        }
        Action::Remove(validator) => {
            validator.run(target, output, |node| ConfigChange::Weight { node, weight: 0 }).await
        }
        Action::Weight { validator, weight } => {
            validator.run(target, output, |node| ConfigChange::Weight { node, weight }).await
        }
        Action::Approve { id, governor } => {
            GovernorSession::open(client, governor, output).await?.approve(&id).await?.show(output)
        }
        Action::Save(args) => trust::save(&args, &client, output).await,
        Action::Trust(args) => trust::run(&args, &client, output).await,
        Action::Recover(args) => recover::run(&args, target, output).await,
    }
}

impl ValidatorArgs {
    async fn run(
        self,
        target: &Target,
        output: Output,
        change: impl FnOnce(NodeId) -> ConfigChange,
    ) -> Result<(), Failure> {
        let prefix = node_prefix(&self.validator, target, output).await?;
        let change = async |view: &NetworkView| {
            let base = view.base();
            match find_validator(&prefix, &base.committee) {
                Err(error) if error.kind() == Exit::NotFound => {
                    let former = former_validator(&prefix, &view.node, &view.info).await?;
                    former.map(change).filter(|done| holds(done, base)).ok_or_else(|| error.into())
                }
                found => Ok(change(found?)),
            }
        };
        self.proposal.run(target.client()?, output, change).await
    }
}

/// The key in the file `name`, or else that of the site with this name.
async fn node_key(name: &Path, target: &Target, output: Output) -> Result<PublicKey, Failure> {
    let is_at_site = Sites::client(&target.client()?).is_some();
    let Some(site) = name.to_str().filter(|_| is_at_site && !name.is_file()) else {
        return public_key_file::load(name);
    };
    site_key(site, target, output).await?.ok_or_else(|| {
        Failure::usage(format!("{site:?} is no site of the network, and no file"))
            .next("`weft invite` lists the sites")
    })
}

/// The id of the node of the site `name`, or else `name` as the first digits of an id.
async fn node_prefix(name: &str, target: &Target, output: Output) -> Result<String, Failure> {
    if let Some(key) = site_key(name, target, output).await? {
        // A member chooses its own name, which must not stand in for the id of another node.
        let id = key.id().to_string();
        let validators = fetch(&target.client()?).await?.validators;
        let mut ids = validators.iter().map(|one| one.node.to_string());
        if parse_prefix(name).is_ok() && ids.any(|other| other != id && other.starts_with(name)) {
            return Err(Failure::usage(format!(
                "{name} names a site, and begins a validator's id"
            ))
            .next("pass the whole id; `weft committee --json` has those of the validators"));
        }
        return Ok(id);
    }
    parse_prefix(name).map_err(|rule| {
        Failure::usage(format!("{name:?} is no site and no node id: {rule}"))
            .next("`weft committee` lists the validators, and `weft invite` the sites")
    })
}

async fn site_key(
    name: &str,
    target: &Target,
    output: Output,
) -> Result<Option<PublicKey>, Failure> {
    if let Some(key) = Sites::load(&target.client()?).await.key_of(name)? {
        return Ok(Some(key));
    }
    // Explains an open ticket, and a site that has not answered.
    let Some(site) = target.library(None, output)?.internal().site() else { return Ok(None) };
    let Some(partner) = site.members().await?.into_iter().find(|partner| partner.name == name)
    else {
        return Ok(None);
    };
    let card = partner.card.ok_or_else(|| {
        Failure::usage(format!("{name} has not joined yet"))
            .next("wait until it has run `weft up --join TICKET`")
    })?;
    refuse_name_of_label(&site, name).await?;
    let key = HEXLOWER.decode(card.node_key.as_bytes()).map_err(Failure::failed)?;
    PublicKey::from_bytes(&key).map(Some).map_err(Failure::failed)
}

/// The validator whose id begins with `prefix`.
fn find_validator(prefix: &str, committee: &Committee) -> Result<NodeId, Error> {
    find_by_prefix(prefix, committee.nodes())?.copied().ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("node {prefix} is not a validator"))
            .next("`weft committee` lists the validators and a pending change")
    })
}
