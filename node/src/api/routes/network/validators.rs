//! State of the validators, from their checkpoints and reports.

use weft_api::network::{CommitInfo, ValidatorInfo};
use weft_core::{
    committee::Author,
    digest::NodeId,
    machine::{RoundLimits, Status, ValidatorStatus},
    time::Span,
    units::Round,
};

/// The committee counts as stopped after `pause_max` without a commit.
pub(super) fn describe_validators(status: &Status, pause_max: Span) -> Vec<ValidatorInfo> {
    let committee = &status.epoch.current.config.committee;
    // Without new rounds, the last checkpoint of a stopped validator stays recent.
    let is_stopped = status.epoch.standstill >= pause_max;
    let info = |((author, node), validator): ((Author, &NodeId), &ValidatorStatus)| {
        let report = validator.report;
        let state = match report {
            Some(report) if report.is_syncing => "syncing",
            Some(report) if report.lacks_memory => "no_signing_memory",
            None if is_stopped && status.peers.iter().all(|peer| peer.id != *node) => "silent",
            _ if validator.is_signing => "signing",
            Some(_) => "waiting",
            None => "silent",
        };
        let signs_from = report.and_then(|report| report.signs_from).filter(|_| !is_stopped);
        ValidatorInfo {
            place: author.0,
            node: *node,
            weight: committee.weight(author),
            state: state.to_owned(),
            newest_protocol: report.map(|report| report.protocol).or(validator.protocol),
            ready: validator.is_ready,
            commit: report.map(|report| CommitInfo::new(report.commit.index, report.commit.id)),
            signs_in_seconds: signs_from.map(|round| seconds_until(round, status)),
        }
    };
    committee.authors().zip(committee.nodes()).zip(&status.epoch.validators).map(info).collect()
}

/// Estimates the time until the committee reaches `round`, if the load does not change.
fn seconds_until(round: Round, status: &Status) -> u64 {
    let limits = RoundLimits::default().under(&status.epoch.current.config);
    let pause = if status.unordered > 0 { limits.min } else { limits.idle };
    round.since(status.round).unwrap_or(0).saturating_mul(pause.as_millis()).div_ceil(1_000)
}
