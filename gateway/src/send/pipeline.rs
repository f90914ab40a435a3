//! Delivery pipeline: builds bodies from queued messages, signs them and submits them to the node.
//!
//! ```text
//! seal       turns messages into signed bodies, and stores them
//! submit     sends the bodies until a node has them
//! finalize   follows each body to the verdict of the delivery machine, and stores the result
//! held       keeps the bodies of disabled devices
//! names      confirms the published names of claimed devices
//! ```
//!
//! Invariants: each step is durable before the next one begins, and each step is idempotent. After
//! a body for an agreement, its device waits until that body is final: a module ignores a reading
//! that the ledger orders after a later one.

mod finalize;
mod held;
mod names;
mod seal;
mod submit;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::sleep,
};
use weft_api::{
    NodeClient, Posted, Poster, Tips,
    expiry::{self, GRANTS_MAX},
};
use weft_core::{
    address::NetworkKind,
    codec::Decode as _,
    digest::BodyId,
    keys::Sign as _,
    time::{Span, Time},
    tx::{CommitRef, SealedBody},
    units::CommitIndex,
};
use weft_device::Builder;
use weft_registry::DeviceName;

use super::{
    PAUSE_MAX, PAUSE_MIN, Sender,
    outcomes::{OutcomeTracker, PendingOutcome},
};
use crate::{
    agreements::BacklogSorter,
    metrics::Flight,
    private::{PostedChunk, chunk_stream},
    queue::{Backlog, Outgoing, StoreError},
    receipt::{Receipt, Stage},
};

/// Maximum batches that are sealed or submitted concurrently.
const SUBMITTING_MAX: usize = 32;

/// Submission slots that lagging devices beyond their guaranteed rate leave to live devices.
const LIVE_RESERVE: usize = 8;

/// Maximum concurrent polls for outcomes that the event stream did not deliver.
const FOLLOWING_MAX: usize = 256;

/// Maximum bodies in flight. No further body is sealed above this number.
const OUTGOING_MAX: usize = 1_024;

/// Delay of a device after a body took no effect or the disk failed.
const FAILURE_PAUSE: Span = Span::from_secs(30);

/// Interval at which the required work and the Grants are read.
const WATCH_PERIOD: Duration = Duration::from_secs(60);

/// Interval at which the protocol is read, until the network has bundles.
const PROTOCOL_PERIOD: Duration = Duration::from_secs(2);

/// Sender that is connected to the network of its node.
pub(super) struct DeliveryPipeline {
    sender: Sender,
    poster: Poster,
    builder: Builder,
    kind: NetworkKind,
    /// Work of a small transaction, for the quotas of devices. A new epoch can change the value.
    work_bits: AtomicU8,
    next: AtomicU64,
    /// A recent commit, for bodies whose sequence a change of the key can have reopened.
    beacon: Mutex<CommitRef>,
    /// The ledger time before which the reports have each start.
    starts_known_until: Mutex<Time>,
    sorter: Mutex<BacklogSorter>,
    /// Whether a bundle took the last submission slot.
    was_bundle: AtomicBool,
    /// One permit per body that is not final.
    outgoing: Arc<Semaphore>,
    submitting: Arc<Semaphore>,
    following: Semaphore,
    outcomes: Arc<OutcomeTracker>,
    held: held::HeldBodies,
    refused: finalize::RefusedBodies,
}

/// Sealed body in flight.
struct InFlightBody {
    id: BodyId,
    sealed: SealedBody,
    outgoing: Arc<Outgoing>,
    /// A commit from before the first signature. Pruning up to that commit hides no outcome.
    signed_after: CommitIndex,
    /// Permit, held until the body is final.
    _permit: Option<OwnedSemaphorePermit>,
    _flight: Flight,
}

impl InFlightBody {
    /// Whether the gateway signed the body for an agreement.
    fn is_report(&self) -> bool {
        self.outgoing.sequence.is_some() && self.sealed.body.payload.is_agreement_operation()
    }

    /// Whether the gateway signed the body as a bundle.
    fn is_bundle(&self) -> bool {
        self.outgoing.sequence.is_some() && self.sealed.body.payload.bundle().is_some()
    }

    fn receipts(&self, stage: &Stage) -> Vec<Receipt> {
        let entries = &self.outgoing.entries;
        if !self.is_bundle() {
            return Receipt::per_device(entries, stage);
        }
        let chunks = self.chunks();
        if chunks.is_empty() {
            return Receipt::per_member(entries, stage);
        }
        let receipt = |chunk: PostedChunk| Receipt {
            device: chunk.device,
            messages: chunk.messages,
            stage: stage.clone().of_member(chunk.member.unwrap_or(0)),
        };
        chunks.into_iter().map(receipt).collect()
    }

