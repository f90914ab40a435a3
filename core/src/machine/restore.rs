//! Restore: a machine with the state of its store.
//!
//! Invariant: everything that was acknowledged, final or signed before a crash is known after it.
//! The rest is requested from peers again. The cost grows with the live and the unordered
//! transactions, not with history.

use alloc::{sync::Arc, vec::Vec};

use bytes::Bytes;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng as _};

use super::{
    components::Components,
    consensus::{Consensus, ConsensusState, Engine, Signed, Validator},
    dag::{Citable, CitationTracker, Dag, IdHasher, Order, Tangle, Tips},
    execution::{Chain, Execution, Floor, Ledger, Snapshots},
    interface::{
        Context, Limits, LogEntry, Outbox, Reads, Records, Shared, StateKey, Table, Tables, Timer,
        Timers, scan,
    },
    mempool::{Mempool, Scheduler, Solidifier},
    network::Network,
    sync::StateSync,
};
use crate::{
    checkpoint::{Checkpoint, VerifiedCheckpoint},
    codec::Decode as _,
    committee::Author,
    digest::NodeId,
    genesis::Genesis,
    keys::{Sign, Verify},
    object::ObjectKey,
    params::ORDER_LAG,
    time::Time,
    tx::SealedBody,
    units::{CommitIndex, Position, Round},
};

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
    /// The key that signs checkpoints, if the committee of the genesis has it.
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
    /// Records that a new store lacks.
    pub(super) initial: Records,
}

impl Restored {
    /// Reads the state of a store. An empty store gives the state of the genesis.
    pub(super) fn read(setup: Setup<'_>, now: Time, reads: &dyn Reads) -> Self {
        let Setup { genesis, limits, own, key, verify, seed } = setup;
        let committee = Arc::new(genesis.committee.clone());
        let (genesis, network) = (genesis.clone(), genesis.network());
        let prune_below = CommitIndex::ZERO;
        let shared = Shared { limits, genesis, network, verify, committee, prune_below };
        let mut initial = Records::default();
        let mut tables = Tables { pending: &mut initial, store: reads };
        let validator = key.and_then(|key| Validator::find(&shared.committee, key, &tables));
        let author = validator.as_ref().map(Validator::author);
        let (engine, execution) = read_state(author, &shared, &mut tables);
        let is_lost = tables.state_bytes(StateKey::Syncing).is_some();
        let limits = &shared.limits;
        let mut components = Components {
            network: Network::new(limits, own, reads.addresses()),
            mempool: Mempool {
                solidifier: Solidifier::new(limits),
                scheduler: Scheduler::new(limits),
            },
            dag: empty_dag(author, &shared, IdHasher::from_seed(seed), Position::ZERO),
            consensus: Consensus::new(engine, validator, &shared.committee, reads),
            execution,
            sync: StateSync::new(is_lost),
        };
        if components.consensus.validator.is_some() {
            // A validator connects to all others.
            let nodes = shared.committee.authors();
            let nodes = nodes.filter_map(|author| shared.committee.node(author));
            components.network.peers.set_targets(nodes);
        }
        let (mut timers, mut random) = (Timers::default(), ChaCha8Rng::from_seed(seed));
        let mut out = Outbox::default();
        let mut cx = Context {
            now,
            shared: &shared,
            reads,
            out: &mut out,
            timers: &mut timers,
            random: &mut random,
        };
        components.load_transactions(&mut cx);
        // Tips that had a child before the restart leave at once.
        components.dag.tips.expire(now + shared.limits.tip_linger);
        timers.set(Timer::Frontier, now + shared.limits.frontier_every);
        timers.set(Timer::Dial, now);
        timers.set(Timer::Pace, now);
        timers.set(Timer::Sync, now);
        Self { shared, components, timers, random, initial }
    }
}

impl Components {
    /// Loads the state of the store again, after state sync replaced it. Peers and the requests to
    /// them stay.
    pub(super) fn reload(&mut self, cx: &mut Context<'_>) {
        let author = self.consensus.validator.as_ref().map(Validator::author);
        let mut unused = Records::default();
        let mut tables = Tables { pending: &mut unused, store: cx.reads };
        let (engine, execution) = read_state(author, cx.shared, &mut tables);
        self.consensus.restart(engine);
        self.execution.restart(execution);
        let hasher = self.dag.tangle.hasher();
        self.dag = empty_dag(author, cx.shared, hasher, Position::ZERO);
        self.load_transactions(cx);
    }

