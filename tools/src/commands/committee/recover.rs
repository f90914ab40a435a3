//! `weft committee recover`: signs a recovery, or creates or applies a recovery file.
//!
//! Invariant: a node receives exactly the commit or the file whose id the operator confirmed.
//!
//! The node signs only after a standstill. The command waits for that too, so that the
//! operator confirms the commit that the node will accept.
//!
//! Invariant: `--dismiss` sends exactly the reporters that the operator has seen.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::ArgGroup;
use serde_json::json;
use weft_api::{
    NodeClient,
    network::{DismissReports, NetworkInfo, RecoveryCommand},
};
use weft_core::{
    address::NetworkKind,
    checkpoint::Vote,
    committee::Validator,
    digest::NodeId,
    epoch::{Handover, NetworkConfig},
    keys::PublicKey,
    units::CommitIndex,
};
use weft_keys::Key;
use weft_node::Config;
use weft_sdk::network::{fetch, watch};
use weft_site::governance::{
    Sites,
    effect::{differences, dominance, list},
    obstacles::{self, state},
};
use weft_text::{
    format::{exact_span, rows, span},
    ids::short,
};

use super::{find_validator, node_prefix, recovery_file};
use crate::{
    args::environment,
    failure::{Exit, Failure},
    governance::{
        DialogArgs,
        operator::node_key,
        overview::{describe_epoch, wait_for_epoch},
    },
    output::Output,
    target::{Target, local_client},
    time::now_ms,
};

/// Last paragraph of `weft committee recover --help`.
const AFTER_HELP: &str = "\
After the loss of disks, run `weft committee recover --config node.toml` on every running validator.
If the remaining keys are no quorum, create a recovery file once with --committee and --out. Then
run `weft committee recover FILE --config node.toml` on every node, and `weft committee trust FILE`
wherever proofs are verified.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("mode"))]
pub(super) struct Args {
    /// Recovery file to apply
    #[arg(group = "mode")]
    file: Option<PathBuf>,
    /// Configuration of the node on this machine; selects its key, and its API instead of --node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Key file of the node [default: from the configuration]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Ignore a validator that cannot start; commits that only this validator has are lost
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    #[arg(group = "mode")]
    without: Vec<String>,
    /// Tell the node that the peers who report a recovery are wrong; ask the other operators first
    #[arg(long, group = "mode")]
    dismiss: bool,
    /// Create a recovery file for the validators with these public keys, or for these sites
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "out", group = "mode")]
    committee: Vec<PathBuf>,
    /// New recovery file
    #[arg(long, value_name = "FILE", requires = "committee")]
    #[arg(conflicts_with_all = ["file", "without", "dismiss"])]
    out: Option<PathBuf>,
    #[command(flatten)]
    dialog: DialogArgs,
}

pub(super) async fn run(args: &Args, target: &Target, output: Output) -> Result<(), Failure> {
    let config = args.config.as_deref().map(|file| Config::load(Some(file), environment(), &[]));
    let config = config.transpose()?;
    let node = config.as_ref().map_or_else(|| target.client(), local_client)?;
    let sites = &Sites::load(&node).await;
    if let Some(out) = &args.out {
        let mut keys = Vec::new();
        for name in &args.committee {
            keys.push(super::node_key(name, target, output).await?);
        }
        return create_file(args, keys, out, &node, sites, output).await;
    }
    let mut without = Vec::new();
    for name in &args.without {
        without.push(node_prefix(name, target, output).await?);
    }
    let key = node_key(args.key.clone().or(config.map(|one| one.node.key_file)), &node).await?;
    if args.dismiss {
        return dismiss(&node, &key, args.dialog, output).await;
    }
    let (command, number) = match &args.file {
        Some(file) => confirm_file(args, file, &node, sites, output).await?,
        None => {
            let (sign, number) = confirm_commit(args, &without, &node, sites, output).await?;
            (Some(sign), number)
        }
    };
    if let Some(command) = &command {
        node.recover(&*key, command).await?;
    }
    let info = if args.dialog.no_wait {
        fetch(&node).await?
    } else {
        output.note("waiting    for the other validators; an interruption undoes nothing");
        wait_for_epoch(&node, sites, number, args.dialog.patience()).await?.0
    };
    if info.epoch < number {
        let value = json!({ "state": "pending", "epoch": null, "signed": info.recovery_weight });
        let waiting = rows("waiting", obstacles::phase(&info, sites));
        return output
            .show(&value, || format!("accepted   by {}\n{waiting}", sites.name(&info.node)));
    }
    let value =
        json!({ "state": "in_force", "epoch": info.epoch, "first_commit": info.first_commit });
    output.show(&value, || describe_epoch(&info))
}

