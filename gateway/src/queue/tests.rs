//! Tests of the queue store: comparison with a model, and migration from format 1.

use std::{assert_matches, collections::BTreeMap};

use fjall::{Database, KeyspaceCreateOptions};
use proptest::prelude::*;
use weft_core::{
    codec::{Encode as _, encode_blob, encode_list},
    digest::BodyId,
    time::Time,
    tx::ContentType,
    units::Sequence,
};

use super::{Content, Entry, Outgoing, Store, StoreError, deliveries::KnownDelivery, store::Usage};
use crate::{
    receipt::{Receipt, Stage},
    upload::MessageId,
};

const DEVICES: [&str; 3] = ["a", "ab", "b"];

fn entry(id: u64, device: &str) -> Entry {
    let (stream, bytes) = (format!("{device}/s"), id.to_string().into_bytes());
    let (content_type, time) = (ContentType::TEXT, Time::from_millis(id));
    let content = match id % 5 {
        0 => Content::Sealed(vec![7; 90]),
        _ => Content::Reading { stream, content_type, time, bytes },
    };
    let device = device.parse().unwrap();
    Entry { id: MessageId(id), device, received: Time::from_millis(9), content }
}

fn outgoing(entries: Vec<Entry>, sequence: u64) -> Outgoing {
    match &entries[0].content {
        Content::Sealed(sealed) => {
            Outgoing { sequence: None, sealed: sealed.clone(), entries: entries[..1].to_vec() }
        }
        Content::Reading { .. }
        | Content::Private { .. }
        | Content::Fleet(_)
        | Content::History { .. } => {
            let sequence = Some(Sequence(sequence));
            Outgoing { sequence, sealed: vec![1, 2, 3], entries }
        }
    }
}

fn last(outgoing: &Outgoing) -> Receipt {
    Receipt {
        device: outgoing.flow().unwrap().clone(),
        messages: outgoing.entries.iter().map(|entry| entry.id).collect(),
        stage: Stage::Refused { body: BodyId([4; 32]), reason: "no".to_owned() },
    }
}

/// Operation on the queue. Indexes are taken modulo the number of items.
#[derive(Clone, Debug)]
enum Step {
    Append(usize),
    Send(usize, usize),
    GiveBack(usize),
    Done(usize),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..3_usize).prop_map(Step::Append),
        3 => (0..3_usize, 1..4_usize).prop_map(|(device, count)| Step::Send(device, count)),
        1 => any::<usize>().prop_map(Step::GiveBack),
        2 => any::<usize>().prop_map(Step::Done),
        1 => Just(Step::Reopen),
    ]
}

/// Expected content of the queue.
#[derive(Default)]
struct Model {
    next: u64,
    waiting: BTreeMap<u64, Entry>,
    in_flight: BTreeMap<[u8; 32], Outgoing>,
    receipts: BTreeMap<u64, Receipt>,
}

impl Model {
    fn take_body(&mut self, pick: usize) -> Option<(BodyId, Outgoing)> {
        let id = *self.in_flight.keys().nth(pick % self.in_flight.len().max(1))?;
        Some((BodyId(id), self.in_flight.remove(&id)?))
    }

    fn step(&mut self, store: &Store, step: &Step) -> Result<(), StoreError> {
        let mut writes = store.write_batch();
        let mut sequence = None;
        match *step {
            Step::Append(device) => {
                let entry = entry(self.next, DEVICES[device]);
                writes.add_message(&entry);
                self.next += 1;
                self.waiting.insert(entry.id.0, entry);
            }
            Step::Send(device, count) => {
                let of_device = |entry: &&Entry| entry.device.as_str() == DEVICES[device];
                let ids = self.waiting.values().filter(of_device).take(count);
                let ids: Vec<_> = ids.map(|entry| entry.id).collect();
                let entries = store.entries(&DEVICES[device].parse().unwrap(), &ids)?;
                assert_eq!(entries.len(), ids.len());
                let Some(first) = entries.first().map(|entry| entry.id.0) else { return Ok(()) };
                // Each body gets a new sequence, so its id is new too.
                let body = outgoing(entries, store.next_sequence().0);
                let mut id = [u8::try_from(first % 251).unwrap(); 32];
                id[..8].copy_from_slice(&store.next_sequence().0.to_le_bytes());
                writes.mark_in_flight(BodyId(id), &body);
                sequence = body.sequence;
                body.entries.iter().for_each(|entry| drop(self.waiting.remove(&entry.id.0)));
                self.in_flight.insert(id, body);
            }
            Step::GiveBack(pick) => {
                let Some((id, body)) = self.take_body(pick) else { return Ok(()) };
                writes.requeue(id);
                self.waiting.extend(body.entries.into_iter().map(|entry| (entry.id.0, entry)));
            }
            Step::Done(pick) => {
                let Some((id, body)) = self.take_body(pick) else { return Ok(()) };
                let receipt = last(&body);
                writes.finish(id, &body);
                writes.keep_receipt(&receipt);
                self.receipts.extend(receipt.messages.iter().map(|id| (id.0, receipt.clone())));
            }
            Step::Reopen => return Ok(()),
        }
        writes.commit(sequence)
    }

