//! `weft bench committee`: measures changes of a running network.
//!
//! The benchmark uses the commands of an operator on real processes, while readings arrive over
//! HTTP. A run fails if an acknowledged reading is not final exactly once, if two nodes have
//! different chains, or if a request fails.

mod changes;
mod disks;
mod load;

use clap::value_parser;
use serde_json::Value;
use weft_cli::{failure::Failure, output::Output};

pub(crate) use self::changes::text as changes_text;
use self::load::Load;
use crate::{process::FolderArgs, testnet::Testnet};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of validators
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u16).range(4..=15))]
    nodes: u16,
    /// Readings per second; 0 for an idle network
    #[arg(long, value_name = "N", default_value_t = 500)]
    #[arg(value_parser = value_parser!(u32).range(..=3_000))]
    rate: u32,
    #[command(flatten)]
    folder: FolderArgs,
    /// Number of changes: a protocol upgrade, then in turn add, remove and replace a validator and
    /// set a parameter
    #[arg(long, value_name = "N", default_value_t = 5)]
    changes: usize,
    /// Instead of changes, empty the disk of one validator after the other N times
    #[arg(long, value_name = "N", conflicts_with = "changes")]
    replace_disks: Option<usize>,
}

/// Result of a benchmark, for programs and for people.
struct Measured {
    value: Value,
    text: String,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("committee")?;
    let loses_disks = args.replace_disks.is_some();
    let followers = u16::from(!loses_disks);
    let mut net = Testnet::start(folder.path(), args.nodes, followers, &[]).await?;
    // An emptied disk can hold the only copy of an acknowledged reading. Node 0 keeps its disk.
    let entries = if loses_disks { 1 } else { args.nodes.into() };
    let load = Load::start(&net, entries, args.rate).await?;
    let Measured { mut value, text } = match args.replace_disks {
        Some(count) => disks::replace(&mut net, count, output).await?,
        None => changes::run(&mut net, &load, args.changes, output).await?,
    };

    let readings = load.finish(&net).await?;
    let commit = net.check_one_chain().await?;
    if let Some(fields) = value.as_object_mut() {
        fields.insert("readings".to_owned(), readings.value());
        fields.insert("common_commit".to_owned(), commit.into());
    }
    output.show(&value, || {
        format!("{text}{readings}chain      one on all nodes up to commit {commit}\n")
    })?;
    if !readings.is_complete() {
        return Err(net.failure("readings were lost, doubled or refused"));
    }
    drop(net);
    folder.remove_if_temporary();
    Ok(())
}
