//! Simulated node: the unmodified machine, the checks in front of it, and a disk with faults.
//!
//! Holds state and accessors. The runtime is in `life`.

use std::net::{Ipv4Addr, SocketAddr};

use weft_core::{
    digest::NodeId,
    genesis::Genesis,
    ingest::QueueLimits,
    keys::Sign as _,
    machine::{Archive, Batch, Limits, Machine, Reads as _, Source, SplitStatus, Status},
    message::Message,
    time::{Span, Time},
    units::Round,
};
use weft_storage::MemoryStore;

use crate::{
    checkers::bounds::StepStats,
    kernel::random::Seed,
    world::{
        Settings,
        byzantine_validator::Behaviour,
        clock::Clock,
        costs::{Costs, Worker},
        disk::{Boundary, Disk},
        epochs::KnownEpochs,
        events::{Commit, NodeEvents},
        ingest::Ingest,
        ingest_queues::{IngestQueues, QueueLengths},
        meter::Meter,
        outgoing::SignedCheckpoints,
        shared::SharedValues,
        signer::{Key, Scheme, Verifier},
        start_check::StartCheck,
        transition::Transition,
        usage::Stopwatch,
        writer::Writer,
    },
};

/// One node.
#[derive(Debug)]
pub struct Node {
    pub(super) id: NodeId,
    address: SocketAddr,
    pub(crate) genesis: Genesis,
    pub(crate) epochs: KnownEpochs,
    /// Key that signs checkpoints, if the node is a validator.
    pub(super) key: Key,
    scheme: Scheme,
    pub(super) limits: Limits,
    /// Whether the node rests while the network is idle.
    pub(super) rests: bool,
    pub(super) costs: Costs,
    pub(super) queues: QueueLimits,
    pub(super) seen_max: usize,
    pub(super) disk: Disk,
    pub(super) shared: SharedValues,
    pub(super) clock: Clock,
    pub(super) live: Option<Live>,
    /// Number of starts.
    pub(super) lives: u64,
    pub(super) seed: Seed,
    pub(super) number: u64,
    /// Number of transactions attached by the last step.
    pub(crate) attached_last: u64,
    /// Size of all attached transactions, as the admission rate counts it.
    pub(super) attached_bytes: u64,
    /// Time for which transactions waited in the admission queue.
    pub(super) queueing: Stopwatch,
    /// Time of the scheduled next step.
    pub(crate) planned: Option<Time>,
    pub(crate) events: NodeEvents,
    /// Number of stale transactions that the world has recorded.
    pub(crate) stale_noticed: usize,
    pub(crate) signed: SignedCheckpoints,
    /// Byzantine behaviour, if any.
    pub(super) behaviour: Option<Behaviour>,
    pub(super) boasts: bool,
    /// Whether the node lost its disk, which counts as a fault of a validator.
    pub(crate) forgot: bool,
    /// The history that the operator has given up.
    pub(crate) abandoned: weft_core::machine::AbandonedHistory,
    /// The peers that the node asks at a start.
    pub(super) start_check: Option<StartCheck>,
    /// Point within a step at which the node loses power, if it reaches it by this time.
    pub(super) trap: Option<(Boundary, Time)>,
    /// Transitions at which the node loses power, once for each entry.
    pub(crate) transition_traps: Vec<(Transition, Boundary)>,
    /// First round of the last ambush of a Byzantine validator.
    pub(super) ambush: Option<Round>,
    /// Whether the process is suspended.
    pub(super) paused: bool,
    /// Equivocators only: own checkpoints from the twin that are newer than the node's last one.
    pub(super) delayed: Vec<(NodeId, Source, Message)>,
    /// Number of transactions that arrived while the clock was frozen.
    pub(crate) received_frozen: u64,
    pub(crate) step_stats: StepStats,
    pub(crate) meter: Meter,
    /// Maximum queue lengths of earlier runs.
    pub(super) peak: QueueLengths,
}

