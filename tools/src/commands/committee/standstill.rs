//! Standstill: waits until finality has stopped for long enough, and validators agree on a commit.
//!
//! The node checks the same conditions before it signs. The command waits for them, so that the
//! operator confirms the commit that the node will accept.

use std::time::Duration;

use weft_client::host::{NodeClient, network::NetworkInfo};
use weft_core::digest::NodeId;
use weft_sdk::{
    ids::prefix::short,
    network::{fetch, watch},
};

use crate::{
    failure::{Exit, Failure},
    governance::{effect::rows, obstacles::state},
    output::Output,
    time::{now_ms, span},
};

/// Waits for the rest of the required standstill, and up to `patience` longer for the validators.
pub(super) async fn wait(
    node: &NodeClient,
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
        let Some(obstacle) = obstacles(info, &is_excluded).into_iter().next() else { return true };
        if shown.as_ref() != Some(&obstacle) {
            output.note(&format!("waiting    {}", shown.insert(obstacle)));
        }
        is_live(info)
    });
    let info = info.await?;
    let obstacles = obstacles(&info, &is_excluded);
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

fn obstacles(info: &NetworkInfo, is_excluded: impl Fn(&NodeId) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    if info.standstill_ms < info.recovery_after_ms {
        lines.push(format!("a recovery needs {} without a commit", span(info.recovery_after_ms)));
    }
    for one in info.validators.iter().filter(|one| !is_excluded(&one.node)) {
        let cause = match &one.commit {
            None => "does not answer".to_owned(),
            Some(_) if one.state == "syncing" => state(one),
            Some(commit) if commit.id == info.last_commit.id => continue,
            Some(commit) => format!("has another newest commit, number {}", commit.index),
        };
        lines.push(format!("validator {} {cause}", short(one.node)));
    }
    lines
}

/// The lines `state` and `newest`.
pub(super) fn describe(info: &NetworkInfo) -> String {
    let last = &info.last_commit;
    let all = &info.validators;
    let states = all.iter().map(|one| format!("validator {} {}", short(one.node), state(one)));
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
