//! Epochs: the overview of `weft committee` and `weft network`, and the wait for the next epoch.

use std::time::Duration;

use tokio::time::Instant;
use weft_client::host::{NodeClient, network::NetworkInfo};
use weft_core::{address::NetworkKind, epoch::NodePolicy};
use weft_sdk::network::{fetch, watch};
use weft_text::ids::short;

use super::{
    conflict::Conflict,
    effect::{differences, governors, rows, settings, tolerance, warnings},
    obstacles,
    session::describe_approvals,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Time in which a node that stays connected sees a certified commit of a new epoch.
const COMMIT_TIME: Duration = Duration::from_secs(3);

/// Prints the epoch, a change in progress, and the part of the config that `details` describes.
pub(crate) async fn show(
    node: &NodeClient,
    details: fn(&NetworkInfo, NetworkKind) -> String,
    output: Output,
) -> Result<(), Failure> {
    let info = fetch(node).await?;
    if output.is_json() {
        return output.value(&info);
    }
    let kind = node.genesis().await?.kind;
    let mut text = describe_epoch(&info) + "\n";
    if let Some(pending) = &info.pending {
        text += &rows("pending", [format!("config {}", pending.config.epoch)]);
        text += &rows("effect", differences(info.config.decoded(), pending.config.decoded(), kind));
    }
    if obstacles::phase(&info).is_some() {
        text += &rows("waiting", obstacles::of_change(node, &info).await?);
    }
    if let count @ 1.. = info.proposals.len() {
        text += &format!("proposals  {count} open; `weft network proposals` lists them\n");
    }
    output.line(&(text + &details(&info, kind)))
}

/// The committee with one row per validator.
pub(crate) fn validators(info: &NetworkInfo, kind: NetworkKind) -> String {
    let config = info.config.decoded();
    let mut text = format!(
        "committee  {}\ngovernors  {}\n\nplace  node      weight  newest protocol  state\n",
        tolerance(&config.committee),
        governors(&config.governors, kind),
    );
    for one in &info.validators {
        let protocol = one.newest_protocol.map_or("unknown".to_owned(), |known| known.to_string());
        let node = short(one.node);
        let state = obstacles::state(one);
        text += &format!("{:<6} {node}  {:<7} {protocol:<16} {state}\n", one.place, one.weight);
    }
    text
}

/// Protocol version, parameters and governors.
pub(crate) fn parameters(info: &NetworkInfo, kind: NetworkKind) -> String {
    let settings = settings(info.config.decoded(), kind).into_iter();
    settings.map(|(name, value)| format!("\n{name:<15} {value}")).collect()
}

/// Prints the open proposals, oldest first.
pub(crate) async fn show_proposals(node: &NodeClient, output: Output) -> Result<(), Failure> {
    let info = fetch(node).await?;
    let kind = node.genesis().await?.kind;
    if info.proposals.is_empty() {
        output.note("no proposal is open");
    }
    let base = info.pending.as_ref().map_or(&info.config, |pending| &pending.config).decoded();
    for open in &info.proposals {
        if output.is_json() {
            output.value(open)?;
            continue;
        }
        let changes = &open.decoded().changes;
        let conflict = Conflict::find(open, node, &info, kind).await?.map(|it| {
            format!(
                "undoes a later change with {}; propose it anew with {}",
                it.undone, it.commands
            )
        });
        let (effects, warning) = match info.config.decoded().changed(Some(base), changes) {
            Ok(next) => (differences(base, &next, kind), warnings(base, &next)),
            Err(error) => (Vec::new(), vec![format!("nobody can approve this now: {error}")]),
        };
        output.line(&format!(
            "proposal   {}\n{}{}{}approved   {}",
            open.id,
            rows("change", changes.iter().map(|change| change.describe_against(base, kind))),
            rows("effect", effects),
            rows("warning", conflict.into_iter().chain(warning)),
            describe_approvals(open, &info, kind),
        ))?;
    }
    Ok(())
}

/// Waits for a certified commit in the epoch `number` or a later one. Also returns the time until
/// the node switched to that epoch. A node that the new validators do not admit gets no such
/// commit, so for it the start of the epoch is enough.
pub(crate) async fn wait_for_epoch(
    node: &NodeClient,
    number: u32,
    patience: Duration,
) -> Result<(NetworkInfo, Duration), Failure> {
    let start = Instant::now();
    let mut switched = None;
    let is_running = |info: &NetworkInfo, switched: Option<Duration>| {
        let config = info.config.decoded();
        let is_outside =
            config.nodes == NodePolicy::Members && config.committee.author_of(&info.node).is_none();
        let is_cut_off =
            is_outside && switched.is_some_and(|at| start.elapsed() >= at + COMMIT_TIME);
        info.epoch >= number && (info.certified >= info.first_commit || is_cut_off)
    };
    let info = watch(node, patience, |info| {
        switched = switched.or_else(|| (info.epoch >= number).then(|| start.elapsed()));
        is_running(info, switched)
    });
    let info = info.await?;
    if is_running(&info, switched) {
        return Ok((info, switched.unwrap_or_default()));
    }
    let state = if info.epoch >= number { "has no certified commit" } else { "has not started" };
    let mut causes = vec![format!("the new epoch {state} after {} s", patience.as_secs())];
    causes.extend(obstacles::of_change(node, &info).await?);
    Err(Failure::new(Exit::Refused, causes.join("; ")).next(
        "keep all validators running and remove the obstacles; the change then completes by \
         itself, and `weft committee` shows its progress",
    ))
}

/// The epoch in force, such as `epoch 4    protocol 2, since commit 50981`.
pub(crate) fn describe_epoch(info: &NetworkInfo) -> String {
    let NetworkInfo { epoch, config, first_commit, .. } = info;
    format!("epoch {epoch:<4} protocol {}, since commit {first_commit}", config.protocol)
}
