//! Progress of an epoch change: polls a node until the network reaches a state.

use std::time::Duration;

use tokio::time::Instant;
use weft_client::host::{NodeClient, network::NetworkInfo};
use weft_sdk::network::watch;

use super::obstacles;
use crate::failure::{Exit, Failure};

/// Waits for a certified commit in the epoch `number` or a later one. Also returns the time until
/// the node switched to that epoch.
pub(crate) async fn wait_for_epoch(
    node: &NodeClient,
    number: u32,
    patience: Duration,
) -> Result<(NetworkInfo, Duration), Failure> {
    let (start, mut switched) = (Instant::now(), None);
    let is_running =
        |info: &NetworkInfo| info.epoch >= number && info.certified >= info.first_commit;
    let info = watch(node, patience, |info| {
        switched = switched.or_else(|| (info.epoch >= number).then(|| start.elapsed()));
        is_running(info)
    });
    let info = info.await?;
    if is_running(&info) {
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
