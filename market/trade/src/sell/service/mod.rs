//! Seller service: serves many buyers, seals chunks, and claims payments.
//!
//! ```text
//!  readings -> chunk sealer -> chunks --\                     /-- writes -> group commit -> Synced
//!  connections -> frames ----------------+-> actor: Seller --+--- frames -> connections
//!  ledger: commits, channels -----------/                     \-- requests -> ledger
//! ```
//!
//! One task, the actor, owns the state machine. All other tasks send their results to it.
//!
//! Invariant: the frames of a connection reach the state machine in order, and all queues for
//! buyers, disk and ledger are bounded.

mod actor;
mod batch_bundler;
mod batch_publisher;
mod chunk_eraser;
mod chunk_sealer;
mod ciphertext_cache;
mod ledger_tasks;
mod port;
mod pricing;
mod proof_keeper;
mod retention;
mod router;
mod shared_store;
mod supply;
mod task_event;

use std::{any::Any, collections::HashMap, ops::Range, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{broadcast, mpsc, oneshot, watch},
    task::{JoinHandle, spawn_blocking},
};
use weft_core::{
    digest::BodyId,
    keys::Verify,
    market::{batch::Reading, objects::Listing},
    time::Time,
};
use weft_formats::signed::{Message, Signatures};
use weft_market::{
    seal::{ChunkLimits, Chunker, StreamSecret},
    seller::{self, Input, Limits, Out, Revenue, Seller},
    store::{MeasuredChunk, SellerRecords, SharedRecords, StoreError, StoredChunk, WriteBatch},
};
use weft_sealed::store::Scope;
use weft_sealed::{ledger_error::LedgerError, store::group_commit::GroupCommitWriter};
use weft_text::Error;

use self::{
    actor::SellerActor,
    chunk_eraser::ChunkEraser,
    chunk_sealer::{ChunkSealer, SealerEvent, SealerInput},
    ciphertext_cache::CiphertextCache,
    ledger_tasks::{LedgerPermits, LedgerTasks},
    pricing::Pricing,
    proof_keeper::ProofKeeper,
    retention::Retention,
    shared_store::KeyFailure,
    supply::SupplyCounter,
    task_event::TaskEvent,
};
use super::settlement::LapseReceiver;
use crate::{MarketError, clock, ledger::Ledger};

pub(super) use self::router::SellerRouter;
pub use self::{
    batch_bundler::STREAM_BATCHES_MAX,
    chunk_eraser::copy_without_erased,
    port::{SellerPort, SellerSession},
    shared_store::SharedStore,
};

/// Maximum number of queued readings. Publishers wait while the queue is full.
const READINGS_MAX: usize = 256;

/// Maximum number of queued events of the chunk sealer.
const SEALER_EVENTS_MAX: usize = 64;

/// Maximum number of queued commands and task events. Connections are not read while the queue is
/// full.
const TASK_EVENTS_MAX: usize = 4_096;

/// Number of events that a slow subscriber can lag behind, and size of the ciphertext cache in
/// bytes: for a service with its own store, and for one of many.
const OWN_MEMORY: (usize, usize) = (4_096, 32 << 20);
const SHARED_MEMORY: (usize, usize) = (128, 16 << 10);

/// Room for proofs in a shared store, in bytes per chunk for sale. A stream with its own store has
/// as much room for proofs as for chunks.
const SHARED_PROOF_BYTES: u64 = 1_024;

/// Settings of a seller service.
pub struct ServiceSettings<'a> {
    /// Offer, as on the ledger.
    pub listing: Listing,
    /// Limits of a chunk.
    pub cut: ChunkLimits,
    /// Maximum size of all stored chunks, in bytes. The oldest are deleted first. Default 1 GiB.
    pub retention_bytes: u64,
    /// Limits and deadlines of the sessions.
    pub limits: Limits,
    /// Whether the offer is priced per net reading. Its chunks must be blinded.
    pub is_net: bool,
    /// The store that has the records of the service beside those of other streams.
    pub shared: Option<&'a SharedStore>,
    /// The erased spans of the stream. Their chunks are deleted before the first buyer is served.
    pub erased: &'a [Range<Time>],
    /// Without a receiver, a lapse is a [`Trouble`].
    pub lapses: Option<&'a LapseReceiver>,
}