/// Returns the command to sign for the newest commit, and the lowest number of the next epoch.
async fn confirm_commit(
    args: &Args,
    without: &[String],
    node: &NodeClient,
    sites: &Sites,
    output: Output,
) -> Result<(RecoveryCommand, u32), Failure> {
    // A node with an empty disk learns the committee only during the wait.
    let is_excluded = |id: &NodeId| without.iter().any(|one| id.to_string().starts_with(one));
    let info =
        wait_for_standstill(node, sites, is_excluded, args.dialog.patience(), output).await?;
    let committee = &info.config.decoded().committee;
    let without = without.iter().map(|prefix| find_validator(prefix, committee));
    let without = without.collect::<Result<Vec<_>, _>>()?;
    let preview = describe_standstill(&info, sites) + &describe_signing(&info, &without);
    args.dialog.confirm(&preview, "Compare the id with the other operators. Sign?", output)?;
    let commit = Vote { index: CommitIndex(info.last_commit.index), id: info.last_commit.id };
    Ok((RecoveryCommand::Sign { commit, without }, info.epoch.saturating_add(1)))
}

fn describe_signing(info: &NetworkInfo, without: &[NodeId]) -> String {
    let same =
        format!("epoch {} starts after this commit with the same committee", info.next_number);
    let effects = match info.pending.as_ref().map(|pending| pending.config.epoch) {
        Some(number) if info.phase == "closing" => {
            vec![format!("epoch {number} starts after this commit with the pending config")]
        }
        Some(number) => vec![same, format!("the pending config {number} needs a new proposal")],
        None => vec![same],
    };
    let all = info.validators.iter();
    let lost = all.filter(|one| one.state == "no_signing_memory" || without.contains(&one.node));
    let data = if lost.map(|one| one.weight).sum::<u64>() < info.config.quorum {
        "effect     every certified transaction is kept"
    } else {
        "risk       lost and excluded disks weigh a quorum; a commit that only they had is lost"
    };
    rows("effect", effects) + data
}

/// Returns the command to trust a recovery file unless the node has the file, and its epoch.
async fn confirm_file(
    args: &Args,
    file: &Path,
    node: &NodeClient,
    sites: &Sites,
    output: Output,
) -> Result<(Option<RecoveryCommand>, u32), Failure> {
    let genesis = node.genesis().await?;
    let handover = recovery_file::load(file, genesis.network())?;
    if recovery_file::is_applied(&handover, node).await? {
        output.note(&format!("in force   the node has applied {} before", file.display()));
        return Ok((None, handover.config.number));
    }
    // A new node must first learn the handovers before that of the file.
    let before = handover.last.leader.round.epoch();
    let number = handover.config.number;
    let knows = |info: &NetworkInfo| info.epoch >= before || info.needs_recovery_file.is_some();
    let info = watch(node, args.dialog.patience(), knows).await?;
    if !knows(&info) {
        let cause = format!("the node is in epoch {}, and the file follows {before}", info.epoch);
        return Err(Failure::new(Exit::Refused, cause).next(
            "apply the file to the remaining nodes first, and let this node fetch their ledger",
        ));
    }
    let preview = describe_file(file, &handover, &info, genesis.kind, sites);
    let question = "No validator signed this file. Compare its id with the other operators. Apply?";
    args.dialog.confirm(&preview, question, output)?;
    Ok((Some(RecoveryCommand::Trust { handover: Box::new(handover) }), number))
}

