//! Ledger snapshots: the ledger at the last snapshots, for nodes that start from one.
//!
//! Taking a snapshot copies nothing. The first change of an object after a snapshot preserves its
//! old value. So the ledger at a snapshot consists of the earliest values preserved since, and of
//! current values for all other objects. The cost is one record per changed object and snapshot,
//! independent of the size of the ledger.
//!
//! A snapshot is sent in [`PARTS`] parts. A part has all objects whose keys begin with one byte.
//! Each part has a node in the state trie, and these nodes make up the state root. So each part is
//! verified on arrival. A large part needs several pages (`subtrees`).
//!
//! Invariant: a part of a stored snapshot hashes to its node in the state root of the snapshot.

use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::iter;

use bytes::Bytes;

use super::{KeyRange, Ledger, key_at, object_index::update, trie};
use crate::{
    codec::Decode as _,
    digest::DIGEST_BYTES,
    machine::{
        Reads,
        interface::{Table, Tables, scan},
    },
    object::{Object, ObjectKey},
    trie::{EMPTY, leaf, root},
    units::CommitIndex,
};

/// Number of parts of the ledger, one for each first byte of a key.
pub(crate) const PARTS: usize = 256;

/// Objects of a part, ascending by key.
pub(crate) type Part = Vec<(ObjectKey, Bytes)>;

/// Preserves the value of an object before its first change since `snapshot`.
pub(super) fn preserve(snapshot: Option<CommitIndex>, key: &ObjectKey, tables: &mut Tables<'_>) {
    let Some(snapshot) = snapshot else { return };
    let place = [snapshot.0.to_be_bytes().as_slice(), &key.0].concat();
    if tables.bytes(Table::Before, &place).is_none() {
        let before = tables.bytes(Table::Object, &key.0).unwrap_or_default();
        tables.pending.set(Table::Before, &place, Some(before));
    }
}

/// The node of the state trie over a part.
pub(crate) fn part_root(objects: &Part) -> [u8; DIGEST_BYTES] {
    let leaves: Vec<_> = objects.iter().map(|(key, value)| (*key, leaf(key, value))).collect();
    root(&leaves)
}

impl Ledger {
    /// Starts a snapshot: the values of later changed objects are preserved for it.
    pub(crate) const fn snapshot(&mut self, snapshot: CommitIndex) {
        self.snapshot = Some(snapshot);
    }

    /// Nodes of the state trie over all parts, as of the last state root.
    pub(crate) fn parts(tables: &Tables<'_>) -> Vec<[u8; DIGEST_BYTES]> {
        let mut parts = vec![EMPTY; PARTS];
        trie::at_depth(8, tables, &mut |prefix, hash| {
            if let Some(part) = parts.get_mut(usize::from(prefix.0[0])) {
                *part = hash;
            }
        });
        parts
    }

    /// The objects of a range at a snapshot, ascending. `later` are the snapshots from this one on.
    pub(crate) fn part(
        range: KeyRange,
        later: impl DoubleEndedIterator<Item = CommitIndex>,
        reads: &dyn Reads,
    ) -> impl Iterator<Item = (ObjectKey, Bytes)> {
        let mut preserved = BTreeMap::new();
        for snapshot in later.rev() {
            preserved.extend(in_range(
                Table::Before,
                snapshot.0.to_be_bytes().into(),
                range,
                reads,
            ));
        }
        let mut current = in_range(Table::Object, Vec::new(), range, reads).peekable();
        let merged = iter::from_fn(move || {
            let Some((changed, _)) = preserved.first_key_value() else { return current.next() };
            let unchanged =
                current.next_if(|(key, _)| key <= changed).filter(|(key, _)| key < changed);
            unchanged.or_else(|| preserved.pop_first())
        });
        merged.filter(|(_, value)| !value.is_empty())
    }

    /// Replaces the objects of a range.
    pub(crate) fn replace_part(range: KeyRange, objects: &Part, tables: &mut Tables<'_>) {
        for (key, value) in in_range(Table::Object, Vec::new(), range, tables.store) {
            update(Some(&object(&value)), None, tables);
            if objects.binary_search_by_key(&key, |(key, _)| *key).is_err() {
                tables.remove(Table::Object, &key.0);
                trie::mark_changed(&key, tables);
            }
        }
        for (key, value) in objects {
            update(None, Some(&object(value)), tables);
            tables.pending.set(Table::Object, &key.0, Some(value.clone()));
            trie::mark_changed(key, tables);
        }
    }
}

/// Decodes an object of a part.
///
/// # Panics
/// If it does not decode: the part hashes to a certified root, so the committee certified the
/// object.
fn object(value: &[u8]) -> Object {
    Object::from_bytes(value).expect("a certified object decodes")
}

/// Records of `table` whose keys are `place` and the key of an object in `range`.
fn in_range(
    table: Table,
    place: Vec<u8>,
    range: KeyRange,
    reads: &dyn Reads,
) -> impl Iterator<Item = (ObjectKey, Bytes)> {
    scan(table, [place.as_slice(), &range.start()].concat(), reads)
        .map_while(move |(key, value)| Some((key_at(key.strip_prefix(place.as_slice())?), value)))
        .take_while(move |(key, _)| range.contains(key))
}
