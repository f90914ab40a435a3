//! C16: restarts are idempotent.

use weft_core::{machine::Status, time::Time};

use super::{Rule, Violation, expect};
use crate::world::Node;

/// C16: a machine restored from the store has the state of the running one. So a node that loses
/// power during its start loses nothing by starting again.
pub fn restart_keeps_the_state(node: &Node, now: Time) -> Result<(), Violation> {
    let Some(running) = node.status() else { return Ok(()) };
    let state = |status: &Status| {
        (status.next, status.committed, status.lowest, status.unordered, status.round)
    };
    let first = node.restored(now);
    let second = node.restored(now);
    for restored in [first, second] {
        expect(Rule::C16Recovery, state(&restored) == state(running), || {
            let was = state(running);
            let is = state(&restored);
            format!("{} has the state {was:?} and would restart with {is:?}", node.address())
        })?;
    }
    Ok(())
}
