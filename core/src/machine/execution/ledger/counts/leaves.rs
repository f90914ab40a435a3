//! Leaf log: the leaves of counts, stored as long as the commits that appended them.
//!
//! ```text
//! CountBlock  id 32 | index / 16  -> for each leaf: index % 16 | digest 32 | varints of time,
//!                                    commit, place and member + 1 | in the first: high nodes
//! CountLeaf   id 32 | index 8     -> of 0.3.0 and earlier: leaf | transaction 32 | member | nodes
//! CountBase   id 32               -> tally of the leaves before the first record
//! CountedBy   commit 8 | TxId     -> id and index of each appended leaf
//! ```
//!
//! Invariant: if a count has the record of its last leaf, it has each record from its base on. The
//! records are not part of the state root, so a node from a snapshot lacks earlier ones.

use alloc::vec::Vec;
use core::iter;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, Varint, encode_list},
    commit::{Leaf, Path},
    count::{CountedLeaf, CountedStream, Tally},
    digest::{BodyId, DIGEST_BYTES, TxId},
    machine::{
        execution::chain::Place,
        interface::{StateKey, Table, Tables},
    },
    time::Time,
    tx::Bundle,
    units::CommitIndex,
};

/// Height of the tree over one block. Lower nodes are not stored, but computed from their leaves.
pub(crate) const BLOCK_HEIGHT: u8 = 4;

/// Number of leaves that share a record. Each further leaf rewrites that record.
const BLOCK_LEAVES: u64 = 1 << BLOCK_HEIGHT;

/// A stored leaf.
pub(crate) struct LeafRecord {
    pub(crate) leaf: CountedLeaf,
    pub(crate) origin: Origin,
    pub(crate) member: Option<u16>,
    /// The nodes that end with the leaf before this one, by height from [`BLOCK_HEIGHT`] on.
    pub(crate) nodes: Path,
}

/// The transaction that has appended a leaf.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Place(Place),
    /// The form of 0.3.0 and earlier.
    Id(TxId),
}

/// A leaf in a block.
struct BlockEntry {
    /// Index of the leaf within its block.
    offset: u64,
    leaf: CountedLeaf,
    place: Place,
    member: Option<u16>,
    /// As in a [`LeafRecord`]. Empty unless `offset` is 0.
    nodes: Path,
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
        place: Place,
        member: Option<u16>,
        tables: &mut Tables<'_>,
    ) {
        let index = count.tally.count();
        if !has_last_record(count, tables) {
            tables.write_state(StateKey::CountBase(count.id), &count.tally);
        }
        let nodes = high_nodes(count.tally.push(leaf).iter().map(|node| node.digest));
        let key = block_key(&count.id, index);
        let mut block = tables.state_bytes(key).map(|bytes| bytes.to_vec()).unwrap_or_default();
        BlockEntry { offset: index % BLOCK_LEAVES, leaf, place, member, nodes }.encode(&mut block);
        tables.pending.set_state(key, Some(block.into()));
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
    let mut entries = block(count, index, tables).into_iter();
    let Some(entry) = entries.rfind(|entry| entry.offset == index % BLOCK_LEAVES) else {
        return tables.read_state(StateKey::CountLeaf(*count, index));
    };
    let BlockEntry { leaf, place, member, nodes, .. } = entry;
    Some(LeafRecord { leaf, origin: Origin::Place(place), member, nodes })
}

const fn block_key(count: &BodyId, index: u64) -> StateKey {
    StateKey::CountBlock(*count, index / BLOCK_LEAVES)
}

/// The stored leaves of the block of `index`. State sync and pruning can leave any of them out.
fn block(count: &BodyId, index: u64, tables: &Tables<'_>) -> Vec<BlockEntry> {
    let bytes = tables.state_bytes(block_key(count, index)).unwrap_or_default();
    let mut reader = Reader::new(&bytes);
    let next = || (reader.remaining() > 0).then(|| BlockEntry::decode(&mut reader));
    iter::from_fn(next).collect::<Result<_, _>>().expect("a record is what was written")
}

fn high_nodes(all: impl Iterator<Item = [u8; DIGEST_BYTES]>) -> Path {
    Path::of(all.skip(BLOCK_HEIGHT.into()).collect())
}

/// Removes the record of a leaf. A block leaves with its newest leaf; the base hides the others.
fn remove_record(count: &BodyId, index: u64, tables: &mut Tables<'_>) {
    let entries = block(count, index, tables);
    match entries.iter().rposition(|entry| entry.offset == index % BLOCK_LEAVES) {
        None => tables.remove_state(StateKey::CountLeaf(*count, index)),
        Some(at) if at + 1 == entries.len() => tables.remove_state(block_key(count, index)),
        Some(_) => {}
    }
}

fn has_last_record(count: &CountedStream, tables: &Tables<'_>) -> bool {
    let last = count.tally.count().checked_sub(1);
    last.is_some_and(|last| record(&count.id, last, tables).is_some())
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
            remove_record(&count, index, tables);
        }
    }
}

/// Removes the base of a count that has left the ledger. Its records leave with their commits.
pub(in super::super) fn forget(count: &BodyId, tables: &mut Tables<'_>) {
    tables.remove_state(StateKey::CountBase(*count));
}

impl Encode for BlockEntry {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { offset, leaf, place, member, nodes } = self;
        Varint(*offset).encode(out);
        out.extend_from_slice(&leaf.digest);
        let member = member.map_or(0, |member| u64::from(member) + 1);
        for number in [leaf.time.as_millis(), place.index.0, place.number.into(), member] {
            Varint(number).encode(out);
        }
        if *offset == 0 {
            nodes.encode(out);
        }
    }
}

impl Decode for BlockEntry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let offset = Varint::read(reader)?;
        let digest = reader.array()?;
        let leaf = CountedLeaf { time: Time::from_millis(Varint::read(reader)?), digest };
        let index = CommitIndex(Varint::read(reader)?);
        let place = Place { index, number: Varint::read(reader)? };
        let member = Varint::read::<u16>(reader)?.checked_sub(1);
        let nodes = if offset == 0 { Path::decode(reader)? } else { Path::default() };
        Ok(Self { offset, leaf, place, member, nodes })
    }
}

/// Decodes the value of [`StateKey::CountLeaf`].
impl Decode for LeafRecord {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            leaf: CountedLeaf::decode(reader)?,
            origin: Origin::Id(TxId::decode(reader)?),
            member: reader.flag()?.then(|| reader.u16()).transpose()?,
            nodes: high_nodes(Path::decode(reader)?.digests().iter().copied()),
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
