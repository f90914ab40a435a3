//! Progress of an epoch change: polls a node until the network reaches a state.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_client::host::{ClientError, NodeClient, network::NetworkInfo};
use weft_core::params::Params;

use super::obstacles;
use crate::failure::{Exit, Failure};

/// Interval of requests. An epoch change takes several intervals.
const POLL: Duration = Duration::from_millis(50);

/// Requests the current epoch.
pub(crate) async fn fetch(node: &NodeClient) -> Result<NetworkInfo, Failure> {
    node.network().await.map_err(|error| match error {
        ClientError::Refused(problem) if problem.status == 404 => {
            let cause = format!("the node at {} supports protocol 1 at most", node.url());
            Failure::new(Exit::Refused, cause).next("upgrade the node, or select another one")
        }
        error => error.into(),
    })
}

/// The parameters in force, also from a node of protocol 1.
pub(crate) async fn params_in_force(node: &NodeClient) -> Result<Params, ClientError> {
    match node.network().await {
        Err(ClientError::Refused(problem)) if problem.status == 404 => {
            Ok(node.genesis().await?.params)
        }
        info => Ok(info?.config.decoded().params.clone()),
    }
}

/// Returns the first answer for which `is_done` holds, or the last one within `patience`. The node
/// may restart meanwhile.
pub(crate) async fn watch(
    node: &NodeClient,
    patience: Duration,
    mut is_done: impl FnMut(&NetworkInfo) -> bool,
) -> Result<NetworkInfo, Failure> {
    let start = Instant::now();
    loop {
        let answer = fetch(node).await;
        if answer.as_ref().is_ok_and(&mut is_done) || start.elapsed() >= patience {
            return answer;
        }
        sleep(POLL).await;
    }
}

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

/// The next step on a network whose protocol lacks a feature.
pub(crate) const UPGRADE_STEP: &str =
    "the governors run `weft network upgrade`; `weft dev --protocol 7` upgrades a local network";

/// Longest wait for the validators of a new network to switch to its start protocol.
pub(crate) const START_TIME_MAX: Duration = Duration::from_secs(90);

/// Like [`fetch`], but waits while a new network switches to its start protocol.
pub(crate) async fn fetch_started(node: &NodeClient) -> Result<NetworkInfo, Failure> {
    let info = fetch(node).await?;
    if info.epoch > 0 {
        return Ok(info);
    }
    let checks = node.readiness().await.map(|readiness| readiness.checks).unwrap_or_default();
    let is_starting = checks.iter().any(|check| check.name == "protocol");
    let info = watch(node, START_TIME_MAX, |info| !is_starting || info.epoch > 0).await?;
    if is_starting && info.epoch == 0 {
        return Err(Failure::new(Exit::Refused, "the new network has not started yet")
            .next("start its validators; `weft committee` shows their state"));
    }
    Ok(info)
}
