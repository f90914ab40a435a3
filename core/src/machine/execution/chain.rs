//! Chain of commit records, each one over the transactions that a leader ordered.
//!
//! Input: executed transactions of a leader. Output: stored records with their leaves, the outcome
//! of every transaction, and the mountain nodes that proofs of earlier commits need.
//!
//! Invariant: all nodes make the same records, to the byte (docs/spec/ledger.md). A record
//! is written in the step that reports it.
//!
//! Left out on purpose: the order (`consensus`), and the effects of bodies (`ledger`).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checkpoint::{CheckpointRef, Vote};
use crate::codec::{Decode, DecodeError, Encode, Reader, encode_list};
use crate::commit::{CommitRecord, Leaf, Mountain, Placed, merkle};
use crate::digest::{CommitId, DIGEST_BYTES};
use crate::epoch::NetworkConfig;
use crate::genesis::Genesis;
use crate::machine::interface::{StateKey, Table, Tables};
use crate::outcome::Outcome;
use crate::params::{LEAVES_MAX, ORDER_LAG, RoundTime, STATE_ROOT_EVERY};
use crate::time::{Span, Time};
use crate::tx::{CommitRef, NetworkId};
use crate::units::{CommitIndex, Round};

/// Period of additional state roots from protocol 4 on, in ms of ledger time. A state proof needs a
/// root, and an idle network with short rounds has a regular one every 160 s.
const ROOT_PERIOD_MS: u64 = 2_000;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Head {
    last: CommitRef,
    id: CommitId,
    time: Time,
    mountain: Mountain,
    /// Index at or after which the next state root is due.
    state_root_from: CommitIndex,
    /// The same for window roots.
    window_root_from: CommitIndex,
}

/// The chain of commits of a node.
#[derive(Debug)]
pub(crate) struct Chain {
    network: NetworkId,
    snapshot_every: u64,
    round_time: RoundTime,
    head: Head,
    anchors: BTreeMap<CommitIndex, CommitRef>,
}

/// Content of a new record, besides the fields that the chain knows.
pub(crate) struct RecordContent<'a> {
    pub(crate) leader: CheckpointRef,
    /// Median time of the references of the leader.
    pub(crate) time: Time,
    /// Leaves in order, at most [`LEAVES_MAX`].
    pub(crate) leaves: &'a [Leaf],
    /// Whether the leader has no further records.
    pub(crate) last: bool,
    pub(crate) state_root: Option<[u8; DIGEST_BYTES]>,
    pub(crate) window_root: Option<[u8; DIGEST_BYTES]>,
}

impl Chain {
    /// The stored chain, or the genesis alone, with the config of its last commit.
    pub(crate) fn restore(genesis: &Genesis, tables: &Tables<'_>) -> (Self, Arc<NetworkConfig>) {
        let commit = genesis.commit();
        let head = tables.read_state(StateKey::ChainHead).unwrap_or_else(|| Head::genesis(genesis));
        let epoch = tables.epoch(head.last.round.epoch(), genesis);
        let config = epoch.expect("a handover precedes its commits").config;
        let mut chain = Self {
            network: genesis.network(),
            snapshot_every: config.snapshot_every(),
            round_time: config.round_time(),
            head,
            anchors: [(commit.index, commit)].into(),
        };
        let mut index = chain.head.last.index;
        while let Some(record) = chain.record(index, tables) {
            chain.anchors.insert(index, record.reference());
            if record.leader.round.is_older(chain.anchor_rounds(), chain.head.last.round) {
                break;
            }
            index = CommitIndex(index.0 - 1);
        }
        (chain, config)
    }

    /// Number of leader rounds whose records are valid anchors, kept in memory. Transactions with
    /// an older anchor can no longer be ordered.
    const fn anchor_rounds(&self) -> u64 {
        self.round_time.scale(ORDER_LAG) + 1
    }

    /// The leaders of the stored commits above `round`, ascending. `None` unless `last` is the
    /// leader of the last commit: during state sync, the chain is ahead of consensus.
    pub(crate) fn leaders_above(
        round: Round,
        last: Option<&CheckpointRef>,
        tables: &Tables<'_>,
    ) -> Option<Vec<CheckpointRef>> {
        let head: Head = tables.read_state(StateKey::ChainHead)?;
        let read = |index: u64| tables.read::<CommitRecord>(Table::Commit, &index.to_be_bytes());
        let newest_first = (1..=head.last.index.0).rev().map_while(read).map(|one| one.leader);
        let mut leaders = newest_first.take_while(|leader| leader.round > round).peekable();
        leaders.peek().filter(|newest| Some(*newest) == last)?;
        let mut leaders = Vec::from_iter(leaders);
        leaders.dedup();
        leaders.reverse();
        Some(leaders)
    }

    /// Writes the mountain nodes of the genesis, which is commit 0. The caller does this once.
    pub(crate) fn write_genesis(genesis: &Genesis, tables: &mut Tables<'_>) {
        let placed = Mountain::default().append(&CommitId(genesis.id().0));
        write_nodes(&placed, tables);
    }