impl ServiceSettings<'_> {
    /// Default settings for `listing`, with these limits of a chunk.
    pub fn new(listing: Listing, cut: ChunkLimits) -> Self {
        Self {
            listing,
            cut,
            retention_bytes: 1 << 30,
            limits: Limits::default(),
            is_net: false,
            shared: None,
            erased: &[],
            lapses: None,
        }
    }
}

/// An event of [`Sale::serve`](super::Sale::serve).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum SaleEvent {
    /// A chunk is for sale.
    #[non_exhaustive]
    Published {
        /// The number of the chunk.
        chunk: u64,
        /// The number of its readings.
        readings: u16,
        /// The id of the body with its batch.
        batch: BodyId,
    },
    /// A buyer has paid, and that payment is on disk.
    #[non_exhaustive]
    Paid {
        /// The id of the buyer's channel.
        channel: BodyId,
        /// All units that the channel has paid.
        ticks: u32,
    },
    /// The ledger has paid out.
    #[non_exhaustive]
    Claimed {
        /// The id of the buyer's channel.
        channel: BodyId,
        /// All claimed units of the channel.
        ticks: u32,
        /// The amount that is paid out, in base units.
        amount: u64,
    },
}

/// A failure that does not end the service: its cause, and the reaction.
#[derive(Clone, Debug)]
pub struct Trouble(pub String);

/// Command from the owner of the service.
pub(crate) enum ServiceCommand {
    /// Claim the payments of one channel, or of all.
    Claim(Option<BodyId>),
    /// Replace the offer by its new state on the ledger.
    UpdateListing(Box<Listing>),
    /// State the number of readings that this run publishes.
    Announce(u64),
    /// Return the revenue of each channel.
    Revenue(oneshot::Sender<Vec<Revenue>>),
    /// Close all connections and claim all payments. The sender is notified afterwards.
    Stop(oneshot::Sender<()>, Duration),
}

/// Running seller service. Dropping it stops the service without a last claim.
pub struct SellerService {
    port: SellerPort,
    commands: mpsc::Sender<ServiceCommand>,
    sealer: mpsc::Sender<SealerInput>,
    key_failure: KeyFailure,
    events: broadcast::Sender<Result<SaleEvent, Trouble>>,
    writer: GroupCommitWriter,
    /// All chunks below this one are final.
    final_end: watch::Receiver<u64>,
    actor: JoinHandle<()>,
}

impl SellerService {
    /// Access for transports.
    pub const fn port(&self) -> &SellerPort {
        &self.port
    }

    /// Queues a reading for sale. Waits while the queue is full.
    pub async fn publish(&self, reading: Reading) -> Result<(), MarketError> {
        self.send_to_sealer(SealerInput::Reading(reading)).await
    }

    /// Queues the readings of a message for one chunk, which carries the signature in its blinding.
    /// The offer must be net, and its chunks blinded.
    pub async fn publish_signed(&self, message: Message) -> Result<(), MarketError> {
        self.send_to_sealer(SealerInput::Signed(message.into())).await
    }

    /// Queues the deletion of each chunk with a reading in `spans`, which are all erased spans of
    /// the stream. It applies to all readings that were published before.
    pub async fn erase(&self, spans: Vec<Range<Time>>) -> Result<(), MarketError> {
        self.send_to_sealer(SealerInput::Erased(spans)).await
    }

    /// Tells buyers that the source ends after `readings`, which count from the start of the
    /// service.
    pub async fn announce(&self, readings: u64) -> Result<(), MarketError> {
        self.send(ServiceCommand::Announce(readings)).await
    }

    /// Serves a connection of [`ALPN`](weft_market::ALPN), and drops `guard` at its end.
    pub async fn serve(
        &self,
        connection: quinn::Connection,
        guard: Box<dyn Any + Send>,
    ) -> Result<(), MarketError> {
        if self.port.is_closed() {
            return Err(stopped());
        }
        let router = SellerRouter::for_one();
        router.add(self.port.clone());
        tokio::spawn(async move { router.serve(connection, guard).await });
        Ok(())
    }

    /// Subscribes to all later events. A slow subscriber loses the oldest ones.
    pub fn events(&self) -> broadcast::Receiver<Result<SaleEvent, Trouble>> {
        self.events.subscribe()
    }

    /// Claims all unclaimed payments now, of one channel or of all.
    pub async fn claim(&self, channel: Option<BodyId>) -> Result<(), MarketError> {
        self.send(ServiceCommand::Claim(channel)).await
    }

