//! `weft committee`: shows, changes, saves, trusts and recovers the committee of validators.

mod recover;
mod recovery_file;
mod trust;

use std::path::PathBuf;

use clap::value_parser;
use weft_client::host::NodeClient;
use weft_core::{
    committee::{Committee, Validator},
    digest::NodeId,
    epoch::ConfigChange,
};
use weft_sdk::{Error, ErrorKind};
use weft_text::ids::{find_by_prefix, parse_prefix};

use crate::{
    failure::{Exit, Failure},
    files::public_key_file,
    governance::{
        GovernorArgs, GovernorSession, ProposalArgs, overview,
        repeat::{former_validator, holds},
    },
    output::Output,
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
        /// Public key of the node: node.pub of `weft init --join` or `weft key public`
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
        /// Public key of the new node: node.pub of `weft init --join` or `weft key public`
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
    /// Node id of the validator, or its first digits
    #[arg(value_name = "NODE", value_parser = parse_prefix)]
    validator: String,
    #[command(flatten)]
    proposal: ProposalArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.target.client()?;
    let Some(action) = args.action else {
        return overview::show(&client, overview::validators, output).await;
    };
    match action {
        Action::Add { file, weight, proposal } => {
            let new = Validator { key: public_key_file::load(&file)?, weight };
            proposal.run(client, output, async |_| Ok(ConfigChange::Add(new))).await
        }
        Action::Replace { validator, file } => {
            let key = public_key_file::load(&file)?;
            validator.run(client, output, |node| ConfigChange::Replace { node, key }).await
        }
        Action::Remove(validator) => {
            validator.run(client, output, |node| ConfigChange::Weight { node, weight: 0 }).await
        }
        Action::Weight { validator, weight } => {
            validator.run(client, output, |node| ConfigChange::Weight { node, weight }).await
        }
        Action::Approve { id, governor } => {
            GovernorSession::open(client, governor, output).await?.approve(&id).await?.show(output)
        }
        Action::Save(args) => trust::save(&args, &client, output).await,
        Action::Trust(args) => trust::run(&args, &client, output).await,
        Action::Recover(args) => recover::run(&args, client, output).await,
    }
}

impl ValidatorArgs {
    async fn run(
        self,
        node: NodeClient,
        output: Output,
        change: impl FnOnce(NodeId) -> ConfigChange,
    ) -> Result<(), Failure> {
        let change = async |session: &GovernorSession| {
            let prefix = &self.validator;
            let base = session.base();
            match find_validator(prefix, &base.committee) {
                Err(error) if error.kind() == Exit::NotFound => {
                    let former = former_validator(prefix, &session.node, &session.info).await?;
                    former.map(change).filter(|done| holds(done, base)).ok_or_else(|| error.into())
                }
                found => Ok(change(found?)),
            }
        };
        self.proposal.run(node, output, change).await
    }
}

/// The validator whose id begins with `prefix`.
fn find_validator(prefix: &str, committee: &Committee) -> Result<NodeId, Error> {
    find_by_prefix(prefix, committee.nodes())?.copied().ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("node {prefix} is not a validator"))
            .next("`weft committee` lists the validators and a pending change")
    })
}
