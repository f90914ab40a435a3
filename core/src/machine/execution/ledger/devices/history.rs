//! Index of the claims, updates and purchases of each device, in ledger order.
//!
//! ```text
//! DeviceHistory    device 32 | commit 8 | leaf 4 (big-endian)   -> TxId
//! ```
//!
//! Invariant: the index has exactly the applied device payloads of stored commits.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::Decode as _,
    commit::Leaf,
    digest::TxId,
    machine::{
        execution::chain::Place,
        interface::{Reads, Table, Tables},
    },
    outcome::Outcome,
    tx::Body,
    units::CommitIndex,
};

/// Adds the device payloads of a commit. `bodies` are those of its leaves, in order.
pub(crate) fn insert_all<'a>(
    index: CommitIndex,
    leaves: &[Leaf],
    bodies: impl Iterator<Item = &'a Body>,
    tables: &mut Tables<'_>,
) {
    for ((number, leaf), body) in (0..).zip(leaves).zip(bodies) {
        if let Some(device) = changed_device(leaf, body) {
            tables.write(Table::DeviceHistory, &key(device, Place { index, number }), &leaf.tx);
        }
    }
}

/// Removes the entry of a leaf, when its commit is deleted.
pub(crate) fn remove(at: Place, leaf: &Leaf, body: &Body, tables: &mut Tables<'_>) {
    if let Some(device) = changed_device(leaf, body) {
        tables.remove(Table::DeviceHistory, &key(device, at));
    }
}

/// At most `limit` entries of `device` from `from` on.
pub(crate) fn page(
    device: &Address,
    from: Place,
    limit: usize,
    reads: &dyn Reads,
) -> Vec<(Place, TxId)> {
    let found = reads.records(Table::DeviceHistory, &key(device, from), limit);
    let own = found.into_iter().map_while(|(key, id)| {
        let place = Place::of_key(key.strip_prefix(device.first_key().as_bytes())?)?;
        Some((place, TxId::from_bytes(&id).expect("a stored transaction id decodes")))
    });
    own.collect()
}

fn changed_device<'a>(leaf: &Leaf, body: &'a Body) -> Option<&'a Address> {
    body.payload.device().filter(|_| leaf.outcome == Outcome::Applied)
}

fn key(device: &Address, at: Place) -> Vec<u8> {
    [device.first_key().as_bytes().as_slice(), &at.key()].concat()
}
