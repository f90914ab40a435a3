//! State trie in the tables: one record per branch, and a link to the topmost node.
//!
//! Each change marks its object. [`Ledger::state_root`] applies all marked changes at once, so a
//! branch is read and written once, however many leaves below it changed. The root depends on the
//! set of objects alone, not on the order of changes or on earlier roots. Hashes and proofs are
//! those of [`trie`](crate::trie).
//!
//! Invariant: between two roots, the branches contain the complete trie of the last root.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Ledger, key_at};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::DIGEST_BYTES,
    machine::interface::{StateKey, Table, Tables},
    object::ObjectKey,
    trie::{EMPTY, KEY_BITS, Step, TrieProof, branch, leaf},
};

/// Number of changed objects applied at once. This limits memory and does not affect the root.
const FOLD_MAX: usize = 4_096;

/// Link to a node whose leaves share the first `depth` bits of `prefix`. For a leaf, these are all
/// bits of its key. For a branch, these are the bits before its children differ.
#[derive(Clone, Copy, Debug)]
struct Link {
    hash: [u8; DIGEST_BYTES],
    depth: u16,
    prefix: ObjectKey,
}

impl Link {
    /// Key of the record of a branch.
    fn place(&self) -> Vec<u8> {
        place(self.depth, &self.prefix)
    }
}

/// Key of a branch. The depth comes first, so branches that are read together are stored together.
fn place(depth: u16, prefix: &ObjectKey) -> Vec<u8> {
    [depth.to_be_bytes().as_slice(), &prefix.0].concat()
}

/// The children of a branch.
struct Branch {
    left: Link,
    right: Link,
}

/// New state of an object: the hash of its leaf, or `None` if it was removed.
struct Change {
    key: ObjectKey,
    leaf: Option<[u8; DIGEST_BYTES]>,
}

/// Marks an object as changed.
pub(super) fn mark_changed(key: &ObjectKey, tables: &mut Tables<'_>) {
    tables.pending.set(Table::Changed, &key.0, Some(Bytes::new()));
}

/// Marks an object as changed, and keeps its value under the last root for [`Ledger::prove_kept`].
/// The caller writes the new value afterwards.
pub(super) fn mark_changed_and_keep(key: &ObjectKey, tables: &mut Tables<'_>) {
    if tables.bytes(Table::Changed, &key.0).is_none() {
        let value = tables.bytes(Table::Object, &key.0).unwrap_or_default();
        tables.pending.set(Table::Changed, &key.0, Some(value));
    }
}

/// Calls `visit` for the topmost nodes whose leaves share their first `bits` bits.
pub(super) fn at_depth(
    bits: u16,
    tables: &Tables<'_>,
    visit: &mut dyn FnMut(&ObjectKey, [u8; DIGEST_BYTES]),
) {
    let mut open: Vec<Link> = tables.read_state(StateKey::TrieTop).into_iter().collect();
    while let Some(link) = open.pop() {
        if link.depth >= bits {
            visit(&link.prefix, link.hash);
        } else {
            let Branch { left, right } = children(&link, tables);
            open.extend([left, right]);
        }
    }
}

impl Ledger {
    /// Root over all current objects.
    pub(crate) fn state_root(tables: &mut Tables<'_>) -> [u8; DIGEST_BYTES] {
        let mut top: Option<Link> = tables.read_state(StateKey::TrieTop);
        let mut from = Vec::new();
        loop {
            let noted = tables.range(Table::Changed, &from, FOLD_MAX);
            let Some((last, _)) = noted.last() else { break };
            // The lowest key above the last.
            from = [last.as_slice(), &[0]].concat();
            let changes: Vec<Change> = noted.iter().map(|(key, _)| current(key, tables)).collect();
            top = fold(top, &changes, tables);
            for (key, _) in &noted {
                tables.remove(Table::Changed, key);
            }
        }
        match &top {
            Some(top) => tables.write_state(StateKey::TrieTop, top),
            None => tables.remove_state(StateKey::TrieTop),
        }
        top.map_or(EMPTY, |top| top.hash)
    }

    /// Proof of an object under the last root. `None` if the object is absent, or changed since: a
    /// proof always belongs to the value that a reader gets.
    pub(crate) fn prove(key: &ObjectKey, tables: &Tables<'_>) -> Option<TrieProof> {
        tables.bytes(Table::Changed, &key.0).is_none().then(|| Self::path(key, tables))?
    }

