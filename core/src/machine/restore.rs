//! Restore: a machine with the state of its store.
//!
//! Invariant: everything that was acknowledged, final or signed before a crash is known after it.
//! The rest is requested from peers again. The cost grows with the live and the unordered
//! transactions, not with history.
//!
//! A running machine can also resume from a new state, after state sync or a handover.
//!
//! Invariant: when it resumes, peers, the requests to them, and attached transactions stay.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng as _;

use super::components::Components;
use super::consensus::{Consensus, ConsensusState, Engine, Signed};
use super::dag::{Citable, CitationTracker, Dag, IdHasher, Order, Tangle, Tips};
use super::epochs::{EpochChange, ReplacedValidators, SplitGuard};
use super::execution::{Archive, Chain, Execution, Floor, Ledger, Snapshots};
use super::interface::{
    Context, Epoch, Event, Limits, LogEntry, Outbox, Reads, Records, Shared, Source, StateKey,
    Table, Tables, Timer, Timers, scan,
};
use super::keys::{KeySync, Listings, MissingKeys};
use super::mempool::{Mempool, Scheduler, Solidifier};
use super::network::Network;
use super::open_bodies::OpenBodies;
use super::rest::Rest;
use super::sync::{Join, Stage, StateSync};
use super::witness::Witness;
use crate::checkpoint::{Checkpoint, VerifiedCheckpoint};
use crate::codec::Decode as _;
use crate::committee::Author;
use crate::digest::{NodeId, TxId};
use crate::epoch::{Handover, NodePolicy};
use crate::genesis::Genesis;
use crate::keys::{Sign, Verify};
use crate::object::ObjectKey;
use crate::time::{Span, Time};
use crate::tx::SealedBody;
use crate::units::{CommitIndex, Position, Round};

/// Records read at once.
const PAGE: usize = 1_024;

/// Configuration of one machine.
#[derive(Clone)]
pub struct Setup<'a> {
    /// The network.
    pub genesis: &'a Genesis,
    /// Limits and intervals.
    pub limits: Limits,
    /// Id of this node.
    pub own: NodeId,
    /// The key that signs checkpoints in the epochs whose committee has it.
    pub key: Option<Arc<dyn Sign>>,
    /// Checks the signatures of committees.
    pub verify: Arc<dyn Verify>,
    /// Seed of every random choice.
    pub seed: [u8; 32],
}

/// Parts of a machine.
pub(super) struct Restored {
    pub(super) shared: Shared,
    pub(super) components: Components,
    pub(super) timers: Timers,
    pub(super) random: ChaCha8Rng,
    /// Records that the store lacks: the genesis, or the newest certificate.
    pub(super) initial: Records,
}