async fn create_file(
    args: &Args,
    keys: Vec<PublicKey>,
    out: &Path,
    node: &NodeClient,
    sites: &Sites,
    output: Output,
) -> Result<(), Failure> {
    let is_excluded = |id: &NodeId| keys.iter().all(|key| *id != key.id().into());
    let info =
        wait_for_standstill(node, sites, is_excluded, args.dialog.patience(), output).await?;
    let last = info.last_commit.record().cloned().ok_or_else(|| {
        Failure::new(Exit::Refused, format!("the node at {} has no commit", node.url()))
            .next("select a node with data, or restore a backup")
    })?;
    let handover = Handover { config: next_config(&info, keys)?, last, signers: Vec::new() };
    let described = describe_file(out, &handover, &info, node.genesis().await?.kind, sites);
    recovery_file::store(&handover, out)?;
    let file = out.display().to_string();
    let value = json!({
        "file": file, "id": recovery_file::id(&handover), "epoch": handover.config.number,
        "commit": handover.last.index.0,
    });
    let place =
        if sites.0.is_empty() { " --config FILE, on every node" } else { ", at every site" };
    let next = format!(
        "next:      weft committee recover {file}{place}\n\
         then:      weft committee trust {file}, on each machine with a gateway, reader or buyer"
    );
    output.show(&value, || describe_standstill(&info, sites) + &described + &next)
}

/// The config in force with the committee of `keys`. Validators that stay keep their weights.
fn next_config(info: &NetworkInfo, keys: Vec<PublicKey>) -> Result<NetworkConfig, Failure> {
    let mut config = info.config.decoded().successor(info.next_number);
    let validator = |key| {
        let known = config.committee.validators().iter().find(|one| one.key == key);
        known.cloned().unwrap_or(Validator { key, weight: 1 })
    };
    let invalid = |cause: String| {
        Failure::usage(format!("config {} would be invalid: {cause}", info.next_number))
            .next("correct the list of --committee")
    };
    let committee = config.committee.followed_by(keys.into_iter().map(validator).collect());
    config.committee = committee.map_err(|error| invalid(error.to_string()))?;
    config.check().map_err(|error| invalid(error.to_string()))?;
    Ok(config)
}

fn describe_file(
    file: &Path,
    handover: &Handover,
    info: &NetworkInfo,
    kind: NetworkKind,
    sites: &Sites,
) -> String {
    let old = info.config.decoded();
    let new = &handover.config;
    let replaced =
        old.committee.nodes().iter().filter(|one| new.committee.author_of(one).is_none());
    let retire = replaced.map(|node| {
        format!(
            "node {}: if it still exists, disable its service and delete its key",
            sites.name(node)
        )
    });
    format!(
        "file       {}, id {}\neffect     epoch {} starts after commit {}\n{}{}{}",
        file.display(),
        recovery_file::id(handover),
        new.number,
        handover.last.index,
        rows("effect", differences(old, new, kind, sites)),
        rows("warning", dominance(&old.committee, &new.committee, sites)),
        rows("retire", retire),
    )
}

