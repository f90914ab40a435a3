//! Stored steps: reads the steps of an agreement that a node has, and reports the pruned ones.

use std::ops::Range;

use weft_api::{NodeClient, codes};
use weft_core::agreement::{Agreement, Step};

use super::session::{STEP_PATIENCE, missing_step};
use crate::Error;

/// Entry in the course of an agreement.
pub(crate) enum Stored {
    /// The numbers of steps that the node lacks.
    Pruned(Range<u64>),
    /// A step with its number.
    Step(u64, Box<Step>),
}

/// Visits all steps that `agreement` counts, in order.
pub(crate) async fn visit<E: From<Error>>(
    node: &NodeClient,
    agreement: &Agreement,
    mut visitor: impl FnMut(Stored) -> Result<(), E>,
) -> Result<(), E> {
    let id = &agreement.id;
    let count = agreement.steps;
    let mut next = 0;
    while next < count {
        let from = next;
        match node.agreement_steps(id, from, Some(STEP_PATIENCE)).await {
            Err(error) if error.has_code(codes::PRUNED) => {
                next = node.next_stored_step(id, from + 1).await.map_err(Error::from)?.min(count);
                visitor(Stored::Pruned(from..next))?;
            }
            page => {
                for (number, step) in
                    page.map_err(Error::from)?.into_iter().take_while(|(number, _)| *number < count)
                {
                    next += 1;
                    visitor(Stored::Step(number, step.into()))?;
                }
            }
        }
        if next == from {
            return Err(missing_step(from).into());
        }
    }
    Ok(())
}
