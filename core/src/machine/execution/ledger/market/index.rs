//! Market indexes: find offers and channels by due time, by stream and by account.
//!
//! ```text
//! Due        instant 8 (big-endian) | id 32     -> key of the object
//! Offers     stream 32 | id 32                  -> nothing
//! Channels   account 32 | id 32                 -> nothing      one for payer, one for payee
//! ```
//!
//! Invariant: the indexes depend on the objects alone. Only [`update`] writes them, and each change
//! of an object calls it. [`update`] also writes the indexes of `devices`.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, StreamId},
    machine::{
        Reads,
        execution::ledger::devices::index::{device_key, grant_keys},
        interface::{Table, Tables},
    },
    market::objects::{Channel, Listing},
    object::{Object, ObjectKey},
    time::Time,
};

/// Replaces the index entries of `before` with those of `after`.
pub(in crate::machine::execution::ledger) fn update(
    before: Option<&Object>,
    after: Option<&Object>,
    tables: &mut Tables<'_>,
) {
    for (table, place, _) in before.map(entries).unwrap_or_default() {
        tables.remove(table, &place);
    }
    for (table, place, value) in after.map(entries).unwrap_or_default() {
        tables.pending.set(table, &place, Some(value));
    }
}

fn entries(object: &Object) -> Vec<(Table, Vec<u8>, Bytes)> {
    let without_value = |(table, key)| (table, key, Bytes::new());
    match object {
        Object::Account(_)
        | Object::Supply(_)
        | Object::NetworkState(_)
        | Object::OpenProposal(_) => Vec::new(),
        Object::Listing(Listing { id, offer, .. }) => Vec::from([
            due(offer.expiry, id, &ObjectKey::listing(id)),
            (Table::Offers, offer_key(&offer.stream.id(), id), Bytes::new()),
        ]),
        Object::Channel(channel) => {
            let Channel { id, payer, terms, .. } = channel;
            Vec::from([
                due(channel.due(), id, &ObjectKey::channel(id)),
                (Table::Channels, channel_key(payer, id), Bytes::new()),
                (Table::Channels, channel_key(&terms.payee, id), Bytes::new()),
            ])
        }
        Object::Device(device) => Vec::from([without_value(device_key(device))]),
        Object::Grant(grant) => {
            let due = grant.due().map(|at| due(at, &grant.id, &ObjectKey::grant(&grant.id)));
            grant_keys(grant).into_iter().map(without_value).chain(due).collect()
        }
    }
}

fn due(instant: Time, id: &BodyId, key: &ObjectKey) -> (Table, Vec<u8>, Bytes) {
    let place = [instant.as_millis().to_be_bytes().as_slice(), id.as_bytes()].concat();
    (Table::Due, place, Bytes::copy_from_slice(&key.0))
}

fn offer_key(stream: &StreamId, id: &BodyId) -> Vec<u8> {
    [stream.to_bytes(), id.to_bytes()].concat()
}

fn channel_key(account: &Address, id: &BodyId) -> Vec<u8> {
    [account.to_bytes(), id.to_bytes()].concat()
}

/// Keys of at most `limit` objects that were due at or after `from` and before `to`, ordered by
/// (instant, id).
pub(super) fn due_between(
    from: Time,
    to: Time,
    limit: usize,
    tables: &Tables<'_>,
) -> Vec<ObjectKey> {
    let (from, to) = (from.as_millis().to_be_bytes(), to.as_millis().to_be_bytes());
    let is_due = |place: &[u8]| place.get(..8) < Some(to.as_slice());
    // Mostly nothing is due, and one record is enough to see that.
    if !tables.range(Table::Due, &from, 1).iter().any(|(place, _)| is_due(place)) {
        return Vec::new();
    }
    let found = tables.range(Table::Due, &from, limit);
    let due = found.iter().take_while(|(place, _)| is_due(place));
    due.map(|(_, key)| super::super::key_at(key)).collect()
}

/// At most `limit` offers after `after`, ordered by (stream, id).
pub(crate) fn offers_from(
    after: Option<(StreamId, BodyId)>,
    limit: usize,
    reads: &dyn Reads,
) -> Vec<(StreamId, BodyId)> {
    let from = after.map(|(stream, id)| key_after(offer_key(&stream, &id))).unwrap_or_default();
    let found = reads.records(Table::Offers, &from, limit);
    let pairs = found.iter().map(|(place, _)| {
        let (stream, id) = place.split_at_checked(32).expect("the key of an offer has two ids");
        Some((StreamId::from_bytes(stream).ok()?, BodyId::from_bytes(id).ok()?))
    });
    pairs.map(|pair| pair.expect("the key of an offer has two ids")).collect()
}

/// At most `limit` channels of an account after `after`, ordered by id.
pub(crate) fn channels_of(
    account: &Address,
    after: Option<BodyId>,
    limit: usize,
    reads: &dyn Reads,
) -> Vec<BodyId> {
    let from = match after {
        Some(id) => key_after(channel_key(account, &id)),
        None => account.to_bytes(),
    };
    let found = reads.records(Table::Channels, &from, limit);
    let own =
        found.iter().map_while(|(place, _)| place.strip_prefix(account.to_bytes().as_slice()));
    own.map(|id| BodyId::from_bytes(id).expect("the key of a channel ends with its id")).collect()
}

/// The lowest key above `key`.
fn key_after(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}
