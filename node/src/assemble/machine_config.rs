//! Limits and start conditions of the machine, as they follow from the settings.

use std::path::PathBuf;

use weft_core::{
    ingest::QueueLimits,
    machine::{History, Limits, Machine},
    units::Round,
};

use crate::ops::{
    chain_marker::ChainMarker,
    config::Config,
    peer_check::{PeerCheck, describe_missing_chain},
};

/// Guards a start with an empty or old store. Returns the data directory if its chain marker is
/// due, and the check of the peers.
pub(super) fn join(machine: &mut Machine, config: &Config) -> (Option<PathBuf>, PeerCheck) {
    let may_start_chain = ChainMarker::read(&config.node.data_dir) != Some(ChainMarker::Started);
    let has_members = config.site.as_ref().is_some_and(|site| !site.members.is_empty());
    machine.join(has_members || !config.p2p.peers.is_empty(), may_start_chain);
    if config.site.is_some() {
        machine.allow_rest();
    }
    let is_new_chain = may_start_chain && machine.status().round == Round::ZERO;
    let peer_check = PeerCheck::begin(machine, config, is_new_chain);
    let status = machine.submission_status();
    if status.lacks_chain {
        tracing::warn!("{}", describe_missing_chain(&status));
    }
    (may_start_chain.then(|| config.node.data_dir.clone()), peer_check)
}

/// Queue limits that follow from the settings.
pub(super) fn queue_limits(config: &Config) -> QueueLimits {
    QueueLimits {
        event_bytes_max: usize::try_from(config.p2p.receive_bytes).unwrap_or(usize::MAX),
        batch_max: config.ingest.batch_max,
        inputs_max: config.machine.queue,
        submissions_max: config.api.submissions_max,
        group_max: config.machine.group_max,
        ..QueueLimits::default()
    }
}

pub(super) fn limits(config: &Config) -> Limits {
    let history =
        if config.node.archive { History::All } else { History::For(config.node.retention.span()) };
    Limits {
        history,
        protocol_max: config.machine.protocol_max,
        recovery_after: config.machine.recovery_after.span(),
        live_bytes_max: config.machine.live_bytes,
        waiting_bytes_max: config.machine.waiting_bytes,
        waiting_bytes_per_peer: config.machine.waiting_bytes / 4,
        take_bytes_per_s: config.machine.take_bytes_per_s,
        take_bytes_burst: config.machine.take_bytes_per_s / 8,
        queue_bytes_max: config.machine.take_bytes_per_s,
        peers_target: config.p2p.peers_target,
        peers_max: config.p2p.peers_max,
        ..Limits::default()
    }
}