    /// Replaces the offer by its new state on the ledger, after an update or a halt.
    pub async fn update_listing(&self, listing: Listing) -> Result<(), MarketError> {
        self.send(ServiceCommand::UpdateListing(listing.into())).await
    }

    /// Reports a failure of a task that works for this service, as a [`Trouble`].
    pub fn report_trouble(&self, cause: String) {
        report_trouble(&self.events, cause);
    }

    /// Returns the revenue of each channel.
    pub async fn revenue(&self) -> Result<Vec<Revenue>, MarketError> {
        let (sender, result) = oneshot::channel();
        self.send(ServiceCommand::Revenue(sender)).await?;
        result.await.map_err(|_| stopped())
    }

    /// Number of batches written so far, and number of syncs.
    pub fn writes(&self) -> (u64, u64) {
        self.writer.counts()
    }

    /// Closes all connections, claims all payments, and waits until the ledger shows the claims, at
    /// most for `patience`. Unclaimed payments stay on disk.
    pub async fn stop(&self, patience: Duration) -> Result<(), MarketError> {
        let (sender, done) = oneshot::channel();
        self.send(ServiceCommand::Stop(sender, patience)).await?;
        done.await.map_err(|_| stopped())?;
        let end = *self.final_end.borrow();
        self.port.proofs.finish(&self.writer, end).await;
        Ok(())
    }

    async fn send_to_sealer(&self, input: SealerInput) -> Result<(), MarketError> {
        self.sealer.send(input).await.map_err(|_| match self.key_failure.get() {
            Some(error) => LedgerError::Key(error.clone()).into(),
            None => stopped(),
        })
    }

    async fn send(&self, command: ServiceCommand) -> Result<(), MarketError> {
        self.commands.send(command).await.map_err(|_| stopped())
    }
}

impl std::fmt::Debug for SellerService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SellerService").field("offer", &self.port.offer).finish_non_exhaustive()
    }
}

impl Drop for SellerService {
    fn drop(&mut self) {
        self.actor.abort();
    }
}

impl SellerService {
    /// Starts the service with the records of an earlier run: sends unfinished batches again, and
    /// continues with all channels. `secret` is the stream secret in `records`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(
        settings: ServiceSettings<'_>,
        secret: StreamSecret,
        records: SellerRecords,
        ledger: Arc<dyn Ledger>,
        verify: Arc<dyn Verify>,
    ) -> Result<Self, MarketError> {
        let ServiceSettings { is_net, shared, erased, lapses, .. } = settings;
        let mut chunker = Chunker::new(settings.cut).map_err(Error::failed)?;
        let eraser =
            ChunkEraser { records: records.clone(), secret: secret.clone(), spans: erased.into() };
        eraser.erase().await?;
        let state = StoredState::read(records.clone(), secret.clone()).await?;
        let offer = &settings.listing.offer;
        let blinded_from = state.blinded_from;
        if blinded_from.is_some() {
            chunker.reserve_blinding();
        }
        let writer = match shared {
            Some(shared) => join(shared, Scope::of(&offer.stream)).await?,
            None => GroupCommitWriter::start(records.store().clone()),
        };
        let (events_max, cache_bytes) = if shared.is_some() { SHARED_MEMORY } else { OWN_MEMORY };
        let (task_sender, task_events) = mpsc::channel(TASK_EVENTS_MAX);
        let (commands, command_queue) = mpsc::channel(TASK_EVENTS_MAX);
        let (events, _) = broadcast::channel(events_max);
        let pricing = Pricing { unit: offer.unit, is_net, blinded_from };
        let sealer = ChunkSealer {
            stream: offer.stream.clone(),
            secret: secret.clone(),
            blinds: blinded_from.is_some(),
            chunker,
            signatures: Signatures::default(),
            net_count: is_net.then_some(settings.cut.count),
            writer: writer.clone(),
            ledger: ledger.clone(),
            bundler: shared.map(|shared| shared.queue_of(&offer.stream)),
            retention: state.retention(&settings, pricing),
            eraser,
            erasable_below: state.next,
            next: state.next,
        };
        let permits = shared.map_or_else(LedgerPermits::new, |shared| shared.permits.clone());
        let proofs = Arc::new(ProofKeeper {
            records: records.clone(),
            ledger: ledger.clone(),
            offer: offer.clone(),
            permits: permits.proofs.clone(),
            bytes_max: proof_bytes_max(&settings),
            pruned_bytes_max: settings.retention_bytes,
            pruned: Mutex::default(),
            storing: tokio::sync::Mutex::default(),
        });
        let published = start_keeper(&proofs, &writer, state.first_unfinished(), &task_sender);
        let supply = SupplyCounter::new(state.unfinished_readings(pricing));
        let port = SellerPort {
            offer: settings.listing.id,
            events: task_sender.clone(),
            ciphertexts: Arc::new(CiphertextCache::new(records, cache_bytes)),
            proofs,
            next_connection: Arc::default(),
        };
        let network = ledger.network();
        let listing = settings.listing;
        let limits = settings.limits;
        let settings = seller::Settings { network, listing, secret, limits };
        let (seller, unfinished, out) = state.restore(settings, verify, pricing);
        let (inputs, sealer_events, sealer, key_failure) =
            start_sealer(sealer, unfinished, shared, task_sender.clone());
        let final_end = published.subscribe();
        let actor = SellerActor {
            seller,
            pricing,
            connections: HashMap::new(),
            unsynced_payments: Vec::new(),
            final_claims: HashMap::new(),
            written_claims: HashMap::new(),
            writer: writer.clone(),
            ledger_tasks: LedgerTasks::new(ledger, task_sender.clone(), permits),
            ciphertexts: port.ciphertexts.clone(),
            supply,
            published,
            task_events: task_sender,
            events: events.clone(),
            lapses: lapses.cloned(),
            waiting_for: None,
            stopping: None,
        };
        let actor = tokio::spawn(actor.run(out, command_queue, task_events, sealer_events, sealer));
        Ok(Self { port, commands, sealer: inputs, key_failure, events, writer, final_end, actor })
    }
}