impl Restored {
    /// Reads the state of a store. An empty store gives the state of the genesis.
    pub(super) fn read(setup: Setup<'_>, now: Time, reads: &dyn Reads) -> Self {
        let Setup { genesis, limits, own, key, verify, seed } = setup;
        let epoch = stored_epoch(genesis, reads);
        let mut initial = Records::default();
        let mut tables = Tables { pending: &mut initial, store: reads };
        let shared = Shared {
            limits,
            genesis: genesis.clone(),
            network: genesis.network(),
            verify,
            own,
            key,
            successor: None,
            committee: Arc::new(epoch.config.committee.clone()),
            epoch,
            horizons: tables.horizons(),
            prune_below: CommitIndex::ZERO,
            wall_time: None,
            holds_checkpoints: false,
            holds_history: false,
            hurries: false,
            transit: Span::default(),
            full_links: Vec::new(),
            is_site: false,
        };
        let mut execution = read_execution(&shared, &mut tables);
        let engine = read_engine(&shared, &tables);
        let accepted: Vec<_> = engine.accepted().map(|one| one.checkpoint()).collect();
        execution.restore_certificate(&accepted, &shared.committee, &mut tables);
        let open_bodies = OpenBodies::restore(now, execution.anchor.round, &mut tables);
        let witness =
            Witness::restore(execution.floor.commit, execution.chain.last().index, &mut tables);
        let mut sync = StateSync::new(tables.state_bytes(StateKey::Syncing).is_some());
        if witness.is_stopped() {
            sync.stage = Stage::Broken;
        }
        let missing = MissingKeys::restore(execution.floor.commit > CommitIndex(1), &tables);
        let limits = &shared.limits;
        let mut components = Components {
            network: Network::new(limits, own, reads.addresses()),
            mempool: Mempool {
                solidifier: Solidifier::new(limits),
                scheduler: Scheduler::new(limits),
            },
            dag: empty_dag(&shared, IdHasher::from_seed(seed)),
            consensus: Consensus::new(engine, &shared, &tables),
            execution,
            epochs: EpochChange::default(),
            split: SplitGuard::restore(&tables),
            replaced: ReplacedValidators::default(),
            sync,
            witness,
            keys: KeySync { missing, listings: Listings::default() },
            join: Join::default(),
            open_bodies,
            rest: Rest::default(),
        };
        let mut timers = Timers::default();
        let mut random = ChaCha8Rng::from_seed(seed);
        let mut out = Outbox::default();
        let mut cx = Context {
            now,
            shared: &shared,
            reads,
            out: &mut out,
            timers: &mut timers,
            random: &mut random,
        };
        components.load_epoch(&mut cx);
        components.load_transactions(&mut cx);
        components.note_standstill(components.execution.chain.time(), &mut cx);
        // Tips that had a child before the restart leave at once.
        components.dag.tips.expire(now + shared.limits.tip_linger);
        timers.set(Timer::Frontier, now + shared.limits.frontier_every);
        timers.set(Timer::Dial, now);
        timers.set(Timer::Pace, now);
        timers.set(Timer::Sync, now);
        timers.set(Timer::Keys, now);
        Self { shared, components, timers, random, initial }
    }
}

impl Components {
    /// Ends state sync once everything is on disk, and loads the new state.
    pub(super) fn finish_sync(&mut self, cx: &mut Context<'_>) {
        let reads = cx.reads;
        let shared = cx.shared;
        let is_ordered = |id: &TxId| reads.record(Table::Ordered, id.as_bytes()).is_some();
        let last = self.execution.chain.last().round;
        let mut stale = self.dag.citations.drop_stale(last, shared.horizons.at(last));
        stale.retain(|id| !is_ordered(id));
        if !stale.is_empty() {
            cx.out.events.push(Event::Stale { ids: stale });
        }
        let held = self.consensus.engine.pending().cloned().collect();
        self.execution.restart(read_execution(shared, &mut cx.tables()));
        self.restart_consensus(cx);
        self.dag = empty_dag(shared, self.dag.tangle.hasher());
        self.load_transactions(cx);
        self.resume(held, cx);
        cx.timers.set(Timer::Keys, cx.now);
    }

    /// Starts the epoch of `handover`, whose last commit this node has executed.
    pub(super) fn switch(&mut self, handover: &Handover, cx: &mut Context<'_>) {
        self.consensus.write_start(handover.into(), &mut cx.tables());
        self.execution.enter_epoch(&mut cx.tables());
        cx.out.durable = true;
        self.restart_consensus(cx);
        self.consensus.reached.start_at(handover.start());
        let (own, validators) = citing_place(cx.shared);
        let horizon = cx.shared.horizon();
        self.dag.citations.enter_epoch(own, validators, horizon, self.consensus.round());
        self.resume(Vec::new(), cx);
    }

    /// Loads the state of the epoch change, after that of consensus and execution.
    fn load_epoch(&mut self, cx: &mut Context<'_>) {
        let epoch = cx.shared.epoch.number();
        let now = cx.now;
        self.epochs.enter(epoch, self.execution.chain.vote(), now, &cx.tables());
        self.consensus.engine.accepted().for_each(|one| self.epochs.activity.note(one));
        self.join.peers.enter_epoch(self.is_quorum_alone(cx.shared), now);
        if cx.shared.epoch.config.nodes == NodePolicy::Members {
            self.replaced.load(&cx.shared.genesis, &cx.tables());
        }
        self.dial_validators(cx);
        cx.timers.set(Timer::Epoch, now);
    }

