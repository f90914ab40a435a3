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

use data_encoding::BASE64;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{Agreement, AgreementProof, RESULT_RESERVED, ReplayError, Status, Step, Topic},
    codec::{Decode as _, Encode as _, Reader},
    digest::BodyId,
    keys::DeviceVerifier,
    object::{Object, ObjectKey},
    time::Time,
};
use weft_device::offline::OfflineError;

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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use weft_core::{
        address::Address,
        agreement::{Action, Answer, Effect, Event, Party, Source, Spec},
        digest::{KeyId, ModuleId},
        tx::{ContentType, Data, StreamName},
        units::{Amount, CommitIndex},
    };

    use super::*;

    const NOW: Time = Time::from_millis(5);

    /// The steps of an agreement that a reading ends, and the agreement after each step.
    fn course() -> (Vec<Step>, Vec<Agreement>) {
        let (address, stream) = (Address::of(KeyId([1; 32])), StreamName::parse("t").unwrap());
        let spec = Spec {
            module: ModuleId([9; 32]),
            parties: vec![Party { address, must_accept: true, deposit: Amount(u64::MAX) }],
            devices: Vec::new(),
            sources: vec![Source { account: address, stream: stream.clone() }],
            arbiters: Vec::new(),
            arbiters_required: 0,
            terms: b"terms".to_vec().into(),
            state_limit: 1,
            timers: 0,
            deadline: NOW,
            end: NOW,
        };
        let step = |action| Step {
            commit: CommitIndex(1),
            time: NOW,
            body: Some(BodyId([8; 32])),
            action,
        };
        let run = |event, answer| step(Action::Run { event, fuel: 7, answer });
        let proposal = step(Action::Propose { spec: spec.into(), bond: Amount(1) });
        let mut agreement = Agreement::proposed(&proposal).unwrap();
        let data = Data { stream, content_type: ContentType::TEXT, bytes: b"8,1".to_vec().into() };
        let reading = agreement.live_reading(&address, &data, NOW, NOW).unwrap();
        let proceed = Answer::Proceed { timer: None, state: vec![3].into(), effects: Vec::new() };
        let effects = vec![Effect::Pay { from: 0, to: 0, amount: Amount(1) }];
        let steps = vec![
            proposal,
            step(Action::Accept(0)),
            run(Event::Start, proceed),
            run(reading, Answer::End { result: 2, effects }),
        ];
        let mut agreements = vec![agreement.clone()];
        for step in &steps[1..] {
            agreement.apply(step).unwrap();
            agreements.push(agreement.clone());
        }
        (steps, agreements)
    }

    fn encode(steps: &[Step]) -> Vec<u8> {
        steps.iter().flat_map(Step::to_bytes).collect()
    }

    fn verdict(proven: &Agreement, cursor: &[u8], steps: &[u8]) -> Value {
        let target = [NetworkKind::Test.to_bytes(), proven.to_bytes()].concat();
        serde_json::from_str(&replay([&target, cursor, steps])).unwrap()
    }

    #[test]
    fn each_division_into_parts_gives_the_same_result() {
        let (steps, agreements) = course();
        let whole = verdict(&agreements[3], &[], &encode(&steps))["proven"].take();
        assert_eq!(whole["complete"], true);
        for cut in 1..steps.len() {
            let first = verdict(&agreements[3], &[], &encode(&steps[..cut]))["proven"].take();
            assert_eq!(first["complete"], false);
            let cursor = BASE64.decode(first["cursor"].as_str().unwrap().as_bytes()).unwrap();
            let rest = verdict(&agreements[3], &cursor, &encode(&steps[cut..]))["proven"].take();
            let parts = [&first, &rest].map(|part| part["steps"].as_array().unwrap().clone());
            assert_eq!(whole["steps"], json!(parts.concat()));
            assert_eq!((&rest["complete"], &rest["topics"]), (&json!(true), &whole["topics"]));
        }
    }

    #[test]
    fn last_step_has_reading_refund_call_and_the_removed_terms() {
        let (steps, agreements) = course();
        let proven = verdict(&agreements[3], &[], &encode(&steps))["proven"].take();
        let last = &proven["steps"][3];
        let reading = json!({ "time": 5, "bytes": 3, "text": "8,1", "thousandths": 8100 });
        assert_eq!(last["readings"], json!([reading]));
        assert_eq!(last["effects"][1]["amount"], (u64::MAX - 1).to_string());
        let Action::Run { event, answer, .. } = &steps[3].action else { panic!("no call") };
        let call =
            [agreements[2].input(NOW, event), answer.to_bytes()].map(|one| BASE64.encode(&one));
        assert_eq!(last["invocation"], json!([call[0], call[1], 7]));
        let terms = BASE64.encode(&agreements[2].input(NOW, &Topic::Terms));
        assert_eq!(proven["topics"]["terms"], terms);
    }

    #[test]
    fn altered_missing_and_further_steps_are_never_complete() {
        let (steps, agreements) = course();
        let bytes = encode(&steps);
        for at in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[at] ^= 1;
            for steps in [&altered[..], &bytes[..at]] {
                assert_ne!(verdict(&agreements[3], &[], steps)["proven"]["complete"], true, "{at}");
            }
        }
        assert_eq!(verdict(&agreements[2], &[], &bytes)["code"], "history");
        assert_eq!(verdict(&agreements[2], &agreements[3].to_bytes(), &[])["code"], "history");
    }
}
