//! Pruning: deletes expired history in small steps, one with each commit.
//!
//! - **History** older than the operator's limit, by ledger time: commits with their leaves,
//!   positions, ended channels and steps of agreements, and transactions that no later commit can
//!   order. Data of the oldest offered snapshot stays. A node that is short of disk space requests
//!   the same for younger commits.
//! - **Checkpoints** below the gc round of that snapshot. A node that is further behind starts from
//!   the snapshot.
//! - **Old object versions** of snapshots that are no longer offered.
//!
//! Invariant: deleted data lies below the [`Floor`], which queries can read. The newest checkpoint
//! of each validator stays, so a validator that lost its signing memory can fetch it.
//!
//! Left out on purpose: public keys (`unused_keys`), and evidence of equivocation, which stays.

use alloc::vec::Vec;

use super::{
    Archive, Execution, LogBounds, PrunedLog,
    chain::{Node, Place},
    ledger::{address_index, agreements, change_log, consumed_key, counts, market},
};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    codec::{Decode, DecodeError, Encode, Reader},
    commit::Leaf,
    committee::Author,
    digest::TxId,
    machine::interface::{Context, History, Records, StateKey, Table, Tables, checkpoint_key},
    params::LEAVES_MAX,
    time::Span,
    tx::SealedBody,
    units::{CommitIndex, Position, Round},
};

/// Limit of commits deleted per step: more than one step creates.
const COMMITS_AT_ONCE: usize = 4;

/// Limit of commits deleted per step on request. An idle period leaves many empty commits, which
/// free little space.
const REQUESTED_AT_ONCE: usize = 128;

/// Limit of leaves, checkpoints and objects deleted per step, for each of them.
const ENTRIES_AT_ONCE: usize = 1_024;

/// Retention floor: lower bounds of the data that this node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Floor {
    /// Lowest stored commit.
    pub(crate) commit: CommitIndex,
    /// Leader round of the last commit below it.
    round: Round,
    /// Commits below this one are deleted.
    pruned: CommitIndex,
    /// Transactions below this position are deleted.
    pub(crate) position: Position,
    /// Checkpoints up to this round are deleted.
    checkpoints: Round,
    /// Object versions of snapshots below this commit are deleted.
    objects: CommitIndex,
}

impl Floor {
    pub(crate) fn read(tables: &Tables<'_>) -> Self {
        tables.read_state(StateKey::Floor).unwrap_or(Self {
            commit: CommitIndex(1),
            round: Round::ZERO,
            pruned: CommitIndex(1),
            position: Position::ZERO,
            checkpoints: Round::ZERO,
            objects: CommitIndex::ZERO,
        })
    }

    /// A floor for a node that starts at `commit`.
    pub(crate) const fn raised_to(self, commit: CommitIndex) -> Self {
        Self { commit, ..self }
    }

    /// Writes an accepted checkpoint, and notes it if it is the newest of its author. The newest
    /// one before stays only above the floor.
    pub(crate) fn write_checkpoint(
        &self,
        checkpoint: &VerifiedCheckpoint,
        tables: &mut Tables<'_>,
    ) {
        let reference = checkpoint.reference();
        let newest = StateKey::NewestCheckpoint(reference.author);
        let before = tables.read_state::<CheckpointRef>(newest);
        if before.is_none_or(|before| before.round < reference.round) {
            tables.write_state(newest, &reference);
            if let Some(before) = before.filter(|before| before.round <= self.checkpoints) {
                tables.remove(Table::Checkpoint, &checkpoint_key(&before));
            }
        }
        let bytes = Some(checkpoint.bytes().clone());
        tables.pending.set(Table::Checkpoint, &checkpoint_key(&reference), bytes);
    }

    pub(crate) fn write(&self, tables: &mut Tables<'_>) {
        tables.write_state(StateKey::Floor, self);
    }
}

impl Archive<'_> {
    /// Lowest stored commit. Earlier ones were deleted, or never fetched.
    pub fn lowest(&self) -> CommitIndex {
        self.floor().commit
    }

    /// Whether a stored transaction can only have been ordered by a deleted commit.
    pub fn is_below(&self, id: &TxId) -> bool {
        let floor = self.floor().round;
        let entry = self.reads().entry(id).filter(|_| self.place(id).is_none());
        entry.is_some_and(|entry| self.is_stale(entry.attachment.anchor.round, floor))
    }

    fn floor(&self) -> Floor {
        let mut pending = Records::default();
        Floor::read(&Tables { pending: &mut pending, store: self.reads() })
    }
}

