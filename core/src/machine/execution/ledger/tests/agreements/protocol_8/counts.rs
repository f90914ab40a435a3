//! Counted streams: who may start and end a count, its bond, and which readings it has.

use super::*;
use crate::{
    count::{CountedStream, ENDED_LIFETIME},
    digest::StreamId,
    tx::CountConsent,
};

pub(super) fn counts(net: &mut Network) -> Vec<CountedStream> {
    net.archive().counts(address(CARRIER), (StreamId::ZERO, BodyId::ZERO)).collect()
}

#[test]
fn a_count_needs_the_issuer_its_owner_or_its_consent() {
    let consent = |signer| {
        let consent = Some(CountConsent { key: key(signer), signature: rotation(signer).proof });
        Payload::CountStart(CountStart { consent, ..count_start(CARRIER) }.into())
    };
    for (by, payload, expected) in [
        (CARRIER, count(CARRIER), Outcome::Applied),
        (SELLER, count(CARRIER), Outcome::Applied),
        (BUYER, count(CARRIER), Outcome::NotYours),
        (BUYER, consent(CARRIER), Outcome::Applied),
        (BUYER, consent(BUYER), Outcome::NotYours),
    ] {
        let mut net = Network::newest();
        net.run(SELLER, claim(CARRIER, None)).unwrap();
        assert_eq!(net.outcome(by, payload), expected);
        assert_eq!(counts(&mut net).len(), usize::from(expected == Outcome::Applied));
    }
}

#[test]
fn each_applied_reading_of_the_stream_is_one_leaf() {
    let mut net = Network::newest();
    net.post(Payload::Data(data("before")));
    net.run(CARRIER, count(CARRIER)).unwrap();
    let agreement = net.start(net.spec());
    net.post(Payload::Data(data("plain")));
    net.post(call(agreement, CallInput::Reading(data(proceed(&[])))));
    net.post(bundle(vec![
        member("box/temp", 1, "a"),
        member("other", 1, "b"),
        member("box/temp", 2, "c"),
    ]));
    assert_eq!(net.submit(&body(CARRIER, 1, Payload::Data(data("again")))).1, Outcome::SeqUsed);
    assert_eq!(net.submit(&body(LAB, 0, Payload::Data(data("foreign")))).1, Outcome::Applied);
    assert_eq!(counts(&mut net)[0].tally.count(), 4);
}

#[test]
fn an_ended_count_stays_frozen_beside_the_next_one_and_returns_its_bond() {
    let mut net = Network::newest();
    for _ in 0..2 {
        net.run(CARRIER, count(CARRIER)).unwrap();
    }
    net.post(Payload::Data(data("1")));
    assert_eq!(net.outcome(BUYER, end_count(CARRIER)), Outcome::NotYours);
    net.run(CARRIER, end_count(CARRIER)).unwrap();
    net.post(Payload::Data(data("between")));
    net.run(CARRIER, count(CARRIER)).unwrap();
    let mut found =
        Vec::from_iter(counts(&mut net).iter().map(|one| (one.end.is_some(), one.tally.count())));
    found.sort_unstable();
    assert_eq!((found, net.balance(CARRIER)), (vec![(false, 0), (true, 1)], START - 200));
    net.wait(ENDED_LIFETIME.as_millis());
    assert_eq!((counts(&mut net).len(), net.balance(CARRIER)), (1, START - 100));
}

#[test]
fn the_last_owner_ends_the_count_of_a_retired_device_and_gets_its_bond() {
    let mut net = Network::newest();
    net.run(SELLER, claim(CARRIER, None)).unwrap();
    net.run(CARRIER, count(CARRIER)).unwrap();
    net.run(SELLER, update(CARRIER, None, crate::tx::DeviceOperation::Retire)).unwrap();
    net.run(SELLER, end_count(CARRIER)).unwrap();
    net.wait(ENDED_LIFETIME.as_millis() + 1);
    assert_eq!(net.balance(SELLER), 2 * START);
}

#[test]
fn a_stream_without_a_count_costs_no_read() {
    let mut net = Network::newest();
    net.run(CARRIER, count(CARRIER)).unwrap();
    let other = body(CARRIER, 1, bundle(vec![member("other", 0, "")]));
    // A read of this record would panic.
    let mut damaged = TestStore::default();
    let key = ObjectKey::counted_stream(&other.issuer, &name("other").id());
    damaged.tables().write(Table::Object, &key.0, &[0]);
    damaged.flush();
    let tx = Executed { id: TxId::ZERO, body_id: other.id(), body: &other, anchor_ok: true };
    let attachment = Attachment { parents: [TxId::ZERO; 2], anchor: CommitRef::NONE, nonce: 0 };
    net.ledgers[0].0.count_readings(net.moment(), 0, tx, &attachment, &mut damaged.tables());
    assert!(damaged.pending.is_empty());
}