/// State that a crash loses.
#[derive(Debug)]
pub(super) struct Live {
    pub(super) machine: Machine,
    pub(super) ingest: Ingest,
    pub(super) queues: IngestQueues,
    pub(super) thread: Worker,
    pub(super) writer: Writer,
    pub(super) status: Status,
}

/// The key of node `number`.
pub(crate) fn key_of(scheme: Scheme, seed: Seed, number: u64) -> Key {
    scheme.key(&seed.bytes("node", number))
}

/// The listening address of node `number`.
pub(crate) fn address_of(number: u64) -> SocketAddr {
    let [.., a, b] = number.to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(10, 0, a, b), 4_810))
}

impl Node {
    pub(crate) fn new(
        number: u64,
        genesis: &Genesis,
        settings: &Settings,
        shared: &SharedValues,
        rests: bool,
    ) -> Self {
        let seed = Seed::new(settings.seed);
        let key = key_of(settings.scheme, seed, number);
        let costs = settings.costs;
        let disks = settings.disks.clone();
        Self {
            id: key.public_key().id().into(),
            address: address_of(number),
            genesis: genesis.clone(),
            epochs: KnownEpochs::new(genesis),
            key,
            scheme: settings.scheme,
            limits: settings.limits.clone(),
            rests,
            costs,
            queues: settings.queues.clone(),
            seen_max: settings.seen_max,
            disk: Disk::new(disks, costs.store_us, settings.copies),
            shared: shared.clone(),
            clock: Clock::new(&settings.clocks, &mut seed.dice("clock", number)),
            live: None,
            lives: 0,
            seed,
            number,
            attached_last: 0,
            attached_bytes: 0,
            queueing: Stopwatch::default(),
            planned: None,
            events: NodeEvents::default(),
            stale_noticed: 0,
            signed: SignedCheckpoints::default(),
            behaviour: None,
            boasts: false,
            forgot: false,
            abandoned: Default::default(),
            start_check: None,
            trap: None,
            transition_traps: Vec::new(),
            ambush: None,
            paused: false,
            delayed: Vec::new(),
            received_frozen: 0,
            step_stats: StepStats::default(),
            meter: Meter::default(),
            peak: QueueLengths::default(),
        }
    }

    /// Id of the node.
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// Listening address.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Store of the node.
    pub const fn store(&self) -> &MemoryStore {
        self.disk.store()
    }

    /// Limits of the machine.
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Verifier of the signature scheme.
    pub const fn verifier(&self) -> Verifier {
        self.scheme.verifier()
    }

    /// Whether the node runs.
    pub const fn is_live(&self) -> bool {
        self.live.is_some()
    }

    /// Number of starts.
    pub const fn lives(&self) -> u64 {
        self.lives
    }

    /// Status of the machine after the last written step, if the node runs.
    pub fn status(&self) -> Option<&Status> {
        self.live.as_ref().map(|live| &live.status)
    }

    /// Reports of peers about a recovery that the node has missed, if the node runs.
    pub fn split_status(&self) -> Option<SplitStatus> {
        self.live.as_ref().map(|live| live.machine.split_status())
    }

    /// The waits of the validator and its findings about the history, if the node runs.
    pub fn submission_status(&self) -> Option<weft_core::machine::SubmissionStatus> {
        self.live.as_ref().map(|live| live.machine.submission_status())
    }

    /// Bytes held for a missing key, for the peer with the highest number.
    pub fn held_bytes(&self) -> usize {
        self.live.as_ref().map_or(0, |live| live.ingest.held_bytes())
    }

    /// Current and maximum queue lengths, over all restarts.
    pub fn queues(&self) -> (QueueLengths, QueueLengths) {
        let live = self.live.as_ref().map(|live| (live.queues.lengths(), live.queues.peak()));
        let (now, peak) = live.unwrap_or_default();
        (now, peak.max(self.peak))
    }

    /// Number of commits to the store and of syncs among them, over all restarts.
    pub const fn disk_commits(&self) -> [u64; 2] {
        self.disk.commits
    }

