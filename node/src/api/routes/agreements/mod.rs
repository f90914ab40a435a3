//! Agreement API: agreements, their steps, modules and proofs (docs/spec/agreements.md).
//!
//! State and steps of an agreement contain readings, so these routes need a token for all content.
//!
//! Left out on purpose: the execution of modules. Clients run `describe` themselves.

mod objects;
mod proofs;
mod publications;
mod step_view;
mod steps;
mod template_view;

pub(super) use self::step_view::StepView;

use data_encoding::BASE64;
use weft_core::{
    agreement::{Action, Agreement, Spec, Status},
    codec::Encode,
    digest::BodyId,
    machine::Archive,
};

use super::Routes;
use crate::api::http::problem::Problem;

/// Most steps of a proposal that are replayed. Only repeated votes give more than ten.
const PROPOSAL_STEPS_MAX: u64 = 256;

pub(super) fn routes() -> Routes {
    let groups = [objects::routes(), publications::routes(), steps::routes(), proofs::routes()];
    groups.into_iter().flatten().collect()
}

/// Returns the specification of an agreement, from the ledger or else from its first step.
pub(super) fn stored_spec(archive: Archive<'_>, id: &BodyId) -> Option<Spec> {
    archive.agreement(id).map(|agreement| agreement.spec).or_else(|| proposed_spec(archive, id))
}

/// Returns the specification in the first step, which always has the terms.
fn proposed_spec(archive: Archive<'_>, id: &BodyId) -> Option<Spec> {
    match archive.steps(id, 0, 1).pop()?.1.action {
        Action::Propose { spec, .. } => Some(*spec),
        _ => None,
    }
}

/// Replays a proposal that never started. Such a proposal leaves the ledger right after its end.
fn unstarted(archive: Archive<'_>, id: &BodyId) -> Option<Agreement> {
    let step = |number| archive.steps(id, number, 1).pop().filter(|(found, _)| *found == number);
    let mut agreement = Agreement::proposed(&step(0)?.1)?;
    while agreement.status == Status::Proposed && agreement.steps < PROPOSAL_STEPS_MAX {
        agreement.apply(&step(agreement.steps)?.1).ok()?;
    }
    let Status::Ended { at, .. } = agreement.status else { return None };
    agreement.kept_until = Some(at);
    agreement.start.is_none().then_some(agreement)
}

/// Whether the stored step `number` ended its agreement.
pub(super) fn is_last_step(archive: Archive<'_>, id: &BodyId, number: u64) -> bool {
    let next = number.saturating_add(1);
    match archive.agreement(id) {
        Some(agreement) => agreement.has_ended() && agreement.steps == next,
        // The ledger removes ended agreements only.
        None => archive.steps(id, next, 1).is_empty(),
    }
}

fn no_agreement(id: &BodyId) -> Problem {
    Problem::not_found(format!(
        "no agreement {id}: it is not final yet, never started, or ended more than 30 days ago; \
         see `weft agree list`"
    ))
}

fn base64(value: &impl Encode) -> String {
    BASE64.encode(&value.to_bytes())
}