    /// The last commit: the anchor of new attachments.
    pub(crate) const fn last(&self) -> CommitRef {
        self.head.last
    }

    /// Index of the next commit.
    pub(crate) const fn next(&self) -> CommitIndex {
        CommitIndex(self.head.last.index.0 + 1)
    }

    /// Ledger time: the time of the last commit.
    pub(crate) const fn time(&self) -> Time {
        self.head.time
    }

    /// The id of the last commit.
    pub(crate) const fn id(&self) -> CommitId {
        self.head.id
    }

    /// Index and id of the last commit.
    pub(crate) const fn vote(&self) -> Vote {
        Vote { index: self.head.last.index, id: self.head.id }
    }

    /// Sets the intervals for the next records.
    pub(crate) fn set_config(&mut self, config: &NetworkConfig) {
        self.snapshot_every = config.snapshot_every();
        self.round_time = config.round_time();
    }

    /// Whether `anchor` names a recent commit of this chain.
    pub(crate) fn has_anchor(&self, anchor: &CommitRef) -> bool {
        self.anchors.get(&anchor.index) == Some(anchor)
    }

    /// Whether `vote` is for a recent commit of this chain. Reads nothing from the store.
    pub(crate) fn has_recent(&self, vote: &Vote) -> bool {
        self.anchors.get(&vote.index).is_some_and(|anchor| vote.id.0.starts_with(&anchor.tag))
    }

    /// Time of the next record of a leader whose references have the median `time`.
    pub(crate) fn next_time(&self, time: Time) -> Time {
        time.max(self.head.time + Span::from_millis(1))
    }

    /// Whether the next record has a state root if it is the last of its leader.
    pub(crate) fn is_state_root_due(&self) -> bool {
        self.head.last.index.0 + 1 >= self.head.state_root_from.0
    }

    /// Whether a next record with this `time` is the first of a period of state roots.
    pub(crate) const fn begins_root_period(&self, time: Time) -> bool {
        time.as_millis() / ROOT_PERIOD_MS > self.head.time.as_millis() / ROOT_PERIOD_MS
    }

    /// Whether a snapshot belongs to the next record if it is the last of its leader.
    pub(crate) fn is_window_root_due(&self) -> bool {
        self.head.last.index.0 + 1 >= self.head.window_root_from.0
    }

    /// Appends a record.
    pub(crate) fn append(
        &mut self,
        content: &RecordContent<'_>,
        tables: &mut Tables<'_>,
    ) -> CommitRecord {
        let leaves = u32::try_from(content.leaves.len()).expect("a record has at most LEAVES_MAX");
        assert!(content.leaves.len() <= LEAVES_MAX, "the caller splits the output of a leader");
        let index = CommitIndex(self.head.last.index.0 + 1);
        let record = CommitRecord {
            network: self.network,
            index,
            previous: self.head.id,
            leader: content.leader,
            time: self.next_time(content.time),
            last: content.last,
            leaves,
            order_root: merkle::root(content.leaves),
            history_root: self.head.mountain.root(),
            state_root: content.state_root,
            window_root: content.window_root,
        };
        self.adopt(&record, content.leaves, tables);
        record
    }

    /// Appends the next record of the certified chain.
    pub(crate) fn adopt(
        &mut self,
        record: &CommitRecord,
        leaves: &[Leaf],
        tables: &mut Tables<'_>,
    ) {
        let after = |every: u64| CommitIndex((record.index.0 / every + 1) * every);
        if record.state_root.is_some() {
            self.head.state_root_from = after(self.round_time.scale(STATE_ROOT_EVERY));
        }
        if record.window_root.is_some() {
            self.head.window_root_from = after(self.snapshot_every);
        } else if record.leader.round.epoch() != self.head.last.round.epoch() {
            // A shorter interval applies at once.
            self.head.window_root_from = self.head.window_root_from.min(after(self.snapshot_every));
        }
        self.head.last = record.reference();
        self.head.id = record.id();
        self.head.time = record.time;
        self.write(record, leaves, tables);
        self.anchors.insert(record.index, self.head.last);
        let oldest = self.head.last.round.count().saturating_sub(self.anchor_rounds());
        while let Some(first) =
            self.anchors.first_entry().filter(|a| a.get().round.count() < oldest)
        {
            first.remove();
        }
    }

    /// Continues with `first` as the next record, after the commits in `mountain`. Earlier state of
    /// the chain is dropped.
    pub(crate) fn jump(
        &mut self,
        first: &CommitRecord,
        mountain: Mountain,
        tables: &mut Tables<'_>,
    ) {
        let placed: Vec<Placed> = mountain.placed().collect();
        write_nodes(&placed, tables);
        self.head.mountain = mountain;
        self.head.id = first.previous;
        self.head.last.index = CommitIndex(first.index.0 - 1);
        self.anchors.clear();
    }