    /// The chunks whose batches the body has: at most one of each stream.
    fn chunks(&self) -> Vec<PostedChunk> {
        let mut streams = BTreeMap::<_, (_, Vec<_>)>::new();
        for entry in &self.outgoing.entries {
            let Some(stream) = chunk_stream(entry) else { continue };
            let first = (stream, entry.device.clone());
            streams.entry(first.0.name.clone()).or_insert((first, Vec::new())).1.push(entry.id);
        }
        if streams.is_empty() {
            return Vec::new();
        }
        let chunks = self.sealed.body.readings().filter_map(|reading| {
            let sequence = reading.data.sealed_batch()?.chunk;
            let ((stream, device), messages) = streams.remove(&reading.data.stream)?;
            Some(PostedChunk { stream, sequence, member: reading.member, device, messages })
        });
        chunks.collect()
    }
}

impl DeliveryPipeline {
    /// Creates the pipeline of `sender`, which posts through `poster`.
    pub(super) async fn new(sender: Sender, poster: Poster, tips: &Tips) -> Self {
        sender.ingest.set_network(poster.network());
        let next = AtomicU64::new(poster.next_sequence().await.0);
        tracing::info!(account = poster.address(), node = sender.node.url(), "sender started");
        Self {
            builder: Builder::new(poster.network(), poster.issuer())
                .signed_by(sender.key.public_key().id()),
            poster,
            kind: tips.kind,
            work_bits: AtomicU8::new(tips.work_bits),
            next,
            beacon: Mutex::new(tips.anchor),
            starts_known_until: Mutex::new(Time::ZERO),
            sorter: Mutex::new(BacklogSorter::new(sender.clock.date(sender.clock.now()))),
            was_bundle: AtomicBool::new(false),
            outgoing: Arc::new(Semaphore::new(OUTGOING_MAX)),
            submitting: Arc::new(Semaphore::new(SUBMITTING_MAX)),
            following: Semaphore::new(
                weft_durable::OpenFiles::of_process().outgoing(FOLLOWING_MAX),
            ),
            outcomes: Arc::default(),
            held: held::HeldBodies::default(),
            refused: finalize::RefusedBodies::default(),
            sender,
        }
    }

    /// Resumes the bodies in flight of an earlier run, in order for each device.
    pub(super) async fn resume(
        self: &Arc<Self>,
        tasks: &mut JoinSet<()>,
    ) -> Result<(), StoreError> {
        self.load_held()?;
        let mut found = self.sender.store.outgoing().collect::<Result<Vec<_>, _>>()?;
        found.sort_by_key(|(_, outgoing)| outgoing.entries.first().map(|entry| entry.id));
        let mut bodies = Vec::new();
        for (_, outgoing) in found {
            let sealed = SealedBody::from_bytes(&outgoing.sealed);
            let sealed = sealed.map_err(|error| StoreError::Record(error.to_string()))?;
            let permit = self.outgoing.clone().try_acquire_owned().ok();
            bodies.push(self.in_flight(sealed, Arc::new(outgoing), permit));
        }
        let mut resubmitted = JoinSet::new();
        in_order(bodies).for_each(|bodies| {
            resubmitted.spawn(self.clone().resubmit(bodies));
        });
        while let Some(posted) = resubmitted.join_next().await {
            for (body, posted) in posted.into_iter().flatten() {
                let waiting = body.outgoing.flow().filter(|_| body.is_report()).cloned();
                waiting.iter().for_each(|device| self.backlog().mark_sending(device));
                let pipeline = self.clone();
                tasks.spawn(async move {
                    pipeline.clone().follow(body, posted, None).await;
                    waiting.iter().for_each(|device| pipeline.release(device, Time::ZERO));
                });
            }
        }
        Ok(())
    }

    /// Submits the bodies that the node does not have yet.
    async fn resubmit(self: Arc<Self>, bodies: Vec<InFlightBody>) -> Vec<(InFlightBody, Posted)> {
        let Ok(_turn) = self.submitting.acquire().await else { return Vec::new() };
        let mut posted = Vec::new();
        for body in bodies {
            let there = match self.find_posted(&body).await {
                None => self.submit(&body, None).await.ok(),
                known => known,
            };
            posted.extend(there.map(|there| (body, there)));
        }
        posted
    }

    async fn find_posted(&self, body: &InFlightBody) -> Option<Posted> {
        let known = self.sender.node.body(body.id).await.ok()?;
        let sequence = body.sealed.body.sequence;
        Some(Posted { id: known.id, body: body.id, position: known.position, sequence })
    }