impl Execution {
    /// Deletes a limited part of the expired history. Returns the transactions that leave.
    pub(super) fn prune(&mut self, bounds: LogBounds, cx: &mut Context<'_>) -> Option<PrunedLog> {
        let (oldest, state) = self.snapshots.oldest()?;
        let horizons = &cx.shared.horizons;
        let consensus = &state.consensus;
        let window = state.window;
        let gc_round = consensus.gc_round(horizons.at(consensus.start));
        let reads = cx.reads;
        let history = cx.shared.limits.history;
        let is_held = cx.shared.holds_history;
        let requested = cx.shared.prune_below.min(window);
        let mut tables = cx.tables();
        let before = self.floor;
        let mut floor = before;
        let mut commits_max = COMMITS_AT_ONCE;
        match history {
            History::All => {}
            History::For(_) if floor.pruned < requested => {
                commits_max = REQUESTED_AT_ONCE;
                self.raise_to(&mut floor, requested, &tables);
            }
            History::For(_) if is_held => {}
            History::For(span) => self.raise(&mut floor, window, span, &tables),
        }
        prune_commits(&mut floor, commits_max, &mut tables);
        prune_checkpoints(&mut floor, gc_round, &mut tables);
        prune_objects(&mut floor, oldest, &mut tables);
        let round = floor.round;
        let horizon = horizons.at(floor.round);
        let is_old = |anchor| horizon.is_stale(anchor, round);
        let advance = || self.log_pruner.advance(floor.position, bounds, is_old, reads);
        let pruned = (round > Round::ZERO).then(advance).flatten();
        floor.position = pruned.as_ref().map_or(floor.position, |pruned| pruned.below);
        if floor != before {
            floor.write(&mut tables);
            self.floor = floor;
        }
        if pruned.is_some() {
            cx.out.writes.drop_below = Some(floor.position);
        }
        pruned
    }

    /// Raises the floor towards `target`, by about as many transactions as one step deletes.
    fn raise_to(&self, floor: &mut Floor, target: CommitIndex, tables: &Tables<'_>) {
        let mut leaves = 0;
        for _ in 0..REQUESTED_AT_ONCE {
            if floor.commit >= target || leaves >= ENTRIES_AT_ONCE {
                return;
            }
            let Some(record) = self.chain.record(floor.commit, tables) else { return };
            leaves += record.leaves as usize;
            floor.round = record.leader.round;
            floor.commit = CommitIndex(floor.commit.0 + 1);
        }
    }

    /// Raises the floor over commits that are old enough.
    fn raise(&self, floor: &mut Floor, window: CommitIndex, history: Span, tables: &Tables<'_>) {
        for _ in 0..COMMITS_AT_ONCE {
            let Some(record) = self.chain.record(floor.commit, tables) else { return };
            if floor.commit >= window || record.time + history >= self.chain.time() {
                return;
            }
            floor.round = record.leader.round;
            floor.commit = CommitIndex(floor.commit.0 + 1);
        }
    }
}

/// Deletes commits below the floor, with the data of their leaves.
fn prune_commits(floor: &mut Floor, commits_max: usize, tables: &mut Tables<'_>) {
    let mut room = LEAVES_MAX;
    for _ in 0..commits_max {
        if floor.pruned >= floor.commit {
            return;
        }
        let from = floor.pruned.0.to_be_bytes();
        let next = tables.range(Table::Commit, &from, 1);
        let next = next.first().and_then(|(key, _)| key.as_slice().try_into().ok());
        let index = next.map_or(floor.commit, |key| CommitIndex(u64::from_be_bytes(key)));
        if index >= floor.commit {
            floor.pruned = floor.commit;
            return;
        }
        let leaves = Archive::new(tables.store).leaves(index).unwrap_or_default();
        room = room.saturating_sub(leaves.len());
        prune_commit(index, &leaves, tables);
        floor.pruned = CommitIndex(index.0 + 1);
        if room == 0 {
            return;
        }
    }
}

