//! Instruction count of the state machine: readings from admission to finality.
//!
//! A single validator attaches, orders, executes, records and certifies. As in a node under load, a
//! batch contains many readings. Reads of the store count, writes do not.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use weft_benches::transaction;
use weft_core::{
    admit::{Rules, Verified, admit},
    codec::Encode as _,
    committee::Committee,
    digest::{NodeId, TxId},
    genesis::Genesis,
    keys::{KeyError, PublicKey, Scheme, Sign, Signature, SignatureError, Verify},
    machine::{Input, Limits, Machine, Outbox, Setup, Source},
    time::{Span, Time},
    tx::choose_parents,
    units::Position,
};
use weft_storage::{MemoryStore, Store as _};

use crate::{READING_BYTES, counted};

/// Accounts that post in turn.
const ISSUERS: u8 = 16;

/// Readings of each account per group, and number of groups: a thousand readings in total.
const EACH: u64 = 8;
const GROUPS: u64 = 8;

/// Simulated time between two groups.
const GROUP_INTERVAL: Span = Span::from_millis(25);

/// Processes readings until all are final.
pub(crate) fn order_readings() {
    let mut node = Node::new();
    // The first reading of each account contains its key.
    node.take(0..1);
    for group in 0..GROUPS {
        let first = 1 + group * EACH;
        node.take(first..first + EACH);
    }
    while node.machine.status().unordered > 0 {
        node.take(0..0);
    }
    let stored = node.machine.status().next.0;
    assert_eq!(stored, u64::from(ISSUERS) * (1 + GROUPS * EACH), "all are attached, and in order");
}

/// A node without a disk and without signatures.
struct Node {
    genesis: Genesis,
    rules: Rules,
    machine: Machine,
    store: MemoryStore,
    now: Time,
}

impl Node {
    fn new() -> Self {
        let key = FreeKey::new(u8::MAX);
        let committee = Committee::of([key.0.clone()]).expect("one is a committee");
        let genesis = Genesis { committee, created: Time::from_millis(1), ..crate::genesis() };
        let store = MemoryStore::default();
        let now = Time::from_millis(1_000_000);
        let setup = Setup {
            genesis: &genesis,
            limits: Limits::default(),
            own: NodeId::from(key.0.id()),
            key: Some(Arc::new(key)),
            verify: Arc::new(FreeKey::new(0)),
            seed: [0; 32],
        };
        let machine = Machine::restore(setup, now, &store);
        Self { rules: Rules::new(&genesis), genesis, machine, store, now }
    }

    /// Processes the readings with these sequence numbers in one batch, and then all timers that
    /// are due.
    fn take(&mut self, sequences: Range<u64>) {
        let tips = self.machine.status().tips;
        let each =
            sequences.flat_map(|sequence| (0..ISSUERS).map(move |number| (number, sequence)));
        let readings: Vec<_> =
            each.map(|(number, sequence)| self.reading(number, sequence, &tips)).collect();
        let inputs = readings.into_iter().map(|tx| {
            let absent_below = Position::ZERO;
            Input::Admitted { source: Source::Local, tx, absent_below }
        });
        self.now = self.now + GROUP_INTERVAL;
        self.step(inputs.chain([Input::Tick]).collect());
        while self.machine.deadline().is_some_and(|at| at <= self.now) {
            self.step(vec![Input::Tick]);
        }
    }

    /// The verified reading of an account.
    fn reading(&self, number: u8, sequence: u64, tips: &[TxId]) -> Arc<Verified> {
        let key = FreeKey::new(number);
        let parents = choose_parents(tips, [number.into(), sequence]);
        let tx = transaction(&self.genesis, &key, sequence, READING_BYTES, parents);
        let known = |_| Some(key.0.clone());
        let admitted = admit(tx.to_bytes().into(), &self.rules, known, &key);
        Arc::new(admitted.expect("valid").expect("the key is known"))
    }

    fn step(&mut self, mut inputs: Vec<Input>) {
        let mut out = Outbox::default();
        counted(&mut || {
            for input in inputs.drain(..) {
                self.machine.handle(self.now, input, &self.store, &mut out);
            }
        });
        self.store.commit(&out.writes, out.durable).expect("memory takes it");
    }
}

/// A key whose signatures are always valid and need no computation.
struct FreeKey(PublicKey);

impl FreeKey {
    fn new(number: u8) -> Self {
        let bytes = Bytes::from(vec![number; Scheme::MlDsa44.public_key_bytes()]);
        Self(PublicKey::new(Scheme::MlDsa44, bytes).expect("as many bytes as a key has"))
    }
}

impl Sign for FreeKey {
    fn public_key(&self) -> &PublicKey {
        &self.0
    }

    fn sign(&self, _: &[u8]) -> Result<Signature, KeyError> {
        Signature::new(Scheme::MlDsa44, vec![0; Scheme::MlDsa44.signature_bytes()].into())
    }
}

impl Verify for FreeKey {
    fn verify(&self, _: &PublicKey, _: &[u8], _: &Signature) -> Result<(), SignatureError> {
        Ok(())
    }
}
