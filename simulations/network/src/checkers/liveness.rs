//! C7 and C15: after all faults have ended, every acknowledged body gets a settled outcome.

use std::collections::BTreeSet;

use weft_core::{machine::LogEntry, params::ATTACHMENTS_MAX};

use super::{Rule, Violation, expect, integrity::log};
use crate::world::{Node, clients::Finals};

/// C7: each body that any node acknowledged has a settled outcome in the chain of `node`. A
/// snapshot can have skipped that commit, so the reports of `all` nodes count; by C1 they agree.
pub fn acknowledged_are_ordered<'a>(
    node: &Node,
    all: impl Iterator<Item = &'a Node>,
) -> Result<(), Violation> {
    let all = Vec::from_iter(all);
    let last = node.events().commits.last().map(|last| last.record.index);
    let outcomes = all.iter().flat_map(|other| other.events().settled());
    let settled: BTreeSet<_> =
        outcomes.filter(|(_, commit)| Some(*commit) <= last).map(|(body, _)| body).collect();
    for other in all {
        for id in &other.events().acknowledged {
            let body = other.events().bodies.get(id);
            expect(Rule::C7Liveness, body.is_some_and(|body| settled.contains(&body.id)), || {
                let by = other.address();
                let on = node.address();
                format!(
                    "{by} acknowledged {id}, and its body has no settled outcome on {on}: {body:?}"
                )
            })?;
        }
    }
    Ok(())
}

/// Counts the attachments of `node` that are neither ordered nor stale, although their bodies have
/// as many settled attachments as a node accepts.
pub(super) fn redundant_attachments(node: &Node, finals: &Finals) -> usize {
    let is_redundant = |entry: &LogEntry| {
        let leaves = finals.bodies.get(&entry.body).map_or(&[][..], Vec::as_slice);
        leaves.iter().filter(|leaf| !leaf.outcome.is_void()).count() >= ATTACHMENTS_MAX
            && leaves.iter().all(|leaf| leaf.tx != entry.id)
            && !node.events().stale.contains(&entry.id)
    };
    log(node).into_iter().filter(is_redundant).count()
}
