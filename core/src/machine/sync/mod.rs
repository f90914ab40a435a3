//! State sync: brings a new or long-offline node up to date, from a snapshot or by replaying
//! commits.
//!
//! ```text
//! offer (one quorum of signatures) -> parts of the ledger, commits, bodies (hashes alone)
//!     -> checkpoints of the last rounds -> consensus continues from there
//! ```
//!
//! From a snapshot, the node fetches the ledger at its commit and the commits of the keep window.
//! By replaying, it fetches all commits after its last one and executes each. Both end at the
//! commit of the offer, with the consensus state that its record certifies. A replay can also end
//! at the start of an epoch, which its handover certifies.
//!
//! Invariant: all data is verified under the certified record before it is used, and bodies pass
//! admission like any others. Memory holds at most three times the leaves of one commit, with their
//! bodies. After a crash, a mark in the store lets the node continue with the data that it has.
//!
//! Left out on purpose: short absences. A node that lacks fewer rounds than lie between two
//! snapshots fetches the checkpoints (`consensus`) and commits leaders itself.

mod fetch;
mod inventory;
mod join;
mod page;
mod part;
mod proof;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::admit::Verified;
use crate::checkpoint::VerifiedCheckpoint;
use crate::commit::CommitRecord;
use crate::committee::VALIDATORS_MAX;
use crate::digest::{NodeId, TxId};
use crate::epoch::Handover;
use crate::machine::consensus::ConsensusState;
use crate::machine::execution::Offer;
use crate::machine::interface::{By, RequestId, Source, SyncStatus, WaitsFor};
use crate::params::GC_DEPTH;
use crate::time::Time;
use crate::units::CommitIndex;

pub(crate) use self::{
    fetch::{Fetch, PendingCommit, SyncRequest},
    inventory::{Inventory, InventoryRequest},
    join::{Join, Progress, StoreAge, Wait},
    page::{Commit, Page},
    part::PartRequest,
    proof::CommitProof,
};

/// Limit of stored checkpoints that arrive while consensus is paused.
const RECENT_MAX: usize = 256;

/// Limit of checkpoints in the causal history of an offer: twice those of a full committee.
const CHECKPOINTS_MAX: u64 = 2 * GC_DEPTH * VALIDATORS_MAX as u64;

/// State sync of one node.
#[derive(Debug, Default)]
pub(crate) struct StateSync {
    pub(crate) stage: Stage,
    /// Offers of connected peers.
    pub(crate) servers: BTreeMap<NodeId, SyncServer>,
    open: BTreeMap<RequestId, Open>,
    request_count: u64,
    /// Earliest time of the next request for offers.
    pub(crate) offers_due: Time,
    /// During a replay that preserves history: the last executed commit, and when it was executed.
    pub(crate) replayed: Option<(CommitIndex, Time)>,
    /// Checkpoints that arrived while consensus was paused, the newest last.
    recent: VecDeque<(Source, Arc<VerifiedCheckpoint>)>,
}

/// Stage of state sync.
#[derive(Debug, Default)]
pub(crate) enum Stage {
    /// This node is up to date, or a few rounds behind.
    #[default]
    Live,
    /// The ledger on disk is partly synced, and no offer came yet.
    PartialState,
    Fetching(Box<Fetch>),
    /// Everything is being written. Consensus continues after that. Holds the status until then.
    Arrived(SyncStatus),
    /// This node computed another commit than the committee certified. An operator must check it.
    Broken,
}

/// Offer of a peer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SyncServer {
    pub(crate) snapshot: CommitIndex,
    /// Lowest commit that it keeps.
    pub(crate) lowest: CommitIndex,
    /// Paused for requests until this time.
    pub(crate) paused_until: Time,
}

/// An open request.
#[derive(Debug)]
struct Open {
    peer: NodeId,
    ask: SyncRequest,
    bytes: Vec<u8>,
}

impl StateSync {
    /// State sync at the start of a node. `is_partial` means that its ledger is partly synced.
    pub(crate) fn new(is_partial: bool) -> Self {
        let stage = if is_partial { Stage::PartialState } else { Stage::Live };
        Self { stage, ..Self::default() }
    }

    /// Whether state sync runs. Consensus is paused meanwhile, and gossip is of no use.
    pub(crate) const fn is_active(&self) -> bool {
        !matches!(self.stage, Stage::Live)
    }

    /// Whether all data is written, so that consensus can continue.
    pub(crate) const fn has_arrived(&self) -> bool {
        matches!(self.stage, Stage::Arrived(_))
    }

