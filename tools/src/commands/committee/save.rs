//! `weft committee save`: writes the newest committee to a file, after verifying its handovers.
//!
//! Invariant: the command replaces only a committee file of the same network, and never by an
//! older committee.

use std::path::PathBuf;

use serde_json::json;
use weft_client::host::{NodeClient, network::TrustError};
use weft_sdk::{
    account::is_taken,
    files::{committee_file, text_file},
    network::fetch,
};

use super::recovery_file;
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// New file, or a committee file to update
    file: PathBuf,
    /// Trusted genesis or committee file, from which the handovers are verified [default: the file
    /// to update, or that of `weft committee trust` if it is newer; else the genesis of the node]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Trust the committee of this recovery file, to which no signatures lead
    #[arg(long, value_name = "FILE")]
    recovery: Option<PathBuf>,
}

pub(super) async fn run(args: &Args, node: &NodeClient, output: Output) -> Result<(), Failure> {
    let file = args.file.display().to_string();
    let taken = |kind: &str| Failure::usage(format!("{file} is {kind}")).next("select a new file");
    let load = || committee_file::load_saved(&args.file)?.ok_or_else(|| taken("no committee file"));
    let old = is_taken(&args.file).then(load).transpose()?;
    // Names the cause if the node has no epochs.
    fetch(node).await?;
    let mut trust = match (&args.committee, &old) {
        (Some(trusted), _) => committee_file::load(trusted)?,
        (None, Some(old)) => committee_file::newer_than(old.clone())?,
        (None, None) => committee_file::select_or_genesis(node, None).await?,
    };
    if let Some(recovery) = &args.recovery {
        let handover = recovery_file::load(recovery, trust.network())?;
        if recovery_file::check_next(&trust, &handover, node).await.is_ok() {
            trust.recover(&handover);
        } else if handover.config.number > trust.config.number {
            trust.assume(&handover);
        }
    }
    let from = trust.config.number;
    node.advance_trust(&mut trust).await.map_err(|error| match error {
        TrustError::Client(error) => error.into(),
        TrustError::Unsigned(_) => Failure::new(Exit::NotProven, error)
            .next("--recovery FILE trusts it only for this file"),
        _ => Failure::new(Exit::NotProven, error),
    })?;
    let epoch = trust.config.number;
    let genesis = trust.genesis.to_string();
    match old {
        None => text_file::create(&args.file, &trust.to_string())?,
        Some(old) if old.genesis == trust.genesis && old.config.number <= epoch => {
            text_file::replace(&args.file, &trust.to_string())?;
        }
        Some(_) => return Err(taken("the committee of another network or a later epoch")),
    }
    let config = trust.config.id(trust.network()).to_string();
    let value = json!({
        "file": file, "epoch": epoch, "config": config, "genesis": genesis, "verified_from": from,
    });
    output.show(&value, || {
        format!(
            "saved      committee of epoch {epoch} in {file}\nconfig     {config}\n\
             verified   from epoch {from} of genesis {genesis}"
        )
    })
}
