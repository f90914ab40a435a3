//! Tests of the encodings of agreements, and of the compute budget.

use alloc::{string::ToString as _, vec, vec::Vec};

use bytes::Bytes;

use super::*;
use crate::{
    address::Address,
    codec::{Decode as _, Encode as _},
    device::{Actions, RetiredDevice},
    digest::{BodyId, KeyId, ModuleId},
    object::Object,
    time::Time,
    tx::{
        AgreementCall, AgreementProposal, AgreementSettlement, AgreementTopUp, AgreementVote,
        CallInput, ContentType, Data, Payload, StreamName,
    },
    units::CommitIndex,
};

fn address(number: u8) -> Address {
    Address::of(KeyId([number; 32]))
}

fn spec() -> Spec {
    let party = |number| Party { address: address(number), must_accept: true, deposit: Amount(7) };
    Spec {
        module: ModuleId([9; 32]),
        parties: vec![party(1), party(2)],
        devices: vec![Pledge { device: address(3), party: 1 }],
        sources: vec![Source { account: address(4), stream: StreamName::parse("t").unwrap() }],
        arbiters: vec![address(5)],
        arbiters_required: 1,
        terms: Bytes::from_static(&[0xaa]),
        state_limit: 4,
        timers: 2,
        deadline: Time::from_millis(0x20),
        end: Time::from_millis(0x30),
    }
}

fn step(action: Action) -> Step {
    let (commit, time) = (CommitIndex(1), Time::from_millis(0x10));
    Step { commit, time, body: Some(BodyId([8; 32])), action }
}

#[test]
fn module_input_is_frozen() {
    let proposal = step(Action::Propose { spec: spec().into(), bond: Amount(1) });
    let mut agreement = Agreement::proposed(&proposal).unwrap();
    agreement.apply(&step(Action::Accept(0))).unwrap();
    let stream = StreamName::parse("t").unwrap();
    let data = Data { stream, content_type: ContentType::RAW, bytes: Bytes::from_static(b"4") };
    let now = Time::from_millis(0x11);
    let event = agreement.live_reading(&address(4), &data, Time::ZERO, now).unwrap();
    let long = |value: u8| [value, 0, 0, 0, 0, 0, 0, 0];
    let head = [&long(0x11)[..], &long(0x11), &long(0x30), &[2, 1], &long(7), &[0], &long(0)];
    let head = [&head.concat()[..], &[1, 0, 0xaa, 0, 0]].concat();
    let readings = [&[3, 0, 0, 255][..], &long(0x11), &[1, 0], &long(0x11), &[42, 0, 1, 0, 0, 0]];
    assert_eq!(agreement.input(now, &event), [&head[..], &readings.concat(), b"4"].concat());
    let statement = agreement.statement(&address(5), Bytes::from_static(b"x"));
    let expected = [&head[..], &[2, 128], &[5; 32], &[1, 0], b"x"].concat();
    assert_eq!(agreement.input(now, &statement), expected);
    assert_eq!(agreement.input(now, &Topic::Reason(0x0102)), [&head[..], &[3, 2, 1]].concat());
    assert_eq!(agreement.live_reading(&address(1), &data, now, now), None, "no source");
}

#[test]
fn answer_encoding_is_frozen() {
    let effects = vec![
        Effect::Pay { from: 0, to: 1, amount: Amount(2) },
        Effect::Transfer { device: 3, to: 4 },
        Effect::Grant { device: 5, to: 6, actions: Actions::COMMAND, expiry: Time::from_millis(7) },
        Effect::Notify { level: Level::Warning, text: "a".to_string() },
    ];
    let bytes = [
        &[2, 9, 0, 4][..],
        &[1, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0],
        &[2, 3, 4],
        &[3, 5, 6, 2, 0, 7, 0, 0, 0, 0, 0, 0, 0],
        &[4, 1, 1, b'a'],
    ];
    let answer = Answer::End { result: 9, effects };
    assert_eq!(Answer::from_bytes(&bytes.concat()).as_ref(), Ok(&answer));
    assert_eq!(answer.to_bytes(), bytes.concat());
}

#[test]
fn invalid_answers_do_not_decode() {
    let end = |result, effects: Vec<Effect>| Answer::End { result, effects }.to_bytes();
    let notify = |text: &str| Effect::Notify { level: Level::Info, text: text.to_string() };
    let member = Effect::Grant { device: 0, to: 0, actions: Actions::MEMBER, expiry: Time::ZERO };
    for bytes in [
        end(RESULT_RESERVED, Vec::new()),
        end(0, vec![Effect::Transfer { device: 0, to: 0 }; EFFECTS_MAX + 1]),
        end(0, vec![notify("a"); NOTIFICATIONS_MAX + 1]),
        end(0, vec![notify("\u{1b}[2J")]),
        end(0, vec![notify(&"a".repeat(NOTIFICATION_BYTES_MAX + 1))]),
        end(0, vec![member]),
        vec![0, 1, 0, 0],
    ] {
        assert!(Answer::from_bytes(&bytes).is_err(), "{bytes:?}");
    }
    let vote = AgreementSettlement { agreement: BodyId::ZERO, effects: vec![notify("a")] };
    assert!(Payload::from_bytes(&Payload::AgreementSettlement(vote.into()).to_bytes()).is_err());
}

