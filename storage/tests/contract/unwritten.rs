//! The write-behind overlay answers like a plain store that has all batches.

use std::{
    collections::VecDeque,
    fmt::Debug,
    sync::{Arc, LazyLock, Mutex},
    thread,
};

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::Index};
use weft_core::{
    address::Address,
    admit::Verified,
    digest::{BodyId, KeyId, StreamId, TxId},
    keys::PublicKey,
    machine::{Batch, LogEntry, Reads, Table},
    message::PeerAddress,
    units::{Position, Sequence},
};
use weft_storage::{
    ATTACHMENTS_LISTED_MAX, MemoryStore, Stats, Store, StoreError, Totals, unwritten::Unwritten,
};

use super::{
    Disk, Memory, Subject, commit,
    model::{Step, next_batch, shuffled, steps},
    support::{
        ISSUERS, Model, RECORD_KEYS, STREAMS, TABLES, address, attach, key, reading, small_world,
        tangle,
    },
};

/// A subject of the contract whose [`Reads`] use the overlay. The overlay has the last three
/// batches, and the store below lacks two. The plain store answers the reads of clients.
#[derive(Default)]
pub(crate) struct Lagging {
    plain: MemoryStore,
    below: MemoryStore,
    overlay: Mutex<(Unwritten, VecDeque<Batch>)>,
}

impl Subject for Lagging {
    fn new() -> Self {
        Self::default()
    }

    fn store(&self) -> &dyn Store {
        self
    }

    fn restart(self) -> Self {
        for _ in 0..3 {
            self.commit(&Batch::default(), true).unwrap();
        }
        self
    }
}

impl Lagging {
    fn through_overlay<T>(&self, read: impl FnOnce(&dyn Reads) -> T) -> T {
        read(&self.overlay.lock().unwrap().0.over(&self.below))
    }

    fn directly<T>(&self, read: impl FnOnce(&dyn Store) -> T) -> T {
        read(&self.plain)
    }
}

macro_rules! forward {
    ($way:ident: $($name:ident($($arg:ident: $kind:ty),*) -> $answer:ty;)*) => {
        $(fn $name(&self, $($arg: $kind),*) -> $answer { self.$way(|to| to.$name($($arg),*)) })*
    };
}

impl Reads for Lagging {
    forward! { through_overlay:
        entry(id: &TxId) -> Option<LogEntry>;
        sealed_body(id: &BodyId) -> Option<Bytes>;
        has_body(id: &BodyId) -> bool;
        registration_attachments(issuer: &Address) -> Vec<TxId>;
        key(id: &KeyId) -> Option<PublicKey>;
        key_ids(from: &KeyId, limit: usize) -> Vec<KeyId>;
        log(from: Position, limit: usize) -> Vec<LogEntry>;
        newest(limit: usize) -> Vec<LogEntry>;
        addresses() -> Vec<PeerAddress>;
        record(table: Table, key: &[u8]) -> Option<Bytes>;
        records(table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)>;
    }
}

impl Store for Lagging {
    fn commit(&self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        let (unwritten, waiting) = &mut *self.overlay.lock().unwrap();
        unwritten.push(Arc::new(batch.clone()));
        unwritten.keep_newest(3);
        waiting.push_back(batch.clone());
        if waiting.len() > 2 {
            self.below.commit(&waiting.pop_front().unwrap(), true)?;
        }
        self.plain.commit(batch, durable)
    }

    forward! { directly:
        health() -> Result<(), StoreError>;
        totals() -> Totals;
        readings(stream: &StreamId, after: Option<Position>, limit: usize) -> Vec<LogEntry>;
        attachments(body: &BodyId) -> Vec<TxId>;
        highest_sequence(issuer: &Address) -> Option<Sequence>;
        last_registration(issuer: &Address) -> Option<BodyId>;
        transaction(id: &TxId) -> Option<Bytes>;
        bundle_transaction(member: &TxId) -> Option<TxId>;
        bundle_body(member: &BodyId) -> Option<BodyId>;
        stats() -> Stats;
        serve(request: &mut dyn FnMut(&dyn Store)) -> Result<(), StoreError>;
    }
}

