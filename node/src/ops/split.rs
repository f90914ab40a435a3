//! Text about a possible split: peers report a committee recovery that this node has missed.

use data_encoding::HEXLOWER;
use weft_core::machine::{RecoveryReport, SplitStatus};

/// Reporters that a text names.
const NAMED_MAX: usize = 4;

/// State of a validator that asks the others after an outage.
pub(crate) const ASKING: &str = "signing paused: after an outage, this validator asks the others \
    whether a recovery has replaced it; wait for at most 10 s";

/// The reports with their effect and the next step; `None` without reports.
pub(crate) fn describe(split: &SplitStatus) -> Option<String> {
    // The reports of validators come first, so that strangers cannot hide them.
    let mut reports = split.reports.clone();
    reports.sort_by_key(|report| !report.awaits_operator);
    let RecoveryReport { epoch, last, file, .. } = reports.first()?;
    let named = reports.iter().take(NAMED_MAX).map(|report| format!("node {}", report.reporter));
    let mut reporters = Vec::from_iter(named).join(", ");
    if let further @ 1.. = reports.len().saturating_sub(NAMED_MAX) {
        reporters += &format!(" and {further} more");
    }
    let effect = match (split.has_stopped, split.awaits_operator()) {
        (true, _) => "this validator has stopped signing",
        (false, true) => "this validator may continue a replaced chain, and is not ready",
        (false, false) => "any peer can invent such a report, so this node continues",
    };
    Some(format!(
        "a committee recovery that this node lacks is reported by {reporters} (epoch {epoch} after \
         commit {last}, file id {}): {effect}; ask the other operators, then apply their file with \
         `weft committee recover FILE`, or retire this machine if the file replaces it; if the \
         report is false, run `weft committee recover --dismiss`",
        HEXLOWER.encode(file),
    ))
}