fn prune_commit(index: CommitIndex, leaves: &[Leaf], tables: &mut Tables<'_>) {
    for (number, leaf) in (0..).zip(leaves) {
        tables.remove(Table::Ordered, leaf.tx.as_bytes());
        let sealed = tables.store.sealed_body(&leaf.body);
        if let Some(sealed) = sealed.filter(|_| leaf.outcome.consumes_sequence()) {
            let body = SealedBody::from_bytes(&sealed).expect("a stored body decodes").body;
            tables.remove(Table::Consumed, &consumed_key(&body.issuer, body.sequence));
            address_index::remove(Place { index, number }, leaf, &body, tables);
        }
    }
    let key = index.0.to_be_bytes();
    for table in [Table::Commit, Table::Leaves, Table::Certificate] {
        tables.remove(table, &key);
    }
    market::remove_settlements(index, tables);
    agreements::steps::remove(index, tables);
    counts::leaves::prune(index, leaves, tables);
    change_log::prune(index, tables);
    // Deletes the children of each mountain node that lies completely below the floor.
    let count = index.0 + 1;
    for height in 0..63_u8 {
        let width = 2_u64 << height;
        if !count.is_multiple_of(width) {
            return;
        }
        let right = (count >> height) - 1;
        for number in [right - 1, right] {
            tables.remove(Table::Mountain, &Node::key(height, number));
        }
    }
}

/// Deletes checkpoints up to `gc_round`, except for the newest of each validator.
fn prune_checkpoints(floor: &mut Floor, gc_round: Round, tables: &mut Tables<'_>) {
    if floor.checkpoints >= gc_round {
        return;
    }
    let from = (floor.checkpoints.0 + 1).to_be_bytes();
    let found = tables.range(Table::Checkpoint, &from, ENTRIES_AT_ONCE);
    let mut done = gc_round;
    for (at, (key, _)) in found.iter().enumerate() {
        let Some(round) = key.first_chunk::<8>().map(|round| Round(u64::from_be_bytes(*round)))
        else {
            continue;
        };
        if round > gc_round {
            break;
        }
        if at + 1 == ENTRIES_AT_ONCE {
            // More checkpoints of this round may follow.
            done = Round(round.0 - 1);
        }
        if !is_newest(key, tables) {
            tables.remove(Table::Checkpoint, key);
        }
    }
    floor.checkpoints = floor.checkpoints.max(done);
}

fn is_newest(key: &[u8], tables: &Tables<'_>) -> bool {
    let author = key.get(8..10).and_then(|bytes| Some(u16::from_be_bytes(bytes.try_into().ok()?)));
    let newest = author.and_then(|author| {
        tables.read_state::<CheckpointRef>(StateKey::NewestCheckpoint(Author(author)))
    });
    newest.is_some_and(|newest| checkpoint_key(&newest) == key)
}

/// Deletes the object versions of snapshots older than `oldest`.
fn prune_objects(floor: &mut Floor, oldest: CommitIndex, tables: &mut Tables<'_>) {
    if floor.objects >= oldest {
        return;
    }
    let from = floor.objects.0.to_be_bytes();
    let to = oldest.0.to_be_bytes();
    let found = tables.range(Table::Before, &from, ENTRIES_AT_ONCE);
    let old: Vec<_> = found.iter().filter(|(key, _)| key.as_slice() < to.as_slice()).collect();
    for (key, _) in &old {
        tables.remove(Table::Before, key);
    }
    if old.len() < ENTRIES_AT_ONCE {
        floor.objects = oldest;
    }
}

impl Encode for Floor {
    fn encode(&self, out: &mut Vec<u8>) {
        self.commit.encode(out);
        self.round.encode(out);
        self.pruned.encode(out);
        self.position.encode(out);
        self.checkpoints.encode(out);
        self.objects.encode(out);
    }
}

impl Decode for Floor {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            commit: CommitIndex::decode(reader)?,
            round: Round::decode(reader)?,
            pruned: CommitIndex::decode(reader)?,
            position: Position::decode(reader)?,
            checkpoints: Round::decode(reader)?,
            objects: CommitIndex::decode(reader)?,
        })
    }
}
