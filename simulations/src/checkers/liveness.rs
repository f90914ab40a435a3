//! C7 and C15: after all faults have ended, every acknowledged body gets a settled outcome.

use std::collections::BTreeSet;

use super::{Rule, Violation, expect};
use crate::world::Node;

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