    /// The offer that state sync follows.
    pub(crate) fn offer(&self) -> Option<&Offer> {
        let Stage::Fetching(fetch) = &self.stage else { return None };
        fetch.target.offer.as_ref()
    }

    /// The checkpoints that wait for the end of state sync, or for their epoch.
    pub(crate) fn checkpoints(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        let fetched = match &self.stage {
            Stage::Fetching(fetch) => Some(fetch.checkpoints.values()),
            Stage::Live | Stage::PartialState | Stage::Arrived(_) | Stage::Broken => None,
        };
        fetched.into_iter().flatten().chain(self.recent.iter().map(|(_, checkpoint)| checkpoint))
    }

    /// Gives up the target, and continues as after a restart.
    pub(crate) fn abandon_target(&mut self) {
        self.stage = Stage::PartialState;
        self.servers.clear();
        self.replayed = None;
        self.abandon_requests();
    }

    /// Whether a request is open.
    pub(crate) fn is_open(&self, id: RequestId) -> bool {
        self.open.contains_key(&id)
    }

    /// Number of open requests.
    pub(crate) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Number of open requests to `peer`.
    pub(crate) fn open_to(&self, peer: &NodeId) -> usize {
        self.open.values().filter(|open| open.peer == *peer).count()
    }

    /// Closes a request. Returns the peer, the request and the received bytes.
    pub(crate) fn close(&mut self, id: RequestId) -> Option<(NodeId, SyncRequest, Vec<u8>)> {
        let Open { peer, ask, bytes } = self.open.remove(&id)?;
        if let Stage::Fetching(fetch) = &mut self.stage {
            fetch.handle_closed(&ask);
        }
        Some((peer, ask, bytes))
    }

    /// Ignores the answers to all open requests.
    pub(crate) fn abandon_requests(&mut self) {
        self.open.clear();
    }

    /// Adds bytes of an answer. The network layer limits their total length.
    pub(crate) fn add_bytes(&mut self, ticket: RequestId, bytes: &[u8]) {
        if let Some(open) = self.open.get_mut(&ticket) {
            open.bytes.extend_from_slice(bytes);
        }
    }

    /// Adds a body if a commit misses it. Returns whether this completes the commit.
    pub(crate) fn add_body(&mut self, tx: &Arc<Verified>, source: Source) -> bool {
        let Stage::Fetching(fetch) = &mut self.stage else { return false };
        let Some(index) = fetch.missing_bodies.remove(&tx.id()) else { return false };
        let Some(waiting) = fetch.commits.get_mut(&index) else { return false };
        waiting.bodies.insert(tx.id(), (tx.clone(), source));
        waiting.missing -= 1;
        waiting.missing == 0
    }

    /// Adds a checkpoint while consensus is paused, or is in an earlier epoch.
    pub(crate) fn add_checkpoint(&mut self, source: Source, checkpoint: Arc<VerifiedCheckpoint>) {
        let reference = checkpoint.reference();
        if let Stage::Fetching(fetch) = &mut self.stage
            && reference.round > fetch.gc_round()
            && reference.round <= fetch.target.record.leader.round
            && (fetch.checkpoints.len() as u64) < CHECKPOINTS_MAX
        {
            fetch.checkpoints.insert(reference, checkpoint);
            return;
        }
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back((source, checkpoint));
    }