/// The failure of a call to a service that no longer runs.
pub(super) fn stopped() -> MarketError {
    Error::failed("the seller service has stopped").into()
}

/// The cause for which no further batch can be published.
pub(super) fn describe_failure(error: &MarketError) -> String {
    match error {
        MarketError::Ledger(refusal) => format!("the ledger rejected a batch: {refusal}"),
        other => other.to_string(),
    }
}

fn report_trouble(events: &broadcast::Sender<Result<SaleEvent, Trouble>>, cause: String) {
    tracing::warn!(%cause, "seller service: operation failed");
    // An error means that nobody has subscribed.
    let _ = events.send(Err(Trouble(cause)));
}

/// Records of an earlier run.
struct StoredState {
    blinded_from: Option<u64>,
    chunks: Vec<StoredChunk>,
    measured: Vec<MeasuredChunk>,
    dropped_below: u64,
    next: u64,
    leaves: Vec<seller::ChannelLeaves>,
    counters: Vec<seller::Counter>,
    closing: Vec<BodyId>,
}

impl StoredState {
    async fn read(records: SellerRecords, secret: StreamSecret) -> Result<Self, MarketError> {
        let read = move || {
            let chunks = records.chunks()?;
            let leaves = records.opened()?;
            Ok::<_, StoreError>(Self {
                blinded_from: records.blinded_from()?,
                dropped_below: records.dropped_below()?,
                next: records.next_after(&chunks)?,
                measured: records.measured(&chunks, &secret)?,
                chunks,
                leaves,
                counters: records.counters()?,
                closing: records.closing()?,
            })
        };
        let state = spawn_blocking(read).await.map_err(|_| stopped())?;
        Ok(state?)
    }

    /// The first chunk whose batch is not known to be final.
    fn first_unfinished(&self) -> u64 {
        let unfinished = self.chunks.iter().find(|chunk| chunk.waiting.is_some());
        unfinished.map_or(self.next, |chunk| chunk.batch.chunk)
    }

    fn unfinished_readings(&self, pricing: Pricing) -> u64 {
        let unfinished = self.chunks.iter().filter(|chunk| chunk.waiting.is_some());
        unfinished.map(|chunk| u64::from(pricing.listed(chunk).readings)).sum()
    }

    fn retention(&self, settings: &ServiceSettings<'_>, pricing: Pricing) -> Retention {
        let limits = settings.limits;
        let sample = settings.listing.offer.sample;
        let mut retention = Retention::new(settings.retention_bytes, limits.listed, sample);
        for chunk in &self.chunks {
            let (sequence, bytes) = chunk.extent();
            retention.add(sequence, bytes, pricing.listed(chunk).readings);
        }
        retention
    }

