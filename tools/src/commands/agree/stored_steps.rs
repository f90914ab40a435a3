//! Stored steps: reads the steps of an agreement that a node has, and reports the pruned ones.

use std::ops::Range;

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_api::{NodeClient, codes};
use weft_core::agreement::{Action, Agreement, Event, Step};
use weft_sdk::{
    Client, StepLine,
    agreements::{
        rules::Rules,
        session::{STEP_PATIENCE, apply, missing_step},
    },
};
use weft_text::format::missing_text;

use crate::failure::{Exit, Failure};

/// Entry in the course of an agreement.
enum Stored {
    /// The numbers of steps that the node lacks.
    Pruned(Range<u64>),
    /// A step with its number.
    Step(u64, Box<Step>),
}

/// Passes the lines of the stored steps to `visit`, and one for each range of pruned steps.
pub(super) async fn lines(
    client: &Client,
    id: &str,
    mut visit: impl FnMut(&StepLine) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let node = client.node();
    let agreement = &client.internal().find_agreement(id).await?;
    let rules = Rules::fetch(node, &agreement.spec.module).await?;
    let mut replayed = None;
    visit_steps(node, agreement, |entry| {
        let lines = match (entry, &mut replayed) {
            (Stored::Pruned(numbers), _) => {
                replayed = None;
                vec![StepLine::pruned(&numbers, agreement)]
            }
            (Stored::Step(0, step), _) => {
                let proposal = Agreement::proposed(&step).ok_or_else(|| missing_step(0))?;
                rules.lines(&step, &[], replayed.insert(proposal))
            }
            (Stored::Step(number, step), Some(state)) => {
                let effects = apply(state, number, &step)?;
                rules.lines(&step, &effects, state)
            }
            (Stored::Step(number, step), None) => {
                rules.lines_without_replay(&step, agreement, number + 1 == agreement.steps)
            }
        };
        lines.iter().try_for_each(&mut visit)
    })
    .await
}

/// The key of a door code, which the landlord has stated.
pub(super) async fn door_key(client: &Client, id: &str) -> Result<[u8; 32], Failure> {
    let agreement = client.internal().find_agreement(id).await?;
    let mut key = None;
    let mut pruned = None;
    visit_steps(client.node(), &agreement, |entry| {
        match entry {
            Stored::Pruned(numbers) => pruned = Some(numbers),
            Stored::Step(_, step) => {
                if let Action::Run { event: Event::Statement { text, .. }, .. } = &step.action {
                    key = key.or_else(|| stated_key(text));
                }
            }
        }
        Ok(())
    })
    .await?;
    key.ok_or_else(|| {
        if let Some(numbers) = &pruned {
            let cause = format!("no stored step states the key, and {}", missing_text(numbers));
            return Failure::new(Exit::NotFound, cause)
                .with_code(codes::PRUNED)
                .next("ask an archive node, or retry at the start of the lease");
        }
        Failure::new(Exit::NotFound, "the landlord has not stated the key")
            .next("retry at the start of the lease; `weft agree show` has the deadline")
    })
}

/// Visits all steps that `agreement` counts, in order.
async fn visit_steps(
    node: &NodeClient,
    agreement: &Agreement,
    mut visitor: impl FnMut(Stored) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let id = &agreement.id;
    let count = agreement.steps;
    let mut next = 0;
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
            return Err(missing_step(from).into());
        }
    }
    Ok(())
}

/// The argument of the statement `key HEX`. The module has compared the key with the terms.
fn stated_key(statement: &[u8]) -> Option<[u8; 32]> {
    let digits = statement.trim_ascii().rsplit(u8::is_ascii_whitespace).next()?;
    HEXLOWER_PERMISSIVE.decode(digits).ok()?.try_into().ok()
}