    /// The value of an object under the last root, with its proof. `None` if the object is absent,
    /// or changed since without [`mark_changed_and_keep`].
    pub(crate) fn prove_kept(key: &ObjectKey, tables: &Tables<'_>) -> Option<(Bytes, TrieProof)> {
        let value = tables.bytes(Table::Object, &key.0);
        let kept = tables.bytes(Table::Changed, &key.0).or(value);
        kept.filter(|value| !value.is_empty()).zip(Self::path(key, tables))
    }

    fn path(key: &ObjectKey, tables: &Tables<'_>) -> Option<TrieProof> {
        let mut node: Link = tables.read_state(StateKey::TrieTop)?;
        let mut steps = Vec::new();
        while node.depth < KEY_BITS {
            // Another thread can write the next root during a query, which removes branches.
            let Branch { left, right } = tables.read(Table::Branch, &node.place())?;
            let (next, sibling) = if key.bit(node.depth) { (right, left) } else { (left, right) };
            steps.push(Step { depth: node.depth, sibling: sibling.hash });
            node = next;
        }
        steps.reverse();
        let proof = TrieProof::new(steps).expect("a branch is deeper than its parent");
        (node.prefix == *key).then_some(proof)
    }
}

fn current(key: &[u8], tables: &Tables<'_>) -> Change {
    let key = key_at(key);
    let leaf = tables.bytes(Table::Object, &key.0).map(|value| leaf(&key, &value));
    Change { key, leaf }
}

/// Applies `changes`, ascending by key, to a node.
///
/// Each call continues after a later bit than its caller, so the recursion is at most 256 deep.
fn fold(node: Option<Link>, changes: &[Change], tables: &mut Tables<'_>) -> Option<Link> {
    let (Some(first), Some(last)) = (changes.first(), changes.last()) else { return node };
    // The first bit in which any two of the keys differ.
    let within = |node: &Link| {
        let common = |change: &Change| node.prefix.common_bits(&change.key);
        node.depth.min(common(first)).min(common(last))
    };
    let fork = first.key.common_bits(&last.key).min(node.as_ref().map_or(KEY_BITS, within));
    if fork == KEY_BITS {
        let leaf = |hash| Link { hash, depth: KEY_BITS, prefix: first.key };
        return first.leaf.map(leaf);
    }
    let here = node.filter(|node| node.depth == fork);
    let (left, right) = match (here, node) {
        (Some(here), _) => {
            let Branch { left, right } = children(&here, tables);
            (Some(left), Some(right))
        }
        (None, Some(node)) if node.prefix.bit(fork) => (None, Some(node)),
        (None, node) => (node, None),
    };
    let (lower, upper) = changes.split_at(changes.partition_point(|change| !change.key.bit(fork)));
    let left = fold(left, lower, tables);
    let right = fold(right, upper, tables);
    match (left, right) {
        (Some(left), Some(right)) => {
            let hash = branch(fork, &left.hash, &right.hash);
            let prefix = first.key.prefix(fork);
            let link = Link { hash, depth: fork, prefix };
            tables.write(Table::Branch, &link.place(), &Branch { left, right });
            Some(link)
        }
        // One child is left, so the branch is removed.
        (left, right) => {
            if let Some(here) = here {
                tables.remove(Table::Branch, &here.place());
            }
            left.or(right)
        }
    }
}

fn children(node: &Link, tables: &Tables<'_>) -> Branch {
    tables.read(Table::Branch, &node.place()).expect("a linked branch is stored")
}

impl Encode for Link {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.hash);
        out.extend_from_slice(&self.depth.to_le_bytes());
        out.extend_from_slice(&self.prefix.0);
    }
}

impl Decode for Link {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let hash = reader.array()?;
        let depth = reader.u16()?;
        Ok(Self { hash, depth, prefix: ObjectKey(reader.array()?) })
    }
}

impl Encode for Branch {
    fn encode(&self, out: &mut Vec<u8>) {
        self.left.encode(out);
        self.right.encode(out);
    }
}

impl Decode for Branch {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { left: Link::decode(reader)?, right: Link::decode(reader)? })
    }
}
