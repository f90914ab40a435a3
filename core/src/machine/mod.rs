//! Machine: the protocol of a node as one state machine without I/O.
//!
//! An [`Input`] goes in, an [`Outbox`] comes out: writes, then messages, then events. Time, random
//! seed and store are arguments.
//!
//! Invariant: the same inputs, times, seed and stored data give the same outputs, to the byte.
//!
//! | Folder | Content |
//! |---|---|
//! | `interface` | inputs, outputs, stored records, limits, timers, status |
//! | `network` | broadcast, requests, peers |
//! | `mempool` | transactions that wait for parents or for admission |
//! | `dag` | attached transactions, tips, citations |
//! | `consensus` | checkpoints, commit rule, signing |
//! | `execution` | ledger, commit records, certificates, snapshots |
//! | `epochs` | closing phase, handovers, reports of peers, the guard against a split |
//! | `sync` | state sync of a node that is far behind |
//! | `witness` | evidence of a second history |
//! | `keys` | public keys that a snapshot did not bring |
//! | `open_bodies` | acknowledged bodies without a settled outcome |
//! | `rest` | the slow rounds of an idle network of sites |
//!
//! Components do not call each other. `dispatch` and `step` compose them: read `step` first.

mod components;
mod consensus;
mod dag;
mod dispatch;
mod epochs;
mod execution;
mod fair_queue;
mod interface;
mod keys;
mod mempool;
mod network;
mod open_bodies;
mod rest;
mod restore;
mod step;
mod sync;
mod witness;

use alloc::vec::Vec;
use core::{cmp::Reverse, fmt};

use rand_chacha::ChaCha8Rng;

use self::{
    components::Components,
    consensus::Validator,
    interface::{Context, Shared, Tables, Timer, Timers},
    mempool::LinkRoom,
    network::Links,
    restore::{Restored, stored_epoch},
};
use crate::{
    digest::NodeId,
    time::{Span, Time},
    tx::SealedBody,
    units::CommitIndex,
};

pub(crate) use self::dag::{IdHasher, IdMap};

pub use self::interface::{LinkWindow, MemberCheck, RestStatus, StartKind, WindowBudget};
pub use self::{
    execution::{Archive, NoProof, NoRange, Place, RangeRequest, Verdict, recount},
    interface::{
        Attached, Batch, By, DropReason, Epoch, EpochStatus, Event, Fault, History, Input, Limits,
        LinkLoad, LogEntry, Outbox, PeerStatus, Phase, Reads, Records, Recovery, RecoveryRefusal,
        RecoveryReport, Report, RoundLimits, ShareLimits, Signing, Source, SplitStatus, Status,
        SubmissionStatus, SubmitRefusal, SyncStatus, Table, Ticket, ToNet, ValidatorStatus,
        WaitsFor,
    },
    restore::Setup,
};
pub use self::{
    interface::{Adoption, SecondHistory, WitnessStatus},
    witness::{AbandonedHistory, HistoryEvidence},
};

/// The protocol of one node.
pub struct Machine {
    shared: Shared,
    components: Components,
    timers: Timers,
    random: ChaCha8Rng,
    now: Time,
    /// Records that the store lacks at the start, written with the first batch.
    initial: Option<Records>,
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Machine");
        shown.field("network", &self.shared.network).field("now", &self.now);
        shown.field("anchor", &self.components.execution.anchor).finish_non_exhaustive()
    }
}

impl Machine {
    /// A machine that continues with the state of `reads`, or starts with an empty store.
    pub fn restore(setup: Setup<'_>, now: Time, reads: &dyn Reads) -> Self {
        let Restored { shared, components, timers, random, initial } =
            Restored::read(setup, now, reads);
        let initial = (!initial.is_empty()).then_some(initial);
        Self { shared, components, timers, random, now, initial }
    }

    /// The writes that the first input would add to its outbox. A caller that shows the status
    /// before that input takes and commits them first.
    pub fn take_initial_writes(&mut self) -> Option<Batch> {
        self.initial.take().map(|records| Batch { records, ..Batch::default() })
    }

