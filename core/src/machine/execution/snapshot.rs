//! Snapshots: stored state of a commit from which other nodes can start.
//!
//! A snapshot belongs to a commit record with a state root and a window root. It consists of the
//! ledger at that commit (`ledger/snapshots`), the consensus state, and the commits of the keep
//! window before it. An [`Offer`] names the snapshot and proves that the committee certified it,
//! with one quorum of signatures. Hashes alone verify all data that is fetched after that.
//!
//! Invariant: a stored snapshot is complete. Its ledger, the commits from `window` on with their
//! contents, and the checkpoints above its gc round stay in the store.
//!
//! Left out on purpose: fetching (`sync`), and deleting other data (`prune`).

use alloc::{sync::Arc, vec::Vec};

use super::{
    archive::Archive,
    chain::Chain,
    ledger::{KeyRange, Ledger, PARTS, Subtree, SubtreePage},
};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    commit::{Certificate, CommitRecord, Mountain},
    committee::Committee,
    digest::DIGEST_BYTES,
    epoch::Horizon,
    keys::Verify,
    machine::{
        consensus::ConsensusState,
        interface::{Reads, Table, Tables, scan},
    },
    proof::{Linked, decode_linked, encode_linked},
    trie,
    tx::NetworkId,
    units::{CommitIndex, Round},
};

/// Limit of offered snapshots. A node can fetch one until the next two are made.
const SNAPSHOTS_MAX: usize = 2;

/// A node of the state trie over a part of the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PartRoot([u8; DIGEST_BYTES]);

/// Stored state of a snapshot, besides the data that the store has anyway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotState {
    /// Consensus state, as far as it is the same on all nodes.
    pub(crate) consensus: ConsensusState,
    /// Nodes of the state trie over the parts of the ledger.
    parts: Vec<PartRoot>,
    /// First commit of the keep window. Earlier commits cannot affect later ones.
    pub(crate) window: CommitIndex,
}

impl SnapshotState {
    /// The parts of the ledger, ascending.
    pub(crate) fn subtrees(&self) -> impl DoubleEndedIterator<Item = Subtree> {
        let parts = (0..=u8::MAX).zip(&self.parts);
        parts.map(|(part, root)| Subtree { range: KeyRange::of_part(part), root: root.0 })
    }
}

/// Snapshots that this node offers.
#[derive(Debug, Default)]
pub(crate) struct Snapshots(Vec<(CommitIndex, Arc<SnapshotState>)>);

impl Snapshots {
    pub(crate) fn restore(reads: &dyn Reads) -> Self {
        let state = scan(Table::Snapshot, Vec::new(), reads).filter_map(|(key, bytes)| {
            let index = CommitIndex(u64::from_be_bytes(key.as_slice().try_into().ok()?));
            let state = SnapshotState::from_bytes(&bytes).expect("a stored snapshot decodes");
            Some((index, Arc::new(state)))
        });
        Self(state.collect())
    }

    /// Commits of the snapshots, ascending.
    pub(crate) fn indexes(&self) -> impl DoubleEndedIterator<Item = CommitIndex> {
        self.0.iter().map(|(index, _)| *index)
    }

    /// The oldest snapshot. Data that it does not need can be deleted.
    pub(crate) fn oldest(&self) -> Option<(CommitIndex, &SnapshotState)> {
        self.0.first().map(|(index, state)| (*index, &**state))
    }

    /// Stores a snapshot, and removes the oldest one above the limit.
    pub(crate) fn keep(
        &mut self,
        index: CommitIndex,
        state: SnapshotState,
        tables: &mut Tables<'_>,
    ) {
        tables.write(Table::Snapshot, &index.0.to_be_bytes(), &state);
        self.0.push((index, Arc::new(state)));
        while self.0.len() > SNAPSHOTS_MAX {
            let (oldest, _) = self.0.remove(0);
            tables.remove(Table::Snapshot, &oldest.0.to_be_bytes());
        }
    }

    /// Removes all snapshots, before state sync replaces the ledger.
    pub(crate) fn clear(&mut self, tables: &mut Tables<'_>) {
        for (index, _) in self.0.drain(..) {
            tables.remove(Table::Snapshot, &index.0.to_be_bytes());
        }
    }

    /// The newest snapshot with a stored certificate.
    pub(crate) fn offer(&self, lowest: CommitIndex, reads: &dyn Reads) -> Option<Offer> {
        self.0.iter().rev().find_map(|(index, state)| {
            let archive = Archive::new(reads);
            let record = archive.record(*index)?;
            let certificate = archive.certificate(*index)?;
            let later = if certificate.vote.index == *index {
                None
            } else {
                let path = archive.path(*index, certificate.vote.index)?;
                Some(Linked { record: archive.record(certificate.vote.index)?, path })
            };
            let mountain = Mountain::at(state.window, |at, number| archive.mountain(at, number))?;
            let state = SnapshotState::clone(state);
            Some(Offer { lowest, record, later, certificate, state, mountain })
        })
    }