    fn check(&self, store: &Store) -> Result<(), StoreError> {
        let mut waiting: Vec<_> = store.waiting()?.collect::<Result<_, _>>()?;
        waiting.sort_by_key(|entry| entry.id);
        assert_eq!(waiting, self.waiting.values().cloned().collect::<Vec<_>>());
        let in_flight = store.outgoing().map(|body| body.map(|(id, body)| (id.0, body)));
        assert_eq!(in_flight.collect::<Result<BTreeMap<_, _>, _>>()?, self.in_flight);
        assert_eq!(store.next_id()?, self.next);
        for (id, device) in (0..self.next).flat_map(|id| DEVICES.map(|device| (id, device))) {
            let (id, device) = (MessageId(id), device.parse().unwrap());
            let bodies = self.in_flight.values().flat_map(|body| &body.entries);
            let is_open = |entry: &Entry| entry.id == id && entry.device == device;
            let stage = Stage::Accepted(crate::signed::Remarks::default());
            let expected = match self.receipts.get(&id.0) {
                Some(receipt) => (receipt.device == device).then(|| receipt.to_json()),
                None => bodies.chain(self.waiting.values()).any(is_open).then(|| {
                    Receipt { device: device.clone(), messages: vec![id], stage }.to_json()
                }),
            };
            assert_eq!(store.receipt(&device, id)?, expected, "{id} of {device}");
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn the_store_matches_the_model(steps in proptest::collection::vec(step(), 1..60)) {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Store::open(dir.path()).unwrap();
        let mut model = Model::default();
        for step in steps {
            if matches!(step, Step::Reopen) {
                drop(store);
                store = Store::open(dir.path()).unwrap();
            }
            model.step(&store, &step).unwrap();
        }
        model.check(&store).unwrap();
        drop(store);
        model.check(&Store::open(dir.path()).unwrap()).unwrap();
    }
}

#[test]
fn concurrent_batches_are_written_when_they_return_and_keep_the_highest_sequence() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let commit = |number: u64| {
        let device = format!("d{number}").parse().unwrap();
        let mut writes = store.write_batch();
        writes.set_work(&device, 1, number + 1);
        writes.commit(Some(Sequence(number))).unwrap();
        assert_eq!(store.work(&device, 1), number + 1);
        let written = store.records.get(format!("v{device}")).unwrap().unwrap();
        assert_eq!(written[8..], (number + 1).to_le_bytes());
    };
    std::thread::scope(|scope| {
        for first in 0..8 {
            scope.spawn(move || (first..64).step_by(8).for_each(commit));
        }
    });
    drop(store);
    assert_eq!(Store::open(dir.path()).unwrap().next_sequence(), Sequence(64));
}

/// Encodes a body in flight in format 1.
fn old_body(outgoing: &Outgoing) -> Vec<u8> {
    let mut bytes =
        outgoing.sequence.map_or(u64::MAX, |sequence| sequence.0).to_le_bytes().to_vec();
    encode_blob(&outgoing.sealed, &mut bytes);
    encode_list(&outgoing.entries, &mut bytes);
    bytes
}

#[test]
fn format_1_is_migrated_completely_also_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let name = |first: u8| [first; 32];
    let sent = outgoing(vec![entry(1, "a"), entry(3, "a")], 8);
    let sealed = outgoing(vec![entry(5, "b")], 0);
    let done = Receipt { messages: vec![MessageId(0), MessageId(2)], ..last(&sent) };
    #[expect(clippy::disallowed_methods, reason = "writes as the program of format 1")]
    let database = Database::builder(dir.path()).open().unwrap();
    let records = database.keyspace("gateway", KeyspaceCreateOptions::default).unwrap();
    let set = |kind: u8, rest: &[u8], value: &[u8]| {
        records.insert([&[kind], rest].concat(), value).unwrap();
    };
    for (key, value) in [("next_id", 6_u64), ("next_name", 2), ("next_sequence", 9)] {
        set(b'm', key.as_bytes(), &value.to_le_bytes());
    }
    set(b'w', b"a\0\0\0\0\0\0\0\0\x04", &entry(4, "a").to_bytes());
    set(b'o', &[1; 32], &old_body(&sent));
    set(b'o', &[2; 32], &old_body(&sealed));
    for id in [0_u64, 2] {
        set(b'f', &id.to_be_bytes(), &[b"a\n", &done.to_json()[..]].concat());
    }
    set(b'f', &4_u64.to_be_bytes(), b"a\n{\"state\":\"accepted\"}");
    for (number, first) in [(0_u64, 10_u8), (1, 11)] {
        let value = [u64::from(first), 5, number].map(u64::to_le_bytes).concat();
        set(b'r', &name(first), &value);
        set(b'q', &number.to_be_bytes(), &name(first));
    }
    set(b'u', b"a", &[3_u64, 4, 5].map(u64::to_le_bytes).concat());
    drop((records, database));

