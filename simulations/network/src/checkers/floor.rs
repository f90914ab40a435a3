//! C10: the floor of the log advances.

use weft_core::{
    machine::{Archive, LogEntry, Reads as _},
    units::Position,
};

use super::{Rule, Violation, expect, integrity};
use crate::world::Node;

/// C10: an idle node has pruned its log up to its oldest commit, and stores no transaction that
/// would stop the floor later. Short runs prune little, so they rely on the second condition.
pub(super) fn floor_advances(node: &Node) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let first = node.store().log(Position::ZERO, 1).pop();
    let expired = first.filter(|first| archive.is_below(&first.id));
    expect(Rule::C10Bounds, expired.is_none(), || {
        format!("the log of {} begins with the expired {expired:?}", node.address())
    })?;
    has_no_far_anchor(node)
}

/// C10: no anchor in the log lies further ahead than an anchor may be old.
pub(super) fn has_no_far_anchor(node: &Node) -> Result<(), Violation> {
    let Some(status) = node.status() else { return Ok(()) };
    let archive = Archive::new(node.store());
    let log = integrity::log(node);
    let round = status.round.max(status.heard.unwrap_or_default());
    let reach = round.count() + archive.horizons().at(round).anchor_lag(round);
    let far = log.iter().find(|entry| entry.attachment.anchor.round.count() > reach);
    let Some(LogEntry { position, attachment, .. }) = far else { return Ok(()) };
    let node = node.address();
    let anchor = attachment.anchor.round.count();
    let round = round.count();
    let what = format!(
        "the floor of the log of {node} cannot pass position {position}: its anchor has round \
         {anchor}, and the network round {round}"
    );
    Err(Violation::new(Rule::C10Bounds, what))
}