    fn in_flight(
        &self,
        sealed: SealedBody,
        outgoing: Arc<Outgoing>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> InFlightBody {
        InFlightBody {
            id: sealed.body.id(),
            signed_after: sealed.body.beacon.index,
            sealed,
            outgoing,
            _permit: permit,
            _flight: self.sender.metrics.flights.begin(self.now()),
        }
    }

    /// Returns the outcome tracker.
    pub(super) fn outcomes(&self) -> Arc<OutcomeTracker> {
        self.outcomes.clone()
    }

    /// Returns the node client.
    pub(super) fn node(&self) -> NodeClient {
        self.sender.node.clone()
    }

    /// Notified when a batch may be ready.
    pub(super) fn wakeup(&self) -> &Notify {
        &self.sender.wakeup
    }

    /// Time for which no batch becomes ready without a notification.
    pub(super) fn rest_time(&self) -> Duration {
        self.backlog().rest_time(self.now())
    }

    /// Starts the delivery of all batches that are ready.
    pub(super) fn start(self: &Arc<Self>, tasks: &mut JoinSet<()>) {
        self.sender.metrics.outgoing(OUTGOING_MAX - self.outgoing.available_permits());
        while !self.is_paused() {
            let Ok(permit) = self.outgoing.clone().try_acquire_owned() else { return };
            let Ok(submitting) = self.submitting.clone().try_acquire_owned() else { return };
            let is_idle = self.submitting.available_permits() >= LIVE_RESERVE;
            let mut backlog = self.backlog();
            backlog.follow_clock(&self.sender.clock);
            // The comparison after a clock step decides how readings are dated.
            if self.sender.clock.is_unverified() {
                return;
            }
            let now = self.now();
            let chunks = backlog.next_chunks(now);
            if !chunks.is_empty() {
                tasks.spawn(self.clone().deliver_chunks(chunks, permit, submitting));
                continue;
            }
            // Bundles and other batches take turns, so that neither kind starves the other.
            let was_bundle = self.was_bundle.load(Ordering::Relaxed);
            let batch = was_bundle.then(|| backlog.next_batch(now, is_idle)).flatten();
            let members = if batch.is_none() { backlog.next_bundle(now) } else { Vec::new() };
            let is_bundle = !members.is_empty();
            if is_bundle {
                tasks.spawn(self.clone().deliver_bundle(members, permit, submitting));
            } else {
                let batch = if was_bundle { batch } else { backlog.next_batch(now, is_idle) };
                let Some(batch) = batch else { return };
                tasks.spawn(self.clone().deliver(batch, permit, submitting));
            }
            self.was_bundle.store(is_bundle, Ordering::Relaxed);
        }
    }

    fn release(&self, device: &DeviceName, not_before: Time) {
        self.backlog().release(device, not_before);
        self.sender.wakeup.notify_one();
    }

    fn now(&self) -> Time {
        self.sender.clock.now()
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.sender.backlog.lock()
    }

    /// Returns whether protocol 8 is in force, and then lets readings gather in bundles.
    pub(super) async fn follow_protocol(&self) -> bool {
        let network = self.sender.node.network().await;
        let has_protocol = network.is_ok_and(|it| it.config.rules().bundles);
        if has_protocol && self.sender.uses_bundles {
            self.backlog().allow_bundles();
            tracing::info!("busy devices share bundles");
        }
        has_protocol
    }

    /// Waits for protocol 8, and then confirms names until the future is dropped.
    pub(super) async fn await_protocol(self: Arc<Self>, mut has_protocol: bool) {
        while !has_protocol {
            sleep(PROTOCOL_PERIOD).await;
            has_protocol = self.follow_protocol().await;
        }
        self.confirm_names().await;
    }

    /// Reads the required work and a recent commit. Keeps the old values without a node.
    async fn refresh_tips(&self) {
        if let Ok(tips) = self.sender.node.tips().await {
            self.work_bits.store(tips.work_bits, Ordering::Relaxed);
            *self.beacon.lock() = tips.anchor;
        }
    }

    /// Runs until the future is dropped.
    pub(super) async fn watch_network(self: Arc<Self>) {
        tokio::join!(self.sender.watch_clocks(), self.watch_ledger());
    }

    async fn watch_ledger(&self) {
        let node = &self.sender.node;
        loop {
            if let Ok(page) = node.grants_to(&self.poster.address(), None, GRANTS_MAX).await {
                let grants = page.items.iter().filter(|info| !info.void);
                let grants = Vec::from_iter(grants.map(|info| info.decoded().clone()));
                self.sender.metrics.expiries.set_grants(expiry::of_grants(&grants));
            }
            sleep(WATCH_PERIOD).await;
            self.refresh_tips().await;
        }
    }
}

/// Splits bodies into lists that share no device. Bundles join their devices into one list, whose
/// sequences give the order.
fn in_order(bodies: Vec<InFlightBody>) -> impl Iterator<Item = Vec<InFlightBody>> {
    let members = bodies.iter().filter(|body| body.is_bundle()).flat_map(|it| &it.outgoing.entries);
    let joined = BTreeSet::from_iter(members.map(|entry| entry.device.clone()));
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for body in bodies {
        let device = body.outgoing.flow().filter(|device| !joined.contains(device)).cloned();
        lists.entry(device).or_default().push(body);
    }
    lists.entry(None).or_default().sort_by_key(|body| body.outgoing.sequence);
    lists.into_values()
}
