//! Object indexes: keeps the entries of all objects current, and finds the objects that are due.
//!
//! ```text
//! Due        instant 8 (big-endian) | id 32     -> key of the object
//! Timers     the same, for agreements with a timer
//! ```
//!
//! `market::index`, `devices::index`, `counts` and `agreements` define the other keys, with empty
//! values.
//!
//! Invariant: the indexes depend on the objects alone. Only [`update`] writes them, and each change
//! of an object calls it.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{
    agreements::agreement_keys,
    counts,
    devices::index::{device_key, grant_keys},
    key_at,
    market::index::{channel_keys, listing_keys},
};
use crate::{
    address::Address,
    codec::Encode as _,
    digest::DIGEST_BYTES,
    machine::interface::{Reads, Table, Tables, scan_few},
    object::{Object, ObjectKey},
    time::Time,
};

/// Replaces the index entries of `before` with those of `after`. Equal entries cause no write.
pub(super) fn update(before: Option<&Object>, after: Option<&Object>, tables: &mut Tables<'_>) {
    let [before, after] = [before, after].map(|object| object.map(entries).unwrap_or_default());
    for (table, place, _) in before.iter().filter(|entry| !after.contains(entry)) {
        tables.remove(*table, place);
    }
    for (table, place, value) in after.into_iter().filter(|entry| !before.contains(entry)) {
        tables.pending.set(table, &place, Some(value));
    }
}

/// The ledger time after which an object is due.
pub(super) fn due(object: &Object) -> Option<Time> {
    match object {
        Object::Listing(one) => Some(one.offer.expiry),
        Object::Channel(one) => Some(one.due()),
        Object::Grant(one) => one.due(),
        Object::RecoveryPolicy(one) => one.due(),
        Object::Module(one) => Some(one.expiry),
        Object::Agreement(one) => Some(one.due()),
        Object::CountedStream(one) => one.due(),
        Object::Selector(one) => Some(one.expiry),
        Object::RefusedBody { until, .. } | Object::RecoveryDelay { until, .. } => Some(*until),
        _ => None,
    }
}

fn entries(object: &Object) -> Vec<(Table, Vec<u8>, Bytes)> {
    // The key serves as the id, which then differs from the ids of all other kinds.
    let own_id = |keys, key: ObjectKey| (keys, key.0, key);
    let (keys, id, key) = match object {
        Object::Account(_)
        | Object::Supply(_)
        | Object::NetworkState(_)
        | Object::OpenProposal(_)
        | Object::RetiredDevice(_)
        | Object::OfferDetails(_)
        | Object::Halts(_)
        | Object::SequenceRestart(_)
        | Object::Confirmation(_)
        | Object::ComputeBudget(_) => return Vec::new(),
        Object::CountedStream(one) => {
            own_id(Vec::from([counts::index_key(one)]), counts::key_of(one))
        }
        Object::Selector(one) => own_id(Vec::new(), ObjectKey::selector(&one.selector.stream())),
        Object::RefusedBody { id, .. } => own_id(Vec::new(), ObjectKey::refused_body(id)),
        Object::RecoveryDelay { account, .. } => {
            own_id(Vec::new(), ObjectKey::recovery_delay(account))
        }
        Object::Listing(one) => (listing_keys(one), one.id.0, ObjectKey::listing(&one.id)),
        Object::Channel(one) => (channel_keys(one), one.id.0, ObjectKey::channel(&one.id)),
        Object::Device(one) => {
            (Vec::from([device_key(one)]), one.id.first_key().0, ObjectKey::device(&one.id))
        }
        Object::Grant(one) => (grant_keys(one), one.id.0, ObjectKey::grant(&one.id)),
        Object::RecoveryPolicy(one) => {
            (Vec::new(), one.account.first_key().0, ObjectKey::recovery(&one.account))
        }
        Object::Module(one) => (Vec::new(), one.id.0, ObjectKey::module(&one.id)),
        Object::Agreement(one) => (agreement_keys(one), one.id.0, ObjectKey::agreement(&one.id)),
    };
    let due = due(object).map(|instant| {
        let place = [instant.as_millis().to_be_bytes().as_slice(), &id].concat();
        let has_timer = matches!(object, Object::Agreement(one) if one.timer.is_some());
        (if has_timer { Table::Timers } else { Table::Due }, place, Bytes::copy_from_slice(&key.0))
    });
    keys.into_iter().map(|(table, key)| (table, key, Bytes::new())).chain(due).collect()
}

/// Keys of at most `limit` objects in `table` that were due at or after `from` and before `to`,
/// ordered by (instant, id).
pub(super) fn due_between(
    table: Table,
    from: Time,
    to: Time,
    limit: usize,
    tables: &Tables<'_>,
) -> Vec<ObjectKey> {
    if next_due(table, from, tables) >= to {
        return Vec::new();
    }
    let from = from.as_millis().to_be_bytes();
    let to = to.as_millis().to_be_bytes();
    let is_due = |place: &[u8]| place.get(..8) < Some(to.as_slice());
    let found = tables.range(table, &from, limit);
    let due = found.iter().take_while(|(place, _)| is_due(place));
    due.map(|(_, key)| key_at(key)).collect()
}

/// The first instant in `table` at or after `from`, or the end of time.
pub(super) fn next_due(table: Table, from: Time, tables: &Tables<'_>) -> Time {
    let first = tables.range(table, &from.as_millis().to_be_bytes(), 1).pop();
    let instant = first.and_then(|(place, _)| place.first_chunk().copied());
    Time::from_millis(instant.map_or(u64::MAX, u64::from_be_bytes))
}

/// The ids that an index has under one prefix.
pub(crate) struct IdList {
    pub(super) table: Table,
    pub(super) prefix: Vec<u8>,
}

impl IdList {
    pub(super) fn new(table: Table, account: &Address) -> Self {
        Self { table, prefix: account.to_bytes() }
    }

    /// At most `limit` ids after `after`, ascending.
    pub(crate) fn page(
        &self,
        after: Option<[u8; DIGEST_BYTES]>,
        limit: usize,
        reads: &dyn Reads,
    ) -> Vec<[u8; DIGEST_BYTES]> {
        let above = |id| key_after(self.key(&id).1);
        let from = after.map_or_else(|| self.prefix.clone(), above);
        let found = scan_few(self.table, from, reads).take(limit);
        let ids = found.map_while(|(key, _)| {
            let id = key.strip_prefix(self.prefix.as_slice())?;
            Some(id.try_into().expect("the key of an index ends with an id"))
        });
        ids.collect()
    }

    pub(super) fn key(&self, id: &[u8; DIGEST_BYTES]) -> (Table, Vec<u8>) {
        (self.table, [self.prefix.as_slice(), id].concat())
    }
}

/// The lowest key above `key`.
pub(super) fn key_after(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}