    /// Handles one input. Its output is added to `out`, which the caller empties in order before it
    /// waits. Several inputs may share one `out`.
    pub fn handle(&mut self, now: Time, input: Input, reads: &dyn Reads, out: &mut Outbox) {
        self.now = now;
        if out.writes.attached.is_empty() {
            self.components.dag.tangle.enforce_limits();
        }
        if let Some(initial) = self.initial.take() {
            out.writes.records.join(initial);
        }
        if self.components.sync.has_arrived() && out.writes.is_empty() {
            let tables = Tables { pending: &mut out.writes.records, store: reads };
            self.shared.enter(stored_epoch(&self.shared.genesis, reads), &tables);
            let (components, mut cx) = self.split(reads, out);
            components.finish_sync(&mut cx);
        }
        let (components, mut cx) = self.split(reads, out);
        components.handle(input, &mut cx);
        while let Some(handover) = self.components.due_handover(&self.shared) {
            let tables = Tables { pending: &mut out.writes.records, store: reads };
            self.shared.enter(handover.as_ref().into(), &tables);
            let (components, mut cx) = self.split(reads, out);
            components.switch(&handover, &mut cx);
            components.handle(Input::Tick, &mut cx);
        }
    }

    /// The components, and the context in which they handle an input.
    fn split<'a>(
        &'a mut self,
        reads: &'a dyn Reads,
        out: &'a mut Outbox,
    ) -> (&'a mut Components, Context<'a>) {
        let Self { shared, components, timers, random, now, .. } = self;
        (components, Context { now: *now, shared, reads, out, timers, random })
    }

    /// Requests that the next commits prune the history below `commit`, whatever its age. Replaces
    /// the request before; [`CommitIndex::ZERO`] withdraws it. The window of the oldest offered
    /// snapshot stays, and [`History::All`] ignores the request.
    pub const fn prune_below(&mut self, commit: CommitIndex) {
        self.shared.prune_below = commit;
    }

    /// Sets the time that the own checkpoints of the next inputs state. Timers keep the time of
    /// [`Self::handle`], so a step of the wall clock neither fires nor delays one. Without this
    /// call, checkpoints state that time too.
    pub const fn set_wall_time(&mut self, time: Time) {
        self.shared.wall_time = Some(time);
    }

    /// Pauses or resumes signing, for the node of a site whose clock can be wrong. Such a node
    /// reviews its rest at each idle round, and so resumes without a further input.
    pub const fn hold_checkpoints(&mut self, holds: bool) {
        self.shared.holds_checkpoints = holds;
    }

    /// Pauses or resumes the pruning by age, and the step to a snapshot after a stalled replay.
    /// [`Self::prune_below`] still applies.
    pub const fn hold_history(&mut self, holds: bool) {
        self.shared.holds_history = holds;
    }

    /// Begins or ends rounds without the idle pause. While the ledger time stands still, only the
    /// number of commits brings the next state root.
    pub const fn hurry(&mut self, hurries: bool) {
        self.shared.hurries = hurries;
    }

    /// Sets the loads of all connections; call it before each group of inputs. Admission then
    /// stays within the capacity of the links, and requests wait for data that is in transit.
    /// Without this call, links have no limit.
    ///
    /// The caller still holds back the messages of the last `unsent_groups` groups, so `loads`
    /// lacks them.
    pub fn observe_links(&mut self, loads: &[LinkLoad], unsent_groups: usize) {
        let Components { network, mempool, consensus, .. } = &mut self.components;
        let Shared { own, committee, .. } = &self.shared;
        let links = Links::of(loads, own, committee, |peer| network.gossip.is_eager(peer));
        let needed = links.needed(|load| Reverse(LinkRoom::of(load)));
        mempool.scheduler.links.observe(needed, links.all().map(LinkRoom::of).min());
        mempool.scheduler.links.begin_group(unsent_groups);
        if let Some(full) = needed.filter(|load| LinkRoom::of(load).is_full()) {
            consensus.engine.observe_backlog(full.time_for(full.backlog));
        }
        // With a configured rate, missing transactions wait in the queues of peers, not in links.
        let is_rated = mempool.scheduler.waits_for_rate();
        self.shared.transit = if is_rated { Span::default() } else { links.transit() };
        let full = loads.iter().filter(|load| LinkRoom::of(load).is_full());
        self.shared.full_links = full.map(|load| load.peer).collect();
    }

    /// Guards the start with a store that can be an old copy; call it before the first input.
    ///
    /// A validator that is a quorum alone signs nothing until each of `peers` has reported its last
    /// commit, and until it has reached these commits. It waits `patience` for a silent peer, or
    /// without an end if the store `is_copy`. Another validator waits only if the store `is_copy`,
    /// only for peers outside the committee, and at most `patience` for a silent one.
    pub fn check_peers(&mut self, peers: &[NodeId], is_copy: bool, patience: Span) {
        let start = if is_copy { StartKind::Restore } else { StartKind::Restart };
        let check = MemberCheck { members: peers, links: peers, start, patience };
        self.components.begin_peer_check(&check, self.now, &self.shared);
    }

    /// As [`Self::check_peers`], for the node of a site. A wait without an end applies only to
    /// absent links, and a commit that no member supplies is given up after the patience. A
    /// validator that is a quorum alone continues in a new epoch if its store is a copy or old.
    pub fn check_members(&mut self, check: &MemberCheck<'_>) {
        self.components.begin_member_check(check, self.now, &self.shared);
    }

    /// States that this node restarts with the key `successor` once a committee has that key. The
    /// node then counts as that validator when it decides whether the next epoch can start.
    pub const fn set_successor(&mut self, successor: Option<NodeId>) {
        self.shared.successor = successor;
    }

    /// Lets this node rest while the network is idle and all its peers can rest too; call it before
    /// the first input. For the node of a site, whose host calls [`Self::wake`] for its clients.
    pub fn allow_rest(&mut self) {
        self.shared.is_site = true;
        self.wake();
    }

    /// Keeps the network at its usual rate for some seconds. After a rest, the next rounds bring
    /// the ledger time up to date at once: see [`RestStatus::is_time_old`].
    pub fn wake(&mut self) {
        self.components.rest.is_wake_requested = true;
        self.timers.set(Timer::Pace, self.now);
    }

    /// Stops waiting for each member for which `is_admitted` fails. A restored site can learn that
    /// a link of its backup has ended since.
    pub fn await_only(&mut self, is_admitted: impl Fn(&NodeId) -> bool) {
        let check = &mut self.components.join.peers;
        while let Some(peer) = check.awaited_peer().filter(|peer| !is_admitted(peer)) {
            check.remove(&peer);
            self.timers.set(Timer::Epoch, self.now);
            self.timers.set(Timer::Pace, self.now);
        }
    }

    /// Guards the start with an empty store; call it before the first input. A node that
    /// `has_peers` refuses submissions until it has reached the commit of one peer. A validator
    /// that is a quorum alone cannot tell a new network from a lost disk. Without
    /// `may_start_chain`, it also signs nothing until a peer has supplied a commit.
    pub fn join(&mut self, has_peers: bool, may_start_chain: bool) {
        self.components.begin_join(has_peers, may_start_chain, &self.shared);
    }

    /// Names a history that the operator has given up; call it before the first input.
    pub const fn abandon_history(&mut self, abandoned: AbandonedHistory) {
        self.components.witness.abandoned = abandoned;
    }

    /// Returns acknowledged bodies that need another attachment. Call it with an empty outbox.
    ///
    /// The caller submits the bodies in this order, each as a child of the one before with the same
    /// issuer. A body whose submission fails is returned again later.
    pub fn take_due_bodies(&mut self, reads: &dyn Reads) -> Vec<SealedBody> {
        self.components.open_bodies.take_due(self.now, reads)
    }

    /// The state of local submissions.
    pub fn submission_status(&self) -> SubmissionStatus {
        let Components { join, execution, .. } = &self.components;
        SubmissionStatus {
            awaited_peer: join.peers.awaited_peer(),
            awaited_commit: join.peers.awaited_commit(execution.chain.last().index),
            awaits_epoch: self.components.needs_new_epoch(&self.shared),
            awaits_role: join.peers.awaits_role(),
            is_stranded: self.components.is_stranded(self.now),
            has_members: join.peers.has_members,
            open_bodies: self.components.open_bodies.len(),
            is_joining: self.components.is_joining(),
            lacks_chain: self.components.lacks_chain(),
            missing_keys: self.components.keys.missing.count(),
            witness: self.components.witness_status(&self.shared),
            rest: self.components.rest_status(self.now, &self.shared),
        }
    }

    /// The reports of peers about a committee recovery that this node has missed.
    pub fn split_status(&self) -> SplitStatus {
        self.components.split_status(&self.shared)
    }

    /// Notes the answer of the operator that the reports of these peers are false. The next input
    /// stores the answer. The caller authenticates the operator.
    pub fn dismiss_recovery_reports(&mut self, reporters: &[NodeId]) {
        self.components.split.dismiss(reporters);
        self.timers.set(Timer::Epoch, self.now);
    }

    /// When [`Input::Tick`] is due.
    pub fn deadline(&self) -> Option<Time> {
        self.timers.next()
    }

    /// A summary for queries, with a new sample of tips.
    pub fn status(&mut self) -> Status {
        let Self { shared, components, random, now, .. } = self;
        let epoch = components.epoch_status(shared, *now);
        let lacks_chain = components.lacks_chain();
        let is_checking_peers =
            components.is_comparing_chains(shared) || components.suspects_split(shared);
        // A stopped node still answers queries about its own history.
        let is_at_rest = components.witness.is_stopped() && !components.witness.is_ledger_mixed;
        let Components { network, mempool, dag, consensus, execution, sync, .. } = components;
        let committee = &shared.committee;
        let validator = consensus.validator.as_ref();
        let certified = execution.certifier.certified();
        let anchor = execution.anchor.round;
        let peer = |(id, address, fixed, blame)| PeerStatus {
            id,
            address,
            fixed,
            eager: network.gossip.is_eager(&id),
            blame,
        };
        Status {
            epoch,
            next: dag.tangle.next(),
            tips: dag.tips.sample(anchor, shared.horizons.at(anchor).anchor_lag(anchor), random),
            tip_count: dag.tips.count(),
            anchor: execution.anchor,
            committed: (execution.chain.id(), execution.chain.time()),
            certified: certified.map_or(CommitIndex::ZERO, |vote| vote.index),
            round: consensus.engine.quorum_round(),
            heard: consensus.reached.round(committee),
            unordered: dag.citations.len(),
            sync: if is_at_rest { None } else { sync.status(execution.chain.last().index) },
            lowest: execution.floor.commit,
            signing: match validator.map(|validator| validator.signing(committee)) {
                None => Signing::Follower,
                Some(_) if lacks_chain => Signing::Observer,
                Some(Signing::Active) if is_checking_peers => {
                    Signing::Asking { answered: 0, quorum: committee.quorum() }
                }
                Some(signing) => signing,
            },
            signs_from: validator.and_then(Validator::signs_from),
            convicted: consensus.convicted.keys().copied().collect(),
            live_count: dag.tangle.count(),
            live_bytes: dag.tangle.bytes(),
            waiting_count: mempool.solidifier.count(),
            waiting_bytes: mempool.solidifier.bytes(),
            queued_count: mempool.scheduler.count(),
            queued_bytes: mempool.scheduler.bytes(),
            rejected_count: mempool.scheduler.rejected_count(),
            wanted: network.requests.count(),
            fetching: network.requests.is_fetching_ancestors(),
            peers: network.peers.summaries(*now).map(peer).collect(),
            known_addresses: network.peers.addresses_known(),
        }
    }
}