    fn write(&mut self, record: &CommitRecord, leaves: &[Leaf], tables: &mut Tables<'_>) {
        let index = record.index.0.to_be_bytes();
        write_nodes(&self.head.mountain.append(&self.head.id), tables);
        for (number, leaf) in (0..).zip(leaves) {
            let place = Place { index: record.index, number };
            let verdict = Verdict { place, outcome: leaf.outcome };
            tables.write(Table::Ordered, leaf.tx.as_bytes(), &verdict);
        }
        tables.write(Table::Leaves, &index, &Leaves(leaves.to_vec()));
        tables.write(Table::Commit, &index, record);
        tables.write_state(StateKey::ChainHead, &self.head);
    }

    /// A stored record of this chain.
    pub(crate) fn record(&self, index: CommitIndex, tables: &Tables<'_>) -> Option<CommitRecord> {
        tables.read(Table::Commit, &index.0.to_be_bytes())
    }

    /// Votes for at most `count` commits from `from` on.
    pub(crate) fn votes(&self, from: CommitIndex, count: usize, tables: &Tables<'_>) -> Vec<Vote> {
        let indexes = (from.0..=self.head.last.index.0).take(count).map(CommitIndex);
        indexes.filter_map(|index| self.record(index, tables)).map(|one| one.vote()).collect()
    }
}

/// Position of an ordered transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The commit.
    pub index: CommitIndex,
    /// The leaf in it.
    pub number: u32,
}

impl Place {
    /// Key of the position, which sorts in ledger order.
    pub(crate) fn key(self) -> Vec<u8> {
        [self.index.0.to_be_bytes().as_slice(), &self.number.to_be_bytes()].concat()
    }

    /// Reads the result of [`Self::key`].
    pub(crate) fn of_key(key: &[u8]) -> Option<Self> {
        let (index, number) = key.split_first_chunk()?;
        let number = u32::from_be_bytes(number.try_into().ok()?);
        Some(Self { index: CommitIndex(u64::from_be_bytes(*index)), number })
    }
}

impl Encode for Place {
    fn encode(&self, out: &mut Vec<u8>) {
        self.index.encode(out);
        out.extend_from_slice(&self.number.to_le_bytes());
    }
}

impl Decode for Place {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { index: CommitIndex::decode(reader)?, number: reader.u32()? })
    }
}

/// Position and outcome of an ordered transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Position in the ledger.
    pub place: Place,
    /// Result of the execution.
    pub outcome: Outcome,
}

impl Encode for Verdict {
    fn encode(&self, out: &mut Vec<u8>) {
        self.place.encode(out);
        self.outcome.encode(out);
    }
}

impl Decode for Verdict {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { place: Place::decode(reader)?, outcome: Outcome::decode(reader)? })
    }
}

/// Record with all leaves of a commit.
pub(crate) struct Leaves(pub(crate) Vec<Leaf>);

impl Encode for Leaves {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.0, out);
    }
}

impl Decode for Leaves {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.list("leaves", LEAVES_MAX).map(Self)
    }
}

/// Record with a node of the Merkle mountain range.
pub(crate) struct Node(pub(crate) [u8; DIGEST_BYTES]);

impl Node {
    pub(crate) fn key(height: u8, number: u64) -> Vec<u8> {
        [[height].as_slice(), &number.to_be_bytes()].concat()
    }
}

impl Encode for Node {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

impl Decode for Node {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array().map(Self)
    }
}

impl Encode for Head {
    fn encode(&self, out: &mut Vec<u8>) {
        self.last.encode(out);
        self.id.encode(out);
        out.extend_from_slice(&self.time.as_millis().to_le_bytes());
        self.mountain.encode(out);
        self.state_root_from.encode(out);
        self.window_root_from.encode(out);
    }
}

impl Decode for Head {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            last: CommitRef::decode(reader)?,
            id: CommitId::decode(reader)?,
            time: Time::from_millis(reader.u64()?),
            mountain: Mountain::decode(reader)?,
            state_root_from: CommitIndex::decode(reader)?,
            window_root_from: CommitIndex::decode(reader)?,
        })
    }
}

fn write_nodes(placed: &[Placed], tables: &mut Tables<'_>) {
    for Placed { height, number, digest } in placed {
        tables.write(Table::Mountain, &Node::key(*height, *number), &Node(*digest));
    }
}

impl Head {
    fn genesis(genesis: &Genesis) -> Self {
        let window_root_from = CommitIndex(genesis.params.snapshot_every.into());
        let id = CommitId(genesis.id().0);
        let mut mountain = Mountain::default();
        mountain.append(&id);
        let state_root_from = CommitIndex(STATE_ROOT_EVERY);
        let last = genesis.commit();
        let time = genesis.created;
        Self { last, id, time, mountain, state_root_from, window_root_from }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_encoding_is_frozen() {
        let bytes = [7, 6, 5, 4, 3, 2, 1, 0, 11, 10, 9, 8, 5];
        let verdict = Verdict::from_bytes(&bytes).unwrap();
        let place = Place { index: CommitIndex(0x0001_0203_0405_0607), number: 0x0809_0a0b };
        assert_eq!(verdict, Verdict { place, outcome: Outcome::SeqUsed });
        assert_eq!(verdict.to_bytes(), bytes);
        assert!(
            Verdict::from_bytes(&bytes[..12]).is_err(),
            "a position alone, as in formats before 4"
        );
    }
}
