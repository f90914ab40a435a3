//! Rules of counted streams: start, end, and one leaf for each applied reading.
//!
//! Invariant: the filter never changes an outcome. It contains each running count, so a stream
//! without a count costs no read of the store.
//!
//! docs/spec/counted-streams.md has the reasons for these rules.

pub(crate) mod leaves;

use alloc::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    vec::Vec,
};

use super::{
    Executed, Ledger, Moment, account,
    changeset::Changeset,
    devices::{device, retirement::last_owner},
    object, snapshots, trie,
};
use crate::{
    address::Address,
    count::{CountedReading, CountedStream, Tally},
    digest::{BodyId, Hasher, KeyId, StreamId},
    halt::Halts,
    machine::{
        execution::chain::Place,
        interface::{Reads, StateKey, Table, Tables, scan_few},
    },
    object::{Object, ObjectKey},
    outcome::Outcome,
    tx::{Attachment, CountEnd, CountStart, StreamName},
};

/// Maximum number of entries of the filter, about 20 MB. A full filter contains every stream.
const FILTER_MAX: usize = 1 << 20;

/// The streams that can have a running count: the first bytes of issuer and stream id.
#[derive(Debug, Default)]
pub(super) struct CountFilter(BTreeSet<u64>);

pub(super) fn start(start: &CountStart, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let issuer = start.issuer;
    let key = account(&issuer, set.tables).unwrap_or_default().key_in_force(&issuer);
    let is_allowed = match &start.consent {
        Some(consent) => consent.key.id() == key,
        None if issuer == set.issuer => true,
        None => device(&issuer, set.tables).is_some_and(|device| device.owner == set.issuer),
    };
    if !is_allowed {
        return Err(Outcome::NotYours);
    }
    for stream in &start.streams {
        if running(&issuer, stream, set.tables).is_some() {
            continue;
        }
        set.debit(set.issuer, set.bond)?;
        let id = Hasher::personal(b"weft.cid").chain(&set.id.0).chain(stream.as_str().as_bytes());
        let count = CountedStream {
            id: BodyId(id.finish()),
            issuer,
            stream: stream.clone(),
            payer: set.issuer,
            bond: set.bond,
            start: set.now,
            end: None,
            tally: Tally::default(),
        };
        set.set(key_of(&count), Some(count.into()));
    }
    // A range proof shows the halts, also if there were none.
    if set.get(&ObjectKey::halts()).is_none() {
        set.set(ObjectKey::halts(), Some(Object::Halts(Halts::new(set.now))));
    }
    Ok(())
}

pub(super) fn end(end: &CountEnd, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let tables = set.tables;
    for count in end.streams.iter().filter_map(|stream| running(&end.issuer, stream, tables)) {
        // A sold or retired device can no longer end what it or its former owner has started.
        let owner = |account| device(account, tables).map(|device| device.owner);
        let entitled = [
            Some(count.payer),
            owner(&count.payer),
            last_owner(&count.payer, tables),
            owner(&count.issuer),
        ];
        if !entitled.contains(&Some(set.issuer)) {
            return Err(Outcome::NotYours);
        }
        set.set(key_of(&count), None);
        let ended = CountedStream { end: Some(set.now), ..count };
        set.set(key_of(&ended), Some(ended.into()));
    }
    Ok(())
}

impl Ledger {
    /// Appends the readings of an applied transaction to their counts. `number` is the place of the
    /// transaction in its commit.
    pub(crate) fn count_readings(
        &self,
        at: Moment,
        number: u32,
        tx: Executed<'_>,
        attachment: &Attachment,
        tables: &mut Tables<'_>,
    ) {
        if self.counted.0.is_empty() {
            return;
        }
        let issuer = &tx.body.issuer;
        let place = Place { index: at.index, number };
        let mut counts = BTreeMap::new();
        let mut appended = leaves::Appended::default();
        for reading in tx.body.readings() {
            let stream = &reading.data.stream;
            if !self.counted.contains(issuer, &stream.id()) {
                continue;
            }
            let count = match counts.entry(stream) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(running(issuer, stream, tables)),
            };
            let Some(count) = count else { continue };
            let counted = CountedReading::new(at.time, attachment, (&tx.body_id, tx.body), reading);
            appended.push(count, counted.leaf(), place, reading.member, tables);
        }
        appended.write(at.index, tx.id, tables);
        for count in counts.into_values().flatten() {
            let key = key_of(&count);
            snapshots::preserve(self.snapshot, &key, tables);
            trie::mark_changed_and_keep(&key, tables);
            tables.write(Table::Object, &key.0, &Object::from(count));
        }
    }
}

impl CountFilter {
    /// Reads the counts of a store.
    pub(super) fn restore(tables: &Tables<'_>) -> Self {
        let all = listed(Address::of(KeyId::ZERO), (StreamId::ZERO, BodyId::ZERO), tables.store);
        let mut filter = Self::default();
        all.for_each(|(issuer, stream, _)| filter.insert(&issuer, &stream));
        filter
    }

    pub(super) fn add(&mut self, count: &CountedStream) {
        self.insert(&count.issuer, &count.stream.id());
    }

    fn insert(&mut self, issuer: &Address, stream: &StreamId) {
        if self.0.len() < FILTER_MAX {
            self.0.insert(fingerprint(issuer, stream));
        }
    }

    fn contains(&self, issuer: &Address, stream: &StreamId) -> bool {
        self.0.len() >= FILTER_MAX || self.0.contains(&fingerprint(issuer, stream))
    }
}

fn fingerprint(issuer: &Address, stream: &StreamId) -> u64 {
    let head = |id: &[u8]| id.first_chunk().copied().map_or(0, u64::from_le_bytes);
    head(issuer.first_key().as_bytes()) ^ head(stream.as_bytes())
}

/// Issuer, stream and id of the stored counts, from the given ones on.
pub(crate) fn listed(
    issuer: Address,
    (stream, id): (StreamId, BodyId),
    reads: &dyn Reads,
) -> impl Iterator<Item = (Address, StreamId, BodyId)> {
    let from = StateKey::Count(issuer, stream, id).to_bytes();
    scan_few(Table::State, from, reads).map_while(|(key, _)| {
        let (&[issuer, stream, id], _) = key.get(1..)?.as_chunks() else { return None };
        let found = (Address::of(KeyId(issuer)), StreamId(stream), BodyId(id));
        key.starts_with(&StateKey::Count(found.0, found.1, found.2).to_bytes()).then_some(found)
    })
}

fn running(issuer: &Address, stream: &StreamName, tables: &Tables<'_>) -> Option<CountedStream> {
    stored(&ObjectKey::counted_stream(issuer, &stream.id()), tables)
}

pub(crate) fn stored(key: &ObjectKey, tables: &Tables<'_>) -> Option<CountedStream> {
    match object(key, tables)? {
        Object::CountedStream(count) => Some(*count),
        _ => None,
    }
}

/// The key of a count in the state trie.
pub(crate) fn key_of(count: &CountedStream) -> ObjectKey {
    match count.end {
        None => ObjectKey::counted_stream(&count.issuer, &count.stream.id()),
        Some(_) => ObjectKey::ended_count(&count.id),
    }
}

pub(super) fn index_key(count: &CountedStream) -> (Table, Vec<u8>) {
    let mut key = StateKey::Count(count.issuer, count.stream.id(), count.id).to_bytes();
    // State sync can remove the running count after it has added the ended one.
    key.push(count.end.is_some().into());
    (Table::State, key)
}