    /// The bodies among `ids` that are still missing.
    pub(crate) fn still_missing<'a>(&self, ids: &'a [TxId]) -> impl Iterator<Item = &'a TxId> {
        let missing = match &self.stage {
            Stage::Fetching(fetch) => Some(&fetch.missing_bodies),
            Stage::Live | Stage::PartialState | Stage::Arrived(_) | Stage::Broken => None,
        };
        ids.iter().filter(move |id| missing.is_some_and(|missing| missing.contains_key(id)))
    }

    /// Whether more than `had` checkpoints of the offer's causal history are here.
    pub(crate) fn has_new_checkpoints(&self, had: usize) -> bool {
        matches!(&self.stage, Stage::Fetching(fetch) if fetch.checkpoints.len() > had)
    }

    /// Ends state sync. Returns the checkpoints that arrived while consensus was paused.
    pub(crate) fn finish(&mut self) -> VecDeque<(Source, Arc<VerifiedCheckpoint>)> {
        let recent = core::mem::take(&mut self.recent);
        *self = Self {
            request_count: self.request_count,
            offers_due: self.offers_due,
            ..Self::default()
        };
        recent
    }

    /// Handles a lost connection: other peers get its requests. Returns whether there were any.
    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) -> bool {
        self.servers.remove(peer);
        let lost: Vec<RequestId> =
            self.open.iter().filter(|(_, open)| open.peer == *peer).map(|(at, _)| *at).collect();
        for ticket in &lost {
            let Some(open) = self.open.remove(ticket) else { continue };
            if let Stage::Fetching(fetch) = &mut self.stage {
                fetch.handle_closed(&open.ask);
                fetch.retry(open.ask);
            }
        }
        !lost.is_empty()
    }

    /// Opens a request, which the caller sends.
    pub(crate) fn open(&mut self, peer: NodeId, ask: SyncRequest) -> RequestId {
        let ticket = RequestId::Sync(self.request_count);
        self.request_count += 1;
        self.open.insert(ticket, Open { peer, ask, bytes: Vec::new() });
        ticket
    }

    /// Progress of state sync. `at` is the last commit of this node.
    pub(crate) fn status(&self, at: CommitIndex) -> Option<SyncStatus> {
        match &self.stage {
            Stage::Live => None,
            Stage::PartialState | Stage::Broken => Some(SyncStatus {
                by: By::Snapshot,
                from: at,
                at,
                to: at,
                parts: 0,
                since: Time::ZERO,
                waits_for: WaitsFor::Offer,
            }),
            Stage::Arrived(status) => Some(*status),
            Stage::Fetching(fetch) => Some(SyncStatus {
                by: fetch.by,
                from: fetch.from,
                at: if fetch.by == By::Commits || fetch.has_jumped { at } else { fetch.from },
                to: fetch.target.record.index,
                parts: fetch.parts.len() + fetch.parts_open,
                since: fetch.since,
                waits_for: self.waits_for(fetch),
            }),
        }
    }

    fn waits_for(&self, fetch: &Fetch) -> WaitsFor {
        let target = fetch.target.record.index;
        let next = fetch.ranges.first_key_value().map(|(from, _)| *from);
        if !self.open.is_empty() {
            WaitsFor::Answers
        } else if !fetch.parts.is_empty() && self.servers.values().all(|s| s.snapshot != target) {
            WaitsFor::Snapshot(target)
        } else if let Some(next) =
            next.filter(|next| self.servers.values().all(|s| s.lowest > *next))
        {
            WaitsFor::Commits(next)
        } else {
            WaitsFor::Answers
        }
    }
}

/// A certified point of the chain from which consensus can continue.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) record: CommitRecord,
    pub(crate) consensus: ConsensusState,
    /// The snapshot at the commit. The start of an epoch has none, and is reached by a replay.
    pub(crate) offer: Option<Offer>,
    /// Whether `consensus` is that of an earlier commit. The replay then ends only with a handover.
    pub(crate) lacks_consensus: bool,
}

impl Target {
    /// A proved commit, for a node whose state of consensus is `before`.
    pub(crate) const fn without_consensus(record: CommitRecord, before: ConsensusState) -> Self {
        Self { record, consensus: before, offer: None, lacks_consensus: true }
    }
}

impl From<Offer> for Target {
    fn from(offer: Offer) -> Self {
        let record = offer.record.clone();
        let consensus = offer.state.consensus.clone();
        Self { record, consensus, offer: Some(offer), lacks_consensus: false }
    }
}

impl From<&Handover> for Target {
    fn from(handover: &Handover) -> Self {
        let record = handover.last.clone();
        Self { record, consensus: handover.into(), offer: None, lacks_consensus: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{epoch::Horizon, machine::execution::snapshot_tests::offer};

    /// Two nodes that dial each other at once keep one of two connections. Requests on the other
    /// one are never answered.
    #[test]
    fn requests_of_a_lost_connection_go_to_other_peers() {
        let (_, offer, _) = offer();
        let server = SyncServer {
            snapshot: CommitIndex(4),
            lowest: CommitIndex(1),
            paused_until: Time::ZERO,
        };
        let mut fetch =
            Fetch::new(By::Commits, offer.into(), Horizon::default(), CommitIndex(0), Time::ZERO);
        let ask = fetch.next(&server, CommitIndex(0)).unwrap();
        let mut sync =
            StateSync { stage: Stage::Fetching(Box::new(fetch)), ..StateSync::default() };
        let (alice, bob) = (NodeId([1; 32]), NodeId([2; 32]));
        let ticket = sync.open(alice, ask.clone());
        assert!(!sync.handle_disconnect(&bob), "bob has no request");
        assert!(sync.is_open(ticket));
        assert!(sync.handle_disconnect(&alice));
        assert!(!sync.is_open(ticket), "a late answer is ignored");
        let Stage::Fetching(fetch) = &mut sync.stage else { panic!("state sync ended early") };
        assert_eq!(fetch.next(&server, CommitIndex(0)), Some(ask));
    }
}
