//! Tests of the replay in parts. `testing/browser/agreements.py` verifies proofs of a real node.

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
    let step =
        |action| Step { commit: CommitIndex(1), time: NOW, body: Some(BodyId([8; 32])), action };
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
    let call = [agreements[2].input(NOW, event), answer.to_bytes()].map(|one| BASE64.encode(&one));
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
