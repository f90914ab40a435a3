//! Network in force: its epoch, protocol and parameters, as a node reports them.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_api::{ClientError, NodeClient, network::NetworkInfo};
use weft_core::params::Params;

use crate::{Error, ErrorKind};

/// Interval of requests. An epoch change takes several intervals.
const POLL: Duration = Duration::from_millis(50);

/// Requests the current epoch.
pub async fn fetch(node: &NodeClient) -> Result<NetworkInfo, Error> {
    Ok(node.network().await?)
}

/// Requests the parameters of the current epoch.
pub(crate) async fn params_in_force(node: &NodeClient) -> Result<Params, ClientError> {
    Ok(node.network().await?.config.decoded().params.clone())
}

/// Returns the first answer for which `is_done` holds, or the last one within `patience`. The node
/// may restart meanwhile.
pub async fn watch(
    node: &NodeClient,
    patience: Duration,
    mut is_done: impl FnMut(&NetworkInfo) -> bool,
) -> Result<NetworkInfo, Error> {
    let start = Instant::now();
    loop {
        let answer = fetch(node).await;
        if answer.as_ref().is_ok_and(&mut is_done) || start.elapsed() >= patience {
            return answer;
        }
        sleep(POLL).await;
    }
}

/// The next step on a network whose protocol lacks a feature.
pub const UPGRADE_STEP: &str =
    "the governors run `weft network upgrade`; `weft dev --protocol 8` upgrades a local network";

/// Longest wait for the validators of a new network to switch to its start protocol.
pub const START_TIME_MAX: Duration = Duration::from_secs(90);

/// Like [`fetch`], but waits while a new network switches to its start protocol.
pub async fn fetch_started(node: &NodeClient) -> Result<NetworkInfo, Error> {
    let info = fetch(node).await?;
    if info.epoch > 0 {
        return Ok(info);
    }
    let checks = node.readiness().await.map(|readiness| readiness.checks).unwrap_or_default();
    let is_starting = checks.iter().any(|check| check.name == "protocol");
    let info = watch(node, START_TIME_MAX, |info| !is_starting || info.epoch > 0).await?;
    if is_starting && info.epoch == 0 {
        return Err(Error::new(ErrorKind::Refused, "the new network has not started yet")
            .next("start its validators; `weft committee` shows their state"));
    }
    Ok(info)
}