/// Compares all reads of the machine.
fn assert_same(stores: [&dyn Reads; 2], world: &[Arc<Verified>]) {
    #[track_caller]
    fn same<T: PartialEq + Debug>([a, b]: [&dyn Reads; 2], read: impl Fn(&dyn Reads) -> T) {
        assert_eq!(read(a), read(b));
    }
    for issuer in 0..ISSUERS {
        same(stores, |store| store.registration_attachments(&address(issuer)));
        same(stores, |store| store.key(&key(issuer).id()));
        same(stores, |store| store.key_ids(&key(issuer).id(), 2));
    }
    for tx in world {
        same(stores, |store| store.entry(&tx.id()));
        same(stores, |store| store.has_body(&tx.body_id()));
        same(stores, |store| store.sealed_body(&tx.body_id()));
    }
    same(stores, |store| store.addresses());
    for limit in [0, 1, 2, 11, usize::MAX] {
        same(stores, |store| store.newest(limit));
        for key in 0..RECORD_KEYS {
            same(stores, |store| store.log(Position(u64::from(key) * 13), limit));
            same(stores, |store| TABLES.map(|table| store.records(table, &[key], limit)));
            same(stores, |store| TABLES.map(|table| store.record(table, &[key])));
        }
    }
}

/// Compares before, during and after each write. Steps without a batch let the store catch up.
fn run<S: Subject>(world: &[Arc<Verified>], steps: &[Step], lag: usize) {
    let (subject, plain, mut model) = (S::new(), MemoryStore::new(), Model::default());
    let (store, mut unwritten, mut waiting) = (subject.store(), Unwritten::default(), Vec::new());
    for step in steps {
        // Pruned transactions return after all others.
        let pruned = model.log[..model.floor].iter().map(|attached| &attached.tx);
        let supply = Vec::from_iter(world.iter().chain(pruned).cloned());
        let mut due = waiting.len();
        if let Some((batch, _)) = next_batch(&model, &supply, step) {
            commit(&plain, &mut model, &batch, true);
            unwritten.push(Arc::new(batch.clone()));
            waiting.push(batch);
            due = waiting.len().saturating_sub(lag);
        }
        let compare = || assert_same([&unwritten.over(store), &plain], world);
        compare();
        for batch in waiting.drain(..due) {
            thread::scope(|scope| {
                scope.spawn(|| store.commit(&batch, false).unwrap());
                compare();
            });
            compare();
        }
        unwritten.keep_newest(waiting.len() + lag % 2);
    }
}

fn orders() -> impl Strategy<Value = Vec<Index>> {
    vec(any::<Index>(), WORLD.len())
}

/// Single bodies, and bodies with several attachments, among them rival registrations.
static WORLD: LazyLock<Vec<Arc<Verified>>> =
    LazyLock::new(|| [&tangle()[..27], &small_world()[..9]].concat());

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn overlay_on_memory_equals_a_store(order in orders(), steps in steps(24), lag in 0..8_usize) {
        run::<Memory>(&shuffled(&WORLD, &order), &steps, lag);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

    #[test]
    fn overlay_on_disk_equals_a_store(order in orders(), steps in steps(24), lag in 0..8_usize) {
        run::<Disk>(&shuffled(&WORLD, &order), &steps, lag);
    }
}

#[test]
fn unwritten_pruning_keeps_a_body_with_unlisted_attachments() {
    let (body, count) = (reading(0, 0, STREAMS[0], Vec::new()), ATTACHMENTS_LISTED_MAX as u64 + 2);
    let world = Vec::from_iter((0..count).map(|turn| attach(body.clone(), [TxId::ZERO; 2], turn)));
    for store in [Memory::new().store(), Disk::new().store()] {
        let (plain, mut unwritten) = (MemoryStore::new(), Unwritten::default());
        for store in [store, &plain] {
            store.commit(&Model::default().batch(&world), false).unwrap();
        }
        for below in [1, count - 1, count] {
            let batch = Batch { drop_below: Some(Position(below)), ..Batch::default() };
            plain.commit(&batch, false).unwrap();
            unwritten.push(Arc::new(batch));
            assert_same([&unwritten.over(store), &plain], &world);
        }
    }
}