    /// Fills the live DAG, and finds the transactions that are not ordered yet.
    fn load_transactions(&mut self, cx: &mut Context<'_>) {
        let reads = cx.reads;
        let limits = &cx.shared.limits;
        let mut live = reads.newest(limits.live_count_max);
        live.reverse();
        let floor = self.execution.floor.position;
        let next = live.last().map_or(floor, |last| Position(last.position.0 + 1));
        let first = live.first().map_or(next, |entry| entry.position);
        self.dag.tangle = Tangle::new(limits, self.dag.tangle.hasher(), first);
        let unordered_from = reads.record(Table::State, &StateKey::UnorderedFrom.to_bytes());
        let unordered_from = unordered_from.map_or(Position::ZERO, |bytes| {
            Position::from_bytes(&bytes).expect("a record is what was written")
        });
        let last_leader = self.consensus.engine.last_leader_round();
        let horizon = cx.shared.horizon();
        let is_open = |entry: &LogEntry| {
            !horizon.is_stale(entry.attachment.anchor.round, last_leader)
                && reads.record(Table::Ordered, entry.id.as_bytes()).is_none()
        };
        self.dag.citations.enter_round(self.consensus.round());
        let mut from = unordered_from;
        while from < first {
            let page = reads.log(from, PAGE);
            for entry in page.iter().take_while(|entry| entry.position < first) {
                if is_open(entry) {
                    self.dag.tangle.add_unordered(entry.position);
                    self.dag.citations.add(citable(entry, &cx.tables()));
                }
            }
            let Some(last) = page.last() else { break };
            from = Position(last.position.0 + 1);
        }
        for entry in &live {
            let is_open = is_open(entry);
            let order = if is_open { Order::Open(None) } else { Order::Closed };
            self.dag.insert(entry, order, true, cx);
            if is_open {
                self.dag.citations.add(citable(entry, &cx.tables()));
            }
        }
        // Other nodes attach a body again in place of a void attachment, so this node must too. A
        // single attachment leaves room, and is not worth a read.
        let is_void = |entry: &&LogEntry| match Archive::new(reads).verdict(&entry.id) {
            Some(verdict) => verdict.outcome.is_void(),
            None => !is_open(entry),
        };
        let repeated = live.iter().filter(|one| self.dag.tangle.attachments(&one.body).len() > 1);
        for entry in Vec::from_iter(repeated.filter(is_void)) {
            self.dag.tangle.mark_void(&entry.id);
        }
        for checkpoint in self.consensus.engine.accepted() {
            self.dag.citations.add_citations(checkpoint.round(), &checkpoint.checkpoint().tips);
        }
        for id in self.dag.citations.drop_far() {
            self.dag.tangle.untrack(&id, reads);
        }
        self.dag.tangle.enforce_limits();
    }

    fn restart_consensus(&mut self, cx: &mut Context<'_>) {
        let shared = cx.shared;
        let engine = read_engine(shared, &cx.tables());
        let is_new_epoch = self.consensus.restart(engine, cx);
        self.load_epoch(cx);
        if is_new_epoch {
            if shared.committee.len() == 1 {
                self.mempool.scheduler.reset_window();
            }
            // The answers also bring the first checkpoints, if those arrived before the handover.
            self.ask_validators(cx);
            cx.out.events.push(Event::EpochStarted(shared.epoch.clone()));
        }
    }

    /// Adds the checkpoints that arrived in the meantime. Peers do not send those again.
    fn resume(&mut self, held: Vec<Arc<VerifiedCheckpoint>>, cx: &mut Context<'_>) {
        let held = held.into_iter().map(|checkpoint| (Source::Local, checkpoint));
        for (source, checkpoint) in held.chain(self.sync.finish()) {
            self.add_checkpoint(source, checkpoint, cx);
        }
        cx.timers.set(Timer::Catchup, cx.now);
        cx.timers.set(Timer::Pace, cx.now);
    }
}

/// The epoch of the stored state of consensus.
pub(super) fn stored_epoch(genesis: &Genesis, reads: &dyn Reads) -> Epoch {
    let tables = Tables { pending: &mut Records::default(), store: reads };
    let number = consensus_state(genesis, &tables).start.epoch();
    tables.epoch(number, genesis).expect("a handover is stored before its epoch starts")
}