    /// Number of steps whose effects wait for the disk.
    pub fn unwritten_steps(&self) -> usize {
        self.live.as_ref().map_or(0, |live| live.writer.count())
    }

    /// Time of the node's clock.
    pub(crate) fn clock(&self, now: Time) -> Time {
        self.clock.at(now)
    }

    /// Offset of the node's clock to the world, in milliseconds; negative if it is behind.
    pub fn clock_ahead_ms(&self, now: Time) -> i64 {
        let [own, world] = [self.clock.at(now), now]
            .map(|time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX));
        own - world
    }

    /// Statistics of the machine's steps, over all restarts.
    pub const fn step_stats(&self) -> &StepStats {
        &self.step_stats
    }

    /// Bytes of transactions that arrived from peers and were attached.
    pub const fn fetched(&self) -> u64 {
        self.events.fetched
    }

    /// Events reported by the node, over all restarts.
    pub const fn events(&self) -> &NodeEvents {
        &self.events
    }

    /// Own checkpoints that left the node, over all restarts.
    pub const fn signed(&self) -> &SignedCheckpoints {
        &self.signed
    }

    /// Byzantine behaviour, if any.
    pub const fn behaviour(&self) -> Option<Behaviour> {
        self.behaviour
    }

    pub(crate) const fn corrupt(&mut self, behaviour: Behaviour) {
        self.behaviour = Some(behaviour);
    }

    /// Changes the address, so that two machines can share one key.
    pub(crate) fn move_to(&mut self, number: u64) {
        self.number = number;
        self.address = address_of(number);
    }

    /// Copies the store of `other` into this node's empty store.
    pub(crate) fn take_copy(&mut self, other: &Self) {
        self.disk.go_back(other.disk.copy());
    }

    /// A copy of all written batches.
    pub(crate) fn copy(&self) -> Vec<Batch> {
        self.disk.copy()
    }

    /// Replaces the store by `batches` while the node is down.
    pub(crate) fn go_back(&mut self, batches: Vec<Batch>) {
        self.disk.go_back(batches);
    }

    /// Forgets events that the store no longer contains. A node that lost its disk may report
    /// commits again, and lacks what it acknowledged.
    pub(crate) fn forget(&mut self) {
        self.forgot = true;
        let kept = Archive::new(self.disk.store());
        let known = |commit: &Commit| kept.record(commit.record.index).is_some();
        self.events.commits.retain(known);
        let store = self.disk.store();
        self.events.acknowledged.retain(|id| store.entry(id).is_some());
    }

    /// Sets a power failure at `boundary`, if the node reaches it by `until`.
    pub(crate) const fn trap(&mut self, boundary: Boundary, until: Time) {
        self.trap = Some((boundary, until));
    }

    /// Suspends or resumes the process.
    pub(crate) const fn pause(&mut self, paused: bool) {
        self.paused = paused;
        self.planned = None;
    }

    pub(crate) const fn is_paused(&self) -> bool {
        self.paused
    }

    /// Steps the system clock by milliseconds.
    pub(crate) fn step_clock(&mut self, by_ms: i64) {
        self.clock.step(by_ms);
    }

    /// Stops the clock, or continues it.
    pub(crate) fn freeze(&mut self, now: Time, frozen: bool) {
        self.clock.freeze(now, frozen);
    }

    /// Adds a latency to each sync.
    pub(crate) const fn slow_disk(&mut self, by: Span) {
        self.disk.slow_down(by);
    }

    /// Fills the disk, or frees space.
    pub(crate) const fn fill_disk(&mut self, full: bool) {
        self.disk.fill(full);
    }

    /// Lets a read fail after `good` successful ones, if it happens before `until`.
    pub(crate) fn fail_read(&self, good: u64, until: Time) {
        self.disk.fail_after(good, until);
    }

    /// Lets the next sync fail, if it happens by `until`.
    pub(crate) const fn fail_sync(&mut self, until: Time) {
        self.disk.fail_next(until);
    }
}