    /// Returns the state machine, the chunks whose batches are in flight, and the first outputs.
    fn restore(
        self,
        settings: seller::Settings,
        verify: Arc<dyn Verify>,
        pricing: Pricing,
    ) -> (Seller, Vec<StoredChunk>, Out) {
        let next = self.first_unfinished();
        let (unfinished, published): (Vec<_>, Vec<_>) =
            self.chunks.into_iter().partition(|chunk| chunk.waiting.is_some());
        let listed = published.iter().map(|chunk| pricing.listed(chunk)).collect();
        let mut seller = Seller::new(settings, verify, self.leaves, self.counters, listed);
        self.closing.into_iter().for_each(|channel| seller.restore_closing(channel));
        published.iter().for_each(|it| seller.set_first_time(it.batch.chunk, it.batch.first));
        published.iter().filter(|it| it.is_erased()).for_each(|it| seller.erase(it.batch.chunk));
        self.measured.into_iter().for_each(|(chunk, times)| seller.set_measured(chunk, times));
        seller.continue_at(next);
        unfinished.iter().filter(|it| it.is_erased()).for_each(|it| seller.erase(it.batch.chunk));
        let mut out = Out::default();
        seller.handle(clock::steady(), Input::Dropped { below: self.dropped_below }, &mut out);
        (seller, unfinished, out)
    }
}

/// Notes that a shared store serves the stream of `scope`, and returns the writer for that stream.
async fn join(shared: &SharedStore, scope: Scope) -> Result<GroupCommitWriter, StoreError> {
    let mut batch = WriteBatch::default();
    SharedRecords::mark_served(&mut batch, scope);
    shared.writer.write(batch).await?;
    Ok(shared.writer.scoped(scope))
}

fn proof_bytes_max(settings: &ServiceSettings<'_>) -> u64 {
    let share = SHARED_PROOF_BYTES.saturating_mul(settings.limits.listed as u64);
    settings.shared.map_or(settings.retention_bytes, |_| settings.retention_bytes.min(share))
}

/// Starts the proof keeper for the chunks below `published`. Returns the sender of later values,
/// with which the keeper ends.
fn start_keeper(
    keeper: &Arc<ProofKeeper>,
    writer: &GroupCommitWriter,
    published: u64,
    task_events: &mpsc::Sender<TaskEvent>,
) -> watch::Sender<u64> {
    let (sender, receiver) = watch::channel(published);
    let running = keeper.clone().run(writer.clone(), receiver);
    let task_events = task_events.clone();
    tokio::spawn(async move {
        tokio::select! {
            Err(error) = running => {
                let trouble = format!("no further proofs are stored for buyers: {error}");
                // The receiver may be closed during shutdown.
                let _ = task_events.send(TaskEvent::Trouble(trouble)).await;
            }
            () = task_events.closed() => {}
        }
    });
    sender
}

/// Starts the chunk sealer. Returns the queue for its inputs, its events, its task, and the
/// place for a failure of its key.
fn start_sealer(
    sealer: ChunkSealer,
    unfinished: Vec<StoredChunk>,
    shared: Option<&SharedStore>,
    task_events: mpsc::Sender<TaskEvent>,
) -> (mpsc::Sender<SealerInput>, mpsc::Receiver<SealerEvent>, JoinHandle<()>, KeyFailure) {
    let (inputs, mut input_queue) = mpsc::channel(READINGS_MAX);
    let (sender, events) = mpsc::channel(SEALER_EVENTS_MAX);
    let key_failure = KeyFailure::default();
    let of_sealer = key_failure.clone();
    let of_bundler = shared.map(|shared| shared.key_failure.clone()).unwrap_or_default();
    let task = tokio::spawn(async move {
        if let Err(error) = sealer.run(unfinished, &mut input_queue, sender).await {
            let cause = match &error {
                MarketError::Ledger(LedgerError::Key(cause)) => Some(cause),
                _ => of_bundler.get(),
            };
            if let Some(cause) = cause {
                of_sealer.get_or_init(|| cause.clone());
            }
            drop(input_queue);
            let trouble = format!("publishing has stopped: {}", describe_failure(&error));
            // The receiver may be closed during shutdown.
            let _ = task_events.send(TaskEvent::Trouble(trouble)).await;
        }
    });
    (inputs, events, task, key_failure)
}