/// The consensus engine as the store has it, or as the genesis defines it.
fn read_engine(shared: &Shared, tables: &Tables<'_>) -> Engine {
    let mut state = consensus_state(&shared.genesis, tables);
    let horizon = shared.horizon();
    let gc_round = state.gc_round(horizon);
    if let Some(leaders) = Chain::leaders_above(gc_round, state.leaders.last(), tables) {
        state.leaders = leaders;
    }
    let checkpoints = checkpoints(gc_round, tables.store);
    let rounds = shared.limits.rounds.under(&shared.epoch.config);
    let committee = shared.committee.clone();
    let own = own_place(shared);
    Engine::restore(committee, own, shared.network, rounds, horizon, state, checkpoints)
}

/// Execution as the store has it, or as the genesis defines it.
fn read_execution(shared: &Shared, tables: &mut Tables<'_>) -> Execution {
    let genesis = &shared.genesis;
    let snapshots = Snapshots::restore(tables.store);
    let (chain, config) = Chain::restore(genesis, tables);
    let ledger = if tables.bytes(Table::Object, &ObjectKey::supply().0).is_some() {
        Ledger::restore(config, snapshots.indexes().next_back(), tables)
    } else {
        Chain::write_genesis(genesis, tables);
        Ledger::genesis(config, &genesis.accounts, tables)
    };
    let next_vote = tables.read_state(StateKey::NextVote).unwrap_or(CommitIndex(1));
    let mut execution = Execution::new(chain, ledger, snapshots, Floor::read(tables), next_vote);
    execution.read_governance(shared.network, tables);
    if let Some(newest) = Archive::new(tables.store).newest_certificate(execution.anchor.index) {
        execution.certifier.note_certified(newest.vote);
    }
    execution
}

fn own_place(shared: &Shared) -> Option<Author> {
    shared.committee.author_of(&shared.key.as_ref()?.public_key().id().into())
}

/// The place for which this node tracks citations, and the number of places.
fn citing_place(shared: &Shared) -> (Author, u16) {
    let validators = u16::try_from(shared.committee.len()).expect("at most 100");
    (own_place(shared).unwrap_or_default(), validators)
}

fn empty_dag(shared: &Shared, hasher: IdHasher) -> Dag {
    let limits = &shared.limits;
    let (own, validators) = citing_place(shared);
    let horizon = shared.horizon();
    Dag {
        tangle: Tangle::new(limits, hasher, Position::ZERO),
        citations: CitationTracker::new(own, validators, horizon, limits.unordered_max, hasher),
        tips: Tips::new(limits),
    }
}

fn citable(entry: &LogEntry, tables: &Tables<'_>) -> Citable {
    let sealed = tables.store.sealed_body(&entry.body).expect("what is attached has its body");
    let sealed = SealedBody::from_bytes(&sealed).expect("a body is what was written");
    Citable::new(entry, &sealed.body, Execution::flow(&sealed.body, tables))
}

/// State of consensus at the last commit, with the checkpoint that was signed last in its epoch.
fn consensus_state(genesis: &Genesis, tables: &Tables<'_>) -> ConsensusState {
    let state = tables.read_state(StateKey::Consensus);
    let mut state = state.unwrap_or_else(|| ConsensusState::genesis(genesis.created));
    let last =
        Signed::last(tables).filter(|last| last.reference.round.epoch() == state.start.epoch());
    state.own_last = last.map(|last| (last.reference, last.time));
    state
}

/// The accepted checkpoints of an epoch above its gc round, verified before they were written.
fn checkpoints(gc_round: Round, reads: &dyn Reads) -> Vec<Arc<VerifiedCheckpoint>> {
    let from = (gc_round.0 + 1).to_be_bytes().to_vec();
    let verified = |(_, bytes): (Vec<u8>, Bytes)| {
        let checkpoint = Checkpoint::from_bytes(&bytes).expect("a record is what was written");
        Arc::new(VerifiedCheckpoint::own(checkpoint))
    };
    scan(Table::Checkpoint, from, reads)
        .map(verified)
        .take_while(|one| one.round().epoch() == gc_round.epoch())
        .collect()
}
