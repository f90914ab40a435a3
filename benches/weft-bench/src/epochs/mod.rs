//! `weft bench committee` and `weft bench upgrade`: measure changes of a running network.
//!
//! Both use the commands of an operator on real processes, while readings arrive over HTTP. A run
//! fails if an acknowledged reading is not final exactly once, if two nodes have different chains,
//! or if a request to a running node fails.

mod changes;
mod disks;
mod load;
mod upgrade;

use clap::value_parser;
use serde_json::Value;
use weft_cli::{failure::Failure, output::Output};

pub(crate) use self::changes::text as changes_text;
use self::load::Load;
use crate::process::{Folder, FolderArgs};
use crate::testnet::Testnet;

/// Arguments of both benchmarks.
#[derive(Debug, clap::Args)]
pub(crate) struct NetworkArgs {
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
}

#[derive(Debug, clap::Args)]
pub(crate) struct CommitteeArgs {
    #[command(flatten)]
    network: NetworkArgs,
    /// Number of changes: a protocol upgrade, then in turn add, remove and replace a validator and
    /// set a parameter
    #[arg(long, value_name = "N", default_value_t = 5)]
    changes: usize,
    /// Kill one validator during each change, and start it again in the new epoch
    #[arg(long)]
    kill: bool,
    /// Instead of changes, empty the disk of one validator after the other N times
    #[arg(long, value_name = "N", conflicts_with_all = ["changes", "kill"])]
    replace_disks: Option<usize>,
    /// Instead of changes, empty more disks at once than the committee tolerates, and recover
    #[arg(long, conflicts_with_all = ["changes", "kill", "replace_disks"])]
    recover: bool,
}

/// Result of a benchmark, for programs and for people.
struct Measured {
    value: Value,
    text: String,
}

pub(crate) async fn committee(args: CommitteeArgs, output: Output) -> Result<(), Failure> {
    let NetworkArgs { nodes, rate, folder } = args.network;
    let folder = folder.create("committee")?;
    let loses_disks = args.recover || args.replace_disks.is_some();
    let followers = u16::from(!loses_disks);
    let mut net = Testnet::start(folder.path(), nodes, followers, &[disks::RECOVERY_AFTER]).await?;
    // An emptied disk can hold the only copy of an acknowledged reading. Node 0 keeps its disk.
    let load = Load::start(&net, if loses_disks { 1 } else { nodes.into() }, rate).await?;
    let measured = match args.replace_disks {
        Some(count) => disks::replace(&mut net, count, output).await?,
        None if args.recover => disks::recover(&mut net, &load).await?,
        None => changes::run(&mut net, &load, args.changes, args.kill, output).await?,
    };
    finish(measured, load, net, &folder, output).await
}

pub(crate) async fn upgrade(args: NetworkArgs, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("upgrade")?;
    let mut net = Testnet::start(folder.path(), args.nodes, 1, &[upgrade::OLD_PROGRAM]).await?;
    let load = Load::start(&net, args.nodes.into(), args.rate).await?;
    let measured = upgrade::run(&mut net, &load, output).await?;
    finish(measured, load, net, &folder, output).await
}

/// Checks the readings and the chains, and prints the result.
async fn finish(
    Measured { mut value, text }: Measured,
    load: Load,
    net: Testnet,
    folder: &Folder,
    output: Output,
) -> Result<(), Failure> {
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
