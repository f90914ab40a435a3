//! Frozen bytes of protocol 8: each new payload, and the objects and steps that result.

use alloc::{format, string::String};

use super::{
    super::evidence::evidence_of,
    offers::{described, revised},
    rules::{confirm, published_name, selector},
    *,
};
use crate::{
    agreement::MemberEvidence,
    digest::GenesisId,
    fuzz::Golden,
    recovery::RecoveryTerms,
    time::Span,
    tx::{CountConsent, DeviceOperation, RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep},
    units::Round,
};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/protocol_8.txt");
const GOLDEN: Golden = Golden::new(
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/protocol_8.txt")),
    200,
);

fn samples() -> Vec<(String, Vec<u8>)> {
    let mut net = Network::newest();
    let grant = published_name(&mut net, None);
    let offer = net.run(SELLER, described(DAY, 3)).unwrap();
    let consent = Some(CountConsent { key: key(CARRIER), signature: rotation(CARRIER).proof });
    let start = CountStart { consent, ..count_start(CARRIER) };
    let message = start.message(&GenesisId([1; 32]), &address(BUYER), Sequence(2));
    let whole = body(CARRIER, 0, bundle(vec![member("box/temp", 1, "x"); 3]));
    let (evidence, _) = evidence_of(&whole, Time::ZERO, Outcome::Applied, Round(2));
    let evidence = MemberEvidence { opening: whole.opening(1).unwrap(), evidence };
    let payloads = [
        (SELLER, described(DAY, 3)),
        (SELLER, revised(offer, 0, DAY, 4)),
        (BUYER, Payload::CountStart(start.into())),
        (CARRIER, whole.payload),
        (CARRIER, Payload::Data(data("y"))),
        (BUYER, end_count(CARRIER)),
        (BUYER, selector("box#temp,room=1", DAY)),
        (LAB, confirm(grant)),
        (LAB, call(BodyId::ZERO, CallInput::MemberEvidence(evidence.into()))),
    ];
    let mut samples = vec![("consent-message".into(), message.to_vec())];
    for (by, payload) in payloads {
        let bytes = payload.to_bytes();
        assert_eq!(payload.is_known_in(7), bytes[0] == 0);
        samples.push((format!("payload-{}", bytes[0]), bytes));
        net.wait(10);
        let sequence = net.sequence(by);
        net.submit(&body(by, sequence, payload));
    }
    let agreement = add_other_objects(&mut net);
    let objects = net.store().all(Table::Object).into_iter();
    let new = objects.filter(|(_, bytes)| bytes[0] == 26 || bytes[0] > 28);
    samples.extend(
        new.map(|(key, bytes)| (format!("object-{}", bytes[0]), [&key, &bytes[..]].concat())),
    );
    let (_, halt) = net.archive().steps(&agreement, 0, 10).pop().unwrap();
    samples.push(("step-halt".into(), halt.to_bytes()));
    samples
}

/// Adds a restart of sequences, a pending recovery, a halt and a refusal. Returns an agreement.
fn add_other_objects(net: &mut Network) -> BodyId {
    net.submit(&body(CARRIER, 1 << 60, Payload::Data(data("z"))));
    net.run(SELLER, update(CARRIER, None, DeviceOperation::SetKey(rotation(100)))).unwrap();
    let terms = RecoveryTerms::new(vec![address(LAB)], 1, Span::from_millis(DAY), true).unwrap();
    net.run(BUYER, Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(terms))).unwrap();
    let step = RecoveryStep::Approve(Some(key(101).id()));
    net.run(
        LAB,
        Payload::RecoveryApproval(RecoveryApproval { account: address(BUYER), step }.into()),
    )
    .unwrap();
    let agreement = net.start(net.spec());
    net.run(SELLER, say(agreement, timer(HOUR, ""))).unwrap();
    net.halt(2 * HOUR);
    net.change_config(|config| config.members = Some(address(SELLER)));
    net.submit(&body(9, 0, count(9)));
    agreement
}

#[test]
fn payloads_objects_and_steps_have_their_frozen_bytes() {
    let samples = samples();
    GOLDEN.check(&samples);
    assert!(
        (29..=36).all(|kind| samples.iter().any(|(name, _)| *name == format!("object-{kind}")))
    );
}

#[test]
#[ignore = "writes a file; only for a new sample"]
fn freeze() {
    std::fs::write(PATH, GOLDEN.render(&samples())).unwrap();
}
