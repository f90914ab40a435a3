//! Leaf log: the leaves of counts, stored as long as the commits that appended them.
//!
//! ```text
//! CountLeaf   id 32 | index 8     -> leaf | transaction 32 | member | nodes that end before it
//! CountBase   id 32               -> tally of the leaves before the first record
//! CountedBy   commit 8 | TxId     -> id and index of each appended leaf
//! ```
//!
//! Invariant: if a count has the record of its last leaf, it has each record from its base on. The
//! records are not part of the state root, so a node from a snapshot lacks earlier ones.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    commit::{Leaf, Path},
    count::{CountedLeaf, CountedStream, Tally},
    digest::{BodyId, TxId},
    machine::interface::{StateKey, Table, Tables},
    tx::Bundle,
    units::CommitIndex,
};

/// A stored leaf.
pub(crate) struct LeafRecord {
    pub(crate) leaf: CountedLeaf,
    pub(crate) tx: TxId,
    pub(crate) member: Option<u16>,
    /// The nodes that end with the leaf before this one, by height.
    pub(crate) nodes: Path,
}

/// The leaves that one transaction has appended.
#[derive(Default)]
pub(super) struct Appended(Vec<LeafPlace>);

struct LeafPlace {
    count: BodyId,
    index: u64,
}

impl Appended {
    /// Appends a leaf to `count`, and stores its record.
    pub(super) fn push(
        &mut self,
        count: &mut CountedStream,
        leaf: CountedLeaf,
        tx: TxId,
        member: Option<u16>,
        tables: &mut Tables<'_>,
    ) {
        let index = count.tally.count();
        if !has_last_record(count, tables) {
            tables.write_state(StateKey::CountBase(count.id), &count.tally);
        }
        let nodes = Path::of(count.tally.push(leaf).iter().map(|node| node.digest).collect());
        tables.write_state(
            StateKey::CountLeaf(count.id, index),
            &LeafRecord { leaf, tx, member, nodes },
        );
        self.0.push(LeafPlace { count: count.id, index });
    }

    pub(super) fn write(&self, commit: CommitIndex, tx: TxId, tables: &mut Tables<'_>) {
        if !self.0.is_empty() {
            tables.write_state(StateKey::CountedBy(commit, tx), self);
        }
    }
}

/// The tally of the leaves of `count` that this node cannot show.
pub(crate) fn base(count: &CountedStream, tables: &Tables<'_>) -> Tally {
    let stored = tables.read_state::<Tally>(StateKey::CountBase(count.id));
    let stored = stored.filter(|base| base.count() < count.tally.count());
    stored.filter(|_| has_last_record(count, tables)).unwrap_or_else(|| count.tally.clone())
}

pub(crate) fn record(count: &BodyId, index: u64, tables: &Tables<'_>) -> Option<LeafRecord> {
    tables.read_state(StateKey::CountLeaf(*count, index))
}

fn has_last_record(count: &CountedStream, tables: &Tables<'_>) -> bool {
    let last = count.tally.count().checked_sub(1);
    last.is_some_and(|last| tables.state_bytes(StateKey::CountLeaf(count.id, last)).is_some())
}

/// Moves the leaves of a stored commit into the bases of their counts.
pub(crate) fn prune(commit: CommitIndex, transactions: &[Leaf], tables: &mut Tables<'_>) {
    let mut prefix = StateKey::CountedBy(commit, TxId::ZERO).to_bytes();
    prefix.truncate(1 + size_of::<u64>());
    if transactions.is_empty() || tables.first_key(Table::State, &prefix).is_none() {
        return;
    }
    for key in transactions.iter().map(|leaf| StateKey::CountedBy(commit, leaf.tx)) {
        let Some(Appended(places)) = tables.read_state(key) else { continue };
        tables.remove_state(key);
        for LeafPlace { count, index } in places {
            let base = tables.read_state::<Tally>(StateKey::CountBase(count));
            let base = base.filter(|base| base.count() == index);
            if let Some((mut base, record)) = base.zip(record(&count, index, tables)) {
                base.push(record.leaf);
                tables.write_state(StateKey::CountBase(count), &base);
            }
            tables.remove_state(StateKey::CountLeaf(count, index));
        }
    }
}

/// Removes the base of a count that has left the ledger. Its records leave with their commits.
pub(in super::super) fn forget(count: &BodyId, tables: &mut Tables<'_>) {
    tables.remove_state(StateKey::CountBase(*count));
}

impl Encode for LeafRecord {
    fn encode(&self, out: &mut Vec<u8>) {
        self.leaf.encode(out);
        self.tx.encode(out);
        encode_option(self.member.map(u16::to_le_bytes).as_ref(), out);
        self.nodes.encode(out);
    }
}

impl Decode for LeafRecord {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            leaf: CountedLeaf::decode(reader)?,
            tx: TxId::decode(reader)?,
            member: reader.flag()?.then(|| reader.u16()).transpose()?,
            nodes: Path::decode(reader)?,
        })
    }
}

impl Encode for Appended {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.0, out);
    }
}

impl Decode for Appended {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.list("leaves", Bundle::MEMBERS_MAX).map(Self)
    }
}

impl Encode for LeafPlace {
    fn encode(&self, out: &mut Vec<u8>) {
        self.count.encode(out);
        self.index.to_le_bytes().encode(out);
    }
}

impl Decode for LeafPlace {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { count: BodyId::decode(reader)?, index: reader.u64()? })
    }
}