    for round in 0..2 {
        let store = Store::open(dir.path()).unwrap();
        assert!(!store.bundles_by_default);
        let waiting: Vec<_> = store.waiting().unwrap().map(Result::unwrap).collect();
        assert_eq!(waiting, [entry(4, "a")]);
        let in_flight: Vec<_> = store.outgoing().map(Result::unwrap).collect();
        assert_eq!(in_flight, [(BodyId([1; 32]), sent.clone()), (BodyId([2; 32]), sealed.clone())]);
        let a = "a".parse().unwrap();
        assert_eq!(store.receipt(&a, MessageId(2)).unwrap(), Some(done.to_json()));
        let accepted = store.receipt(&a, MessageId(4)).unwrap().unwrap();
        assert!(String::from_utf8(accepted).unwrap().contains("0000000000000004"), "it waits");
        assert_eq!(store.usage(&a), Usage { day: 3, messages: 4, bytes: 5, last: Time::ZERO });
        assert_eq!((store.next_id().unwrap(), store.next_sequence()), (6, Sequence(9)));
        for first in [10, 11] {
            let known = KnownDelivery { id: MessageId(first.into()), at_ms: 5, content: 0 };
            assert_eq!(store.known(&name(first)).unwrap(), Some(known));
        }
        // Simulates a migration that stopped before its last step.
        if round == 0 {
            store.records.remove(super::store::FORMAT).unwrap();
        }
    }
}

#[test]
fn a_newer_format_is_refused_and_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    store.records.insert(super::store::FORMAT, 3_u64.to_le_bytes()).unwrap();
    drop(store);
    let refused = Store::open(dir.path()).err().unwrap();
    assert_matches!(refused, StoreError::Format { found: 3, known: 2 });
}

#[test]
fn a_bundle_of_several_devices_is_in_flight_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let bundle = outgoing(vec![entry(1, "b"), entry(2, "a"), entry(3, "b")], 7);
    let store = Store::open(dir.path()).unwrap();
    let mut writes = store.write_batch();
    bundle.entries.iter().chain([&entry(4, "a")]).for_each(|one| writes.add_message(one));
    writes.mark_in_flight(BodyId([1; 32]), &bundle);
    writes.commit(bundle.sequence).unwrap();
    drop(store);
    let store = Store::open(dir.path()).unwrap();
    assert!(store.bundles_by_default);
    assert_eq!(Vec::from_iter(store.outgoing().map(Result::unwrap)), [(BodyId([1; 32]), bundle)]);
    assert_eq!(Vec::from_iter(store.waiting().unwrap().map(Result::unwrap)), [entry(4, "a")]);
}

#[test]
fn a_message_has_a_receipt_while_it_becomes_final() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let body = outgoing((1..=256).map(|id| entry(id, "a")).collect(), 0);
    let mut writes = store.write_batch();
    body.entries.iter().for_each(|entry| writes.add_message(entry));
    writes.commit(None).unwrap();

    let receipt = last(&body);
    let read = || store.receipt(&receipt.device, MessageId(1)).unwrap().expect("a receipt");
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            let mut writes = store.write_batch();
            writes.finish(BodyId([4; 32]), &body);
            writes.keep_receipt(&receipt);
            writes.commit(None).unwrap();
        });
        while !writer.is_finished() {
            read();
        }
    });
    assert_eq!(read(), receipt.to_json());
}