    /// Fills the live DAG, and finds the transactions that are not ordered yet.
    fn load_transactions(&mut self, cx: &mut Context<'_>) {
        let (reads, limits) = (cx.reads, &cx.shared.limits);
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
        let oldest = self.consensus.engine.last_leader_round().0.saturating_sub(ORDER_LAG);
        let is_open = |entry: &LogEntry| {
            entry.attachment.anchor.round.0 >= oldest
                && reads.record(Table::Ordered, entry.id.as_bytes()).is_none()
        };
        self.dag.citations.enter_round(self.consensus.round());
        let mut from = unordered_from;
        while from < first {
            let page = reads.log(from, PAGE);
            for entry in page.iter().take_while(|entry| entry.position < first) {
                if is_open(entry) {
                    self.dag.tangle.add_unordered(entry.position);
                    self.dag.citations.add(citable(entry, reads));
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
                self.dag.citations.add(citable(entry, reads));
            }
        }
        for checkpoint in self.consensus.engine.accepted() {
            self.dag.citations.add_citations(checkpoint.round(), &checkpoint.checkpoint().tips);
        }
        for id in self.dag.citations.drop_far() {
            self.dag.tangle.untrack(&id, reads);
        }
        self.dag.tangle.enforce_limits();
    }
}

/// Consensus and execution as the store has them, or as the genesis defines them.
fn read_state(
    own: Option<Author>,
    shared: &Shared,
    tables: &mut Tables<'_>,
) -> (Engine, Execution) {
    let genesis = &shared.genesis;
    let snapshots = Snapshots::restore(tables.store);
    let ledger = ledger(genesis, snapshots.indexes().next_back(), tables);
    let state = consensus_state(genesis, tables);
    let checkpoints = checkpoints(state.gc_round(), tables.store);
    let chain = Chain::restore(genesis, tables);
    let (committee, pace) = (shared.committee.clone(), shared.limits.rounds);
    let engine = Engine::restore(committee, own, shared.network, pace, state, checkpoints);
    let next_vote = tables.read_state(StateKey::NextVote).unwrap_or(CommitIndex(1));
    let execution = Execution::new(chain, ledger, snapshots, Floor::read(tables), next_vote);
    (engine, execution)
}

fn empty_dag(own: Option<Author>, shared: &Shared, hasher: IdHasher, next: Position) -> Dag {
    let limits = &shared.limits;
    let validators = u16::try_from(shared.committee.len()).expect("at most 100");
    let own = own.unwrap_or(Author(0));
    Dag {
        tangle: Tangle::new(limits, hasher, next),
        citations: CitationTracker::new(own, validators, limits.unordered_max, hasher),
        tips: Tips::new(limits),
    }
}

fn citable(entry: &LogEntry, reads: &dyn Reads) -> Citable {
    let sealed = reads.sealed_body(&entry.body).expect("what is attached has its body");
    let sealed = SealedBody::from_bytes(&sealed).expect("a body is what was written");
    Citable::new(entry, sealed.body.issuer)
}

fn ledger(genesis: &Genesis, snapshot: Option<CommitIndex>, tables: &mut Tables<'_>) -> Ledger {
    let dust = genesis.params.dust;
    if tables.bytes(Table::Object, &ObjectKey::supply().0).is_some() {
        return Ledger::restore(dust, snapshot, tables);
    }
    Chain::write_genesis(genesis, tables);
    Ledger::genesis(dust, &genesis.accounts, tables)
}

/// State of consensus at the last commit, with the checkpoint that was signed last.
fn consensus_state(genesis: &Genesis, tables: &Tables<'_>) -> ConsensusState {
    let state = tables.read_state(StateKey::Consensus);
    let mut state = state.unwrap_or_else(|| ConsensusState::genesis(genesis.created));
    state.own_last = Signed::last(tables).map(|last| (last.reference, last.time));
    state
}

/// The accepted checkpoints above the gc round. They were verified before they were written.
fn checkpoints(gc_round: Round, reads: &dyn Reads) -> Vec<Arc<VerifiedCheckpoint>> {
    let from = (gc_round.0 + 1).to_be_bytes().to_vec();
    let verified = |(_, bytes): (Vec<u8>, Bytes)| {
        let checkpoint = Checkpoint::from_bytes(&bytes).expect("a record is what was written");
        Arc::new(VerifiedCheckpoint::own(checkpoint))
    };
    scan(Table::Checkpoint, from, reads).map(verified).collect()
}