    /// The first page of a range of the ledger at a stored snapshot.
    pub(crate) fn part(
        &self,
        snapshot: CommitIndex,
        range: KeyRange,
        bytes_max: u64,
        reads: &dyn Reads,
    ) -> Option<SubtreePage> {
        self.indexes().any(|index| index == snapshot).then(|| {
            let since = self.indexes().filter(|index| *index >= snapshot);
            SubtreePage::of(Ledger::part(range, since, reads), bytes_max)
        })
    }
}

/// The snapshot state at `record`, which is the last of the chain and has both roots.
pub(crate) fn state_at(
    record: &CommitRecord,
    consensus: &ConsensusState,
    lowest: CommitIndex,
    horizon: Horizon,
    chain: &Chain,
    tables: &Tables<'_>,
) -> SnapshotState {
    let parts = Ledger::parts(tables).into_iter().map(PartRoot).collect();
    let window = window(record, lowest, horizon, chain, tables);
    SnapshotState { consensus: consensus.shared(), parts, window }
}

/// The last commit before the keep window of `record`, or the lowest commit.
fn window(
    record: &CommitRecord,
    lowest: CommitIndex,
    horizon: Horizon,
    chain: &Chain,
    tables: &Tables<'_>,
) -> CommitIndex {
    let is_before = |index: u64| {
        let round = chain.record(CommitIndex(index), tables).map(|record| record.leader.round);
        round.is_some_and(|round| is_before_window(round, record.leader.round, horizon))
    };
    let mut low = lowest.0;
    let mut high = record.index.0;
    while low + 1 < high {
        let middle = low.midpoint(high);
        if is_before(middle) { low = middle } else { high = middle }
    }
    CommitIndex(low)
}

fn is_before_window(round: Round, last: Round, horizon: Horizon) -> bool {
    round.is_older(horizon.keep_rounds(last), last)
}

/// Offer of a snapshot to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    /// Lowest commit that the offering node has.
    pub(crate) lowest: CommitIndex,
    /// The commit of the snapshot.
    pub(crate) record: CommitRecord,
    /// The certified commit, if it is a later one.
    pub(crate) later: Option<Linked>,
    pub(crate) certificate: Certificate,
    pub(crate) state: SnapshotState,
    /// Merkle mountain range over all commits before the window.
    pub(crate) mountain: Mountain,
}

impl Offer {
    /// Whether the committee certified the offer. This does not cover `lowest` and the begin of the
    /// window, which [`Self::begins_at`] checks as soon as that commit is here.
    pub(crate) fn is_certified(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> bool {
        let Self { record, state, certificate, .. } = self;
        let certified = match &self.later {
            None => record.vote() == certificate.vote,
            Some(Linked { record: later, path }) => {
                later.vote() == certificate.vote && later.follows(record.vote(), path)
            }
        };
        let parts: Vec<_> = state.parts.iter().map(|part| part.0).collect();
        certified
            && record.network == network
            && record.leader.round.epoch() <= certificate.epoch()
            && parts.len() == PARTS
            && record.state_root == Some(trie::join(&parts))
            && state.consensus == state.consensus.shared()
            && record.window_root == Some(state.consensus.window_root())
            && state.consensus.leaders.last() == Some(&record.leader)
            && state.window.0 > 0
            && state.window < record.index
            && self.mountain.next() == state.window
            && certificate.verify(committee, network, verify).is_ok()
    }

    /// Whether the window may begin with `first`, so that no earlier commit can affect later ones.
    pub(crate) fn begins_at(&self, first: &CommitRecord, horizon: Horizon) -> bool {
        let is_long = is_before_window(first.leader.round, self.record.leader.round, horizon);
        first.index == self.state.window
            && first.history_root == self.mountain.root()
            && (is_long || first.index == CommitIndex(1))
    }
}

impl Encode for PartRoot {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

impl Decode for PartRoot {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array().map(Self)
    }
}

impl Encode for SnapshotState {
    fn encode(&self, out: &mut Vec<u8>) {
        self.consensus.encode(out);
        encode_list(&self.parts, out);
        self.window.encode(out);
    }
}

impl Decode for SnapshotState {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            consensus: ConsensusState::decode(reader)?,
            parts: reader.list("parts", PARTS)?,
            window: CommitIndex::decode(reader)?,
        })
    }
}

impl Encode for Offer {
    fn encode(&self, out: &mut Vec<u8>) {
        self.lowest.encode(out);
        self.record.encode(out);
        encode_linked(self.later.as_ref(), out);
        self.certificate.encode(out);
        self.state.encode(out);
        self.mountain.encode(out);
    }
}