/// Waits for the rest of the required standstill, and up to `patience` longer for the validators.
async fn wait_for_standstill(
    node: &NodeClient,
    sites: &Sites,
    is_excluded: impl Fn(&NodeId) -> bool,
    patience: Duration,
    output: Output,
) -> Result<NetworkInfo, Failure> {
    let first = fetch(node).await?;
    let start_ms = now_ms();
    // The commits that a node fetches after a disk failure are older than the command.
    let is_live = |NetworkInfo { last_commit, .. }: &NetworkInfo| {
        last_commit.index > first.last_commit.index && last_commit.time > start_ms
    };
    let rest = Duration::from_millis(first.recovery_after_ms.saturating_sub(first.standstill_ms));
    let mut shown = None;
    let info = watch(node, rest + patience, |info| {
        let Some(obstacle) = standstill_obstacles(info, sites, &is_excluded).into_iter().next()
        else {
            return true;
        };
        if shown.as_ref() != Some(&obstacle) {
            output.note(&format!("waiting    {}", shown.insert(obstacle)));
        }
        is_live(info)
    });
    let info = info.await?;
    let obstacles = standstill_obstacles(&info, sites, &is_excluded);
    if obstacles.is_empty() {
        return Ok(info);
    }
    if is_live(&info) {
        let epoch = info.epoch;
        let commit = info.last_commit.index;
        let cause = format!("finality has not stopped: epoch {epoch} just made commit {commit}");
        return Err(Failure::new(Exit::Refused, cause)
            .next("no recovery is needed; `weft committee replace` replaces a failed validator"));
    }
    Err(Failure::new(Exit::Refused, format!("cannot recover: {}", obstacles.join("; "))).next(
        "start and upgrade the validators; exclude a lost one with --without NODE, or omit it from \
         --committee",
    ))
}

fn standstill_obstacles(
    info: &NetworkInfo,
    sites: &Sites,
    is_excluded: impl Fn(&NodeId) -> bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    if info.standstill_ms < info.recovery_after_ms {
        let needed = exact_span(info.recovery_after_ms);
        lines.push(format!("a recovery needs {needed} without a commit"));
    }
    for one in info.validators.iter().filter(|one| !is_excluded(&one.node)) {
        let cause = match &one.commit {
            None => "does not answer".to_owned(),
            Some(_) if one.state == "syncing" => state(one),
            Some(commit) if commit.id == info.last_commit.id => continue,
            Some(commit) => format!("has another newest commit, number {}", commit.index),
        };
        lines.push(format!("validator {} {cause}", sites.name(&one.node)));
    }
    lines
}

/// The lines `state` and `newest`.
fn describe_standstill(info: &NetworkInfo, sites: &Sites) -> String {
    let last = &info.last_commit;
    let all = &info.validators;
    let states =
        all.iter().map(|one| format!("validator {} {}", sites.name(&one.node), state(one)));
    let same = all.iter().filter_map(|one| one.commit.as_ref()).filter(|one| one.id == last.id);
    format!(
        "state      no commit for {}\n{}\
         newest     commit {}, id {}, the same on {} of {} validators\n",
        span(info.standstill_ms),
        rows("", states),
        last.index,
        last.id,
        same.count(),
        all.len(),
    )
}

async fn dismiss(
    node: &NodeClient,
    key: &Key,
    dialog: DialogArgs,
    output: Output,
) -> Result<(), Failure> {
    let reports = fetch(node).await?.recovery_reports;
    let reporters = Vec::from_iter(reports.iter().map(|report| report.reporter));
    let value = json!({ "dismissed": Vec::from_iter(reporters.iter().map(ToString::to_string)) });
    if reports.is_empty() {
        return output.show(&value, || "no report of a recovery is open".to_owned());
    }
    let lines = reports.iter().map(|one| {
        let epoch = one.epoch;
        let commit = one.commit;
        format!("node {}: epoch {epoch} after commit {commit}, file id {}", one.reporter, one.file)
    });
    let risk = "if a report is true, this node continues a replaced chain, and payments that it \
                calls final do not count";
    let question = "Have the other operators confirmed that there was no recovery?";
    dialog.confirm(&(rows("report", lines) + &rows("risk", [risk])), question, output)?;
    let text = format!("dismissed  the reports of {}", list(reporters.iter().map(short)));
    node.dismiss_reports(key, &DismissReports(reporters)).await?;
    output.show(&value, || text)
}
