//! Verification of an agreement proof in parts, so that memory does not grow with its steps.
//!
//! ```text
//! verify(committee, state proof)  -> agreement, module code, target
//! replay(target, cursor, steps)   -> steps with effects and calls of the module, next cursor
//! ```
//!
//! Target and cursor are encoded agreements, which the page passes on unchanged. Byte strings in
//! results are base64.
//!
//! Invariant: steps are proven only by a result with `complete`. Together, the two functions accept
//! the same proofs as [`AgreementProof::verify`].
//!
//! Left out on purpose: an engine. The page repeats each call with the engine of the browser.

mod object_view;
mod step_view;
#[cfg(test)]
mod tests;

use data_encoding::BASE64;
use serde::Serialize;
use weft_client::offline::OfflineError;
use weft_core::{
    address::NetworkKind,
    agreement::{Agreement, AgreementProof, RESULT_RESERVED, ReplayError, Status, Step, Topic},
    codec::{Decode as _, Encode as _, Reader},
    digest::BodyId,
    keys::DeviceVerifier,
    object::{Object, ObjectKey},
    time::Time,
};

use self::{object_view::AgreementView, step_view::StepView};
use crate::{
    state::read_evidence,
    verdict::{Refusal, to_json},
};

/// The verified statements of the state proof. Times are milliseconds since the Unix epoch.
#[derive(Serialize)]
struct ProofView {
    genesis: String,
    label: String,
    /// The epoch to which the handovers lead.
    epoch: u32,
    commit: u64,
    time: u64,
    agreement: AgreementView,
    /// The stored code of the module.
    code: String,
    topics: Topics,
    /// The first argument of [`replay`].
    target: String,
    /// The bytes of the proof file before its steps.
    file_start: String,
}

/// The result of some steps.
#[derive(Serialize)]
struct ReplayView {
    steps: Vec<StepView>,
    /// Present if the last of the steps ends the agreement, and thereby removes terms and state.
    topics: Option<Topics>,
    /// The second argument of the next [`replay`].
    cursor: String,
    /// Whether all steps so far give the proven agreement.
    complete: bool,
}

/// Inputs of the function `describe` of the module.
#[derive(Serialize)]
struct Topics {
    terms: Option<String>,
    state: Option<String>,
    result: Option<String>,
}

/// Verifies the state proof of an agreement and its module. Arguments: a genesis or committee file,
/// the encoded handovers after it in one sequence, the proof, and the id as text.
pub(crate) fn verify([trusted, handovers, proof, id]: [&[u8]; 4]) -> String {
    to_json(read_evidence([trusted, handovers, proof]).and_then(|(trust, proof)| {
        let id: BodyId = String::from_utf8_lossy(id).parse().map_err(Refusal::argument)?;
        let file = AgreementProof { state: proof, steps: Vec::new() };
        let state = file.state.verify(&trust.config.committee, trust.network(), &DeviceVerifier);
        let state = state.map_err(OfflineError::from)?;
        let Some(Object::Agreement(agreement)) = state.object(&ObjectKey::agreement(&id)) else {
            return Err(ReplayError::Incomplete.into());
        };
        let Some(Object::Module(module)) = state.object(&ObjectKey::module(&agreement.spec.module))
        else {
            return Err(ReplayError::Incomplete.into());
        };
        let mut target = trust.kind.to_bytes();
        agreement.encode(&mut target);
        Ok(ProofView {
            genesis: trust.genesis.to_string(),
            label: trust.label.clone(),
            epoch: trust.config.number,
            commit: state.commit.0,
            time: state.time.as_millis(),
            agreement: AgreementView::of(agreement, state.time, trust.kind),
            code: BASE64.encode(&module.code),
            topics: Topics::of(agreement, agreement.status, state.time),
            target: BASE64.encode(&target),
            file_start: BASE64.encode(&file.to_bytes()),
        })
    }))
}

/// Applies steps. Arguments: the target of [`verify`], the last cursor or nothing, and the next
/// encoded steps in one sequence.
pub(crate) fn replay([target, cursor, steps]: [&[u8]; 3]) -> String {
    to_json(apply_steps(Reader::new(target), cursor, Reader::new(steps)))
}

fn apply_steps(
    mut target: Reader<'_>,
    cursor: &[u8],
    mut steps: Reader<'_>,
) -> Result<ReplayView, Refusal> {
    let kind = NetworkKind::decode(&mut target).map_err(Refusal::argument)?;
    let proven = Agreement::from_reader(target).map_err(Refusal::argument)?;
    let mut views = Vec::new();
    let mut topics = None;
    let mut replayed = if cursor.is_empty() {
        let first = read_step(&mut steps, 0)?;
        let proposed = Agreement::proposed(&first).ok_or(ReplayError::Incomplete)?;
        views.push(StepView::of(0, &first, &proposed, &[], kind));
        proposed
    } else {
        Agreement::from_bytes(cursor).map_err(Refusal::argument)?
    };
    while steps.remaining() > 0 {
        let number = replayed.steps;
        let before = replayed.clone();
        let step = read_step(&mut steps, number)?;
        let effects = replayed.apply(&step).map_err(|error| ReplayError::Step(number, error))?;
        views.push(StepView::of(number, &step, &before, &effects, kind));
        topics = replayed.has_ended().then(|| Topics::of(&before, replayed.status, step.time));
    }
    let complete = replayed.steps >= proven.steps;
    if complete && !proven.matches_replay(replayed.clone()) {
        return Err(ReplayError::History.into());
    }
    Ok(ReplayView { steps: views, topics, cursor: BASE64.encode(&replayed.to_bytes()), complete })
}

fn read_step(steps: &mut Reader<'_>, number: u64) -> Result<Step, Refusal> {
    Step::decode(steps)
        .map_err(|error| Refusal::history(format_args!("step {number} is invalid: {error}")))
}

impl Topics {
    /// The topics for the terms and the state of `agreement`, and for the result in `status`.
    fn of(agreement: &Agreement, status: Status, now: Time) -> Self {
        let input = |topic| BASE64.encode(&agreement.input(now, &topic));
        Self {
            terms: (!agreement.has_ended()).then(|| input(Topic::Terms)),
            state: (agreement.status == Status::Active).then(|| input(Topic::State)),
            result: match status {
                Status::Ended { result, .. } if result < RESULT_RESERVED => {
                    Some(input(Topic::Result(result)))
                }
                _ => None,
            },
        }
    }
}
