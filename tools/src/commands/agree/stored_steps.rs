//! Stored steps: reads the steps of an agreement that a node has, and reports the pruned ones.

use std::ops::Range;

use weft_client::host::{NodeClient, codes};
use weft_core::agreement::{Agreement, Step};

use super::session::{STEP_PATIENCE, missing_step};
use crate::failure::Failure;

/// Entry in the course of an agreement.
pub(super) enum Stored {
    /// The numbers of steps that the node lacks.
    Pruned(Range<u64>),
    /// A step with its number.
    Step(u64, Box<Step>),
}

/// Visits all steps that `agreement` counts, in order.
pub(super) async fn visit(
    node: &NodeClient,
    agreement: &Agreement,
    mut visitor: impl FnMut(Stored) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (id, count, mut next) = (&agreement.id, agreement.steps, 0);
    while next < count {
        let from = next;
        match node.agreement_steps(id, from, Some(STEP_PATIENCE)).await {
            Err(error) if error.has_code(codes::PRUNED) => {
                next = node.next_stored_step(id, from + 1).await?.min(count);
                visitor(Stored::Pruned(from..next))?;
            }
            page => {
                for (number, step) in page?.into_iter().take_while(|(number, _)| *number < count) {
                    next += 1;
                    visitor(Stored::Step(number, step.into()))?;
                }
            }
        }
        if next == from {
            return Err(missing_step(from));
        }
    }
    Ok(())
}
