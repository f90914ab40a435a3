//! Progress of an epoch change: polls a node until the network reaches a state.

use std::time::Duration;

use tokio::time::Instant;
use weft_client::host::{NodeClient, network::NetworkInfo};
use weft_core::epoch::NodePolicy;
use weft_sdk::network::watch;

use super::obstacles;
use crate::failure::{Exit, Failure};

/// Time in which a node that stays connected sees a certified commit of a new epoch.
const COMMIT_TIME: Duration = Duration::from_secs(3);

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
