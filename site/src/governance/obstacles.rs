//! Obstacles: reasons why a config can fail to come into force, as one node sees them.

use weft_api::{
    NodeClient,
    network::{NetworkInfo, ValidatorInfo},
};
use weft_core::{digest::NodeId, epoch::NetworkConfig};
use weft_sdk::Error;
use weft_text::format::date;

use super::{Sites, effect::list};

/// Obstacles for the config `next`.
pub(super) async fn of_config(
    node: &NodeClient,
    info: &NetworkInfo,
    next: &NetworkConfig,
    sites: &Sites,
) -> Result<Vec<String>, Error> {
    let peers = node.peers().await?;
    let mut lines = too_old(info, next.protocol, sites);
    let inactive = info.validators.iter().filter(|one| one.state != "signing");
    lines.extend(inactive.map(|one| format!("validator {} {}", sites.name(&one.node), state(one))));
    let own = sites.name(&info.node);
    let is_absent = |id: &&NodeId| {
        **id != info.node
            && info.config.decoded().committee.author_of(id).is_none()
            && peers.iter().all(|peer| peer.id != **id)
    };
    let running = sites.before_renewals(&info.config.decoded().committee, &next.committee);
    let absent = running.nodes().iter().filter(is_absent).map(|id| sites.name(id));
    lines.extend(absent.map(|id| format!("new validator {id} is not connected to node {own}")));
    Ok(lines)
}

/// Obstacles for the epoch change in progress.
pub async fn of_change(
    node: &NodeClient,
    info: &NetworkInfo,
    sites: &Sites,
) -> Result<Vec<String>, Error> {
    let next = info.pending.as_ref().map_or(&info.config, |pending| &pending.config);
    let mut lines = Vec::from_iter(phase(info, sites));
    lines.extend(of_config(node, info, next.decoded(), sites).await?);
    Ok(lines)
}

/// The step for which an epoch change waits. `None` without a change.
pub fn phase(info: &NetworkInfo, sites: &Sites) -> Option<String> {
    let quorum = info.config.quorum;
    Some(match (info.phase.as_str(), info.recovery_weight) {
        (_, Some(signed)) => format!(
            "the recovery has {signed} of {quorum} required signatures, so further validators must \
             run `weft committee recover`"
        ),
        ("closing", _) => "the validators are signing the handover".to_owned(),
        ("switching", _) => "the node is fetching the last commits of the old epoch".to_owned(),
        _ => {
            let deadline = info.pending.as_ref()?.deadline;
            let late = info.validators.iter().filter(|one| !one.ready);
            let late =
                Some(list(late.map(|one| sites.name(&one.node)))).filter(|ids| !ids.is_empty());
            let late = late.as_deref().unwrap_or("none");
            format!("{} (not ready: {late})", required_readiness(deadline, info))
        }
    })
}

/// The validators that must be ready for a config with this deadline.
pub(super) fn required_readiness(deadline_ms: u64, info: &NetworkInfo) -> String {
    if deadline_ms <= info.last_commit.time {
        return "a quorum of the validators must be ready".to_owned();
    }
    format!("all active validators must be ready, or a quorum from {}", date(deadline_ms))
}

/// One line per validator that is known to lack `protocol`.
pub fn too_old(info: &NetworkInfo, protocol: u16, sites: &Sites) -> Vec<String> {
    let line = |one: &ValidatorInfo| {
        let newest = one.newest_protocol.filter(|newest| *newest < protocol)?;
        Some(format!("node {} supports protocol {newest} at most", sites.name(&one.node)))
    };
    info.validators.iter().filter_map(line).collect()
}

/// The state of a validator, as the predicate of a sentence.
pub fn state(validator: &ValidatorInfo) -> String {
    let state = match validator.state.as_str() {
        "signing" => "signs",
        "syncing" => "is syncing",
        "no_signing_memory" => "has no signing memory",
        "waiting" => "answers, but does not sign",
        "silent" => "does not answer",
        unknown => unknown,
    };
    match validator.signs_in_seconds {
        Some(seconds) => format!("{state}, and signs again in about {seconds} s"),
        None => state.to_owned(),
    }
}