impl Decode for Offer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            lowest: CommitIndex::decode(reader)?,
            record: CommitRecord::decode(reader)?,
            later: decode_linked(reader)?,
            certificate: Certificate::decode(reader)?,
            state: SnapshotState::decode(reader)?,
            mountain: Mountain::decode(reader)?,
        })
    }
}

/// Offers: a change of any byte invalidates an offer.
#[cfg(test)]
pub(crate) mod tests {
    use alloc::vec;

    use super::*;
    use crate::{
        checkpoint::CheckpointRef,
        commit::certificate_tests::{NETWORK, certify, committee, key},
        committee::Author,
        digest::{CheckpointId, CommitId},
        keys::DeviceVerifier,
        time::Time,
    };

    fn record(index: u64, round: u64, mountain: &Mountain) -> CommitRecord {
        CommitRecord {
            network: NETWORK,
            index: CommitIndex(index),
            previous: CommitId([6; 32]),
            leader: CheckpointRef {
                round: Round(round),
                author: Author(1),
                id: CheckpointId([9; 32]),
            },
            time: Time::from_millis(10),
            last: true,
            leaves: 0,
            order_root: [12; 32],
            history_root: mountain.root(),
            state_root: None,
            window_root: None,
        }
    }

    /// The first commit of the window, and an offer that a later commit certifies.
    pub(crate) fn offer() -> (CommitRecord, Offer, Committee) {
        let (committee, keys) = committee(4);
        let mut mountain = Mountain::default();
        let mut ids = vec![CommitId([1; 32]), CommitId([2; 32]), CommitId([3; 32])];
        ids.iter().for_each(|id| drop(mountain.append(id)));
        let first = record(3, 100, &mountain);
        let before = mountain.clone();
        ids.push(first.id());
        mountain.append(&first.id());
        let leader = CheckpointRef { round: Round(1_400), ..first.leader };
        let consensus = ConsensusState {
            decided: leader.round,
            leaders: vec![leader],
            count: 4,
            time: first.time,
            ..ConsensusState::default()
        };
        let mut parts = vec![PartRoot(trie::EMPTY); PARTS];
        (parts[3], parts[200]) = (PartRoot([7; 32]), PartRoot([8; 32]));
        let roots: Vec<_> = parts.iter().map(|part| part.0).collect();
        let snapshot = CommitRecord {
            state_root: Some(trie::join(&roots)),
            window_root: Some(consensus.window_root()),
            ..record(4, 1_400, &mountain)
        };
        ids.push(snapshot.id());
        mountain.append(&snapshot.id());
        let certified = record(5, 1_401, &mountain);
        let path = crate::commit::Path::to(&ids, 4).unwrap();
        let offer = Offer {
            lowest: CommitIndex(1),
            certificate: certify(certified.vote(), &committee, &keys),
            later: Some(Linked { record: certified, path }),
            record: snapshot,
            state: SnapshotState { consensus, parts, window: CommitIndex(3) },
            mountain: before,
        };
        (first, offer, committee)
    }

    fn is_valid(offer: &Offer, first: &CommitRecord, committee: &Committee) -> bool {
        offer.is_certified(committee, NETWORK, &DeviceVerifier)
            && offer.begins_at(first, Horizon::default())
    }

    #[test]
    fn changing_any_byte_invalidates_an_offer() {
        let (first, offer, committee) = offer();
        assert!(is_valid(&offer, &first, &committee));
        let bytes = offer.to_bytes();
        assert_eq!(Offer::from_bytes(&bytes).as_ref(), Ok(&offer));
        // The first field, the lowest commit, is a claim of the peer that nothing certifies.
        for at in 8..bytes.len() {
            let mut bent = bytes.clone();
            bent[at] ^= 1;
            let taken =
                Offer::from_bytes(&bent).is_ok_and(|offer| is_valid(&offer, &first, &committee));
            assert!(!taken, "byte {at} of {}", bytes.len());
        }
    }

    #[test]
    fn foreign_committee_and_short_window_are_rejected() {
        let (first, offer, _) = offer();
        let foreign = Committee::of([key(9)].map(|key| {
            use crate::keys::Sign as _;
            key.public_key().clone()
        }));
        assert!(!offer.is_certified(&foreign.unwrap(), NETWORK, &DeviceVerifier));
        // The leader of the offer can still reach this commit.
        let late = CommitRecord {
            leader: CheckpointRef {
                round: Round(1_400 - crate::params::KEEP_ROUNDS),
                ..first.leader
            },
            ..first.clone()
        };
        assert!(
            offer.begins_at(&first, Horizon::default())
                && !offer.begins_at(&late, Horizon::default())
        );
    }
}