#[test]
fn invalid_specifications_do_not_decode() {
    assert_eq!(Spec::from_bytes(&spec().to_bytes()), Ok(spec()));
    let changes: [fn(&mut Spec); 11] = [
        |spec| spec.parties.clear(),
        |spec| spec.parties[0].must_accept = false,
        |spec| spec.parties[1].address = address(1),
        |spec| spec.arbiters[0] = address(2),
        |spec| spec.arbiters_required = 0,
        |spec| spec.arbiters_required = 2,
        |spec| spec.devices[0].device = address(1),
        |spec| spec.devices[0].party = 2,
        |spec| spec.sources.push(spec.sources[0].clone()),
        |spec| spec.timers = TIMERS_MAX + 1,
        |spec| spec.deadline = Time::from_millis(0x31),
    ];
    for change in changes {
        let mut spec = spec();
        change(&mut spec);
        assert!(Spec::from_bytes(&spec.to_bytes()).is_err(), "{spec:?}");
    }
}

#[test]
fn each_byte_of_a_step_changes_the_history() {
    let proposal = step(Action::Propose { spec: spec().into(), bond: Amount(1) });
    let (bytes, history) = (proposal.to_bytes(), Agreement::proposed(&proposal).unwrap().history);
    for at in 0..bytes.len() {
        let mut altered = bytes.clone();
        altered[at] ^= 1;
        let other = Step::from_bytes(&altered).ok().and_then(|step| Agreement::proposed(&step));
        assert_ne!(other.map(|other| other.history), Some(history), "byte {at}");
    }
}

#[test]
fn expensive_bodies_leave_budget_for_cheap_ones() {
    let (cheap, dear) =
        (ComputeBudget::call_cost(7_000, 500), ComputeBudget::call_cost(FUEL_MAX, 0));
    let load = ComputeBudget::load_cost(STORED_CODE_BYTES_MAX);
    let (mut budget, mut spent) = (ComputeBudget::default(), 0);
    for ms in 1..=1_000 {
        budget = budget.at(Time::from_millis(ms));
        while budget.admits(dear) {
            budget.charge(dear);
            spent += dear;
        }
        assert!(budget.admits(cheap + load) && budget.admits_timer(), "after {ms} ms");
    }
    assert!((80_000_000..=96_000_000).contains(&spent), "{spent} in one second");
}

#[test]
fn fair_queueing_counts_all_cost_that_a_payload_shows() {
    let input = CallInput::Statement(Bytes::new());
    let call = |fuel| AgreementCall { agreement: BodyId::ZERO, fuel, input: input.clone() };
    let bytes = |fuel| Payload::AgreementCall(call(fuel).into()).fuel_bytes();
    assert_eq!([bytes(0), bytes(FUEL_MAX)], [10_304, 510_304]);
    let proposal = |timers| AgreementProposal { fuel: 0, spec: Spec { timers, ..spec() } };
    let bytes = |timers| Payload::AgreementProposal(proposal(timers).into()).fuel_bytes();
    assert_eq!(bytes(2) - bytes(0), 45_000);
}

#[test]
fn bytes_of_protocol_7_are_frozen() {
    let le = |number: u64| number.to_le_bytes();
    let (agreement, amount, expiry) = (BodyId([1; 32]), Amount(2), Time::from_millis(u64::MAX));
    let settlement = AgreementSettlement { agreement, effects: Vec::new() };
    let vote = AgreementVote { settlement, expiry, deposits: vec![amount] };
    for (payload, bytes) in [
        (
            Payload::AgreementVote(vote.into()),
            [&[31, 51, 0, 0, 0][..], &[1; 32], &[0], &[255; 8], &[1, 0], &le(2)].concat(),
        ),
        (
            Payload::AgreementTopUp(AgreementTopUp { agreement, amount }),
            [&[32, 40, 0, 0, 0][..], &[1; 32], &le(2)].concat(),
        ),
    ] {
        assert_eq!(
            (payload.to_bytes(), payload.is_known_in(6), payload.is_known_in(7)),
            (bytes, false, true)
        );
    }
    let (member, sold) = (Member::Party(0), vec![Member::Arbiter(1)]);
    let vote = step(Action::ExpiringVote { member, effects: Vec::new(), expiry, sold });
    assert_eq!(vote.to_bytes()[48..], [&[6, 0, 0][..], &[255; 8], &[1, 0, 129]].concat());
    assert_eq!(
        step(Action::TopUp { party: 3, amount }).to_bytes()[48..],
        [&[7, 3][..], &le(2)].concat()
    );
    let retired =
        Object::RetiredDevice(RetiredDevice { owner: address(4), generation: 5, since: expiry });
    assert_eq!(
        retired.to_bytes(),
        [&[28][..], &address(4).to_bytes(), &[5, 0, 0, 0], &[255; 8]].concat()
    );

    let mut object =
        Agreement::proposed(&step(Action::Propose { spec: spec().into(), bond: amount })).unwrap();
    object.votes.push(SettlementVote { member, digest: [9; 32] });
    let mut expected = object.to_bytes();
    object.vote_periods.insert(member, VotePeriod { cast: Time::from_millis(6), expiry });
    expected[32 + spec().to_bytes().len()] += 4;
    let after_votes = expected.windows(32).rposition(|bytes| bytes == [9; 32]).unwrap() + 32;
    expected.splice(after_votes..after_votes, [le(6), [255; 8]].concat());
    assert_eq!(object.to_bytes(), expected);
}
