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
mod ciphertext_cache;
mod connection;
mod ledger_tasks;
mod task_event;

use std::{any::Any, collections::HashMap, sync::Arc, time::Duration};

use tokio::{
    sync::{broadcast, mpsc, oneshot},
    task::{JoinHandle, spawn_blocking},
};
use weft_core::{
    digest::BodyId,
    keys::Verify,
    market::{
        batch::{Reading, SealLevel},
        objects::Listing,
    },
    units::Amount,
};

use self::{
    actor::SellerActor, ciphertext_cache::CiphertextCache, ledger_tasks::LedgerTasks,
    task_event::TaskEvent,
};
use super::{
    chunk_sealer::{ChunkSealer, SealerEvent},
    group_commit::GroupCommitWriter,
    ledger::Ledger,
};
use crate::{
    seal::{ChunkLimits, Chunker, ChunkerError, StreamSecret},
    seller::{self, Limits, Revenue, Seller},
    store::{SellerRecords, StoreError, StoredChunk},
};

/// Maximum number of queued readings. Publishers wait while the queue is full.
const READINGS_MAX: usize = 256;

/// Maximum number of queued events of the chunk sealer.
const SEALER_EVENTS_MAX: usize = 64;

/// Maximum number of queued commands and task events. Connections are not read while the queue is
/// full.
const TASK_EVENTS_MAX: usize = 4_096;

/// Maximum number of events that a slow subscriber can lag behind. Older events are lost for it.
const EVENTS_MAX: usize = 4_096;

/// Settings of a seller service.
#[derive(Clone, Debug)]
pub struct SellerServiceSettings {
    /// Offer, as on the ledger.
    pub listing: Listing,
    /// Level of attestation.
    pub level: SealLevel,
    /// Limits of a chunk.
    pub cut: ChunkLimits,
    /// Maximum size of all stored chunks, in bytes. The oldest are deleted first. Default 1 GiB.
    pub retention_bytes: u64,
    /// Limits and deadlines of the sessions.
    pub limits: Limits,
}

impl SellerServiceSettings {
    /// Default settings for `listing`, with these limits of a chunk.
    pub fn new(listing: Listing, cut: ChunkLimits) -> Self {
        let (level, limits) = (SealLevel::Gateway, Limits::default());
        Self { listing, level, cut, retention_bytes: 1 << 30, limits }
    }
}

/// Event of a seller service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SellerServiceEvent {
    /// A chunk is for sale.
    Published {
        /// Sequence of the chunk.
        sequence: u64,
        /// Number of readings.
        readings: u16,
        /// Body that contains the chunk's batch.
        batch: BodyId,
    },
    /// A payment is on disk.
    Paid {
        /// Id of the channel.
        channel: BodyId,
        /// Total number of ticks paid.
        index: u32,
    },
    /// A claim has taken effect.
    Claimed {
        /// Id of the channel.
        channel: BodyId,
        /// Total number of ticks claimed.
        index: u32,
        /// Total amount paid out.
        amount: Amount,
    },
    /// An operation failed: the cause, and the reaction.
    Trouble(String),
}

/// Failure of a seller service.
#[derive(Debug, thiserror::Error)]
pub enum SellerServiceError {
    /// The market store failed.
    #[error(transparent)]
    Shelf(#[from] StoreError),
    /// The limits of a chunk are invalid.
    #[error(transparent)]
    Cut(#[from] ChunkerError),
    /// The service has stopped.
    #[error("the seller service has stopped")]
    Closed,
}

/// Command from the owner of the service.
pub(crate) enum ServiceCommand {
    /// Serve a connection, and drop the guard at its end.
    Serve(Box<quinn::Connection>, Box<dyn Any + Send>),
    /// Claim the payments of one channel, or of all.
    Claim(Option<BodyId>),
    /// Replace the offer by its new state on the ledger.
    UpdateListing(Box<Listing>),
    /// Return the revenue of each channel.
    Revenue(oneshot::Sender<Vec<Revenue>>),
    /// Close all connections and claim all payments. The sender is notified afterwards.
    Stop(oneshot::Sender<()>, Duration),
}

/// Running seller service. Dropping it stops the service without a last claim.
#[derive(Debug)]
pub struct SellerService {
    commands: mpsc::Sender<ServiceCommand>,
    readings: mpsc::Sender<Reading>,
    events: broadcast::Sender<SellerServiceEvent>,
    writer: GroupCommitWriter,
    actor: JoinHandle<()>,
}

impl SellerService {
    /// Starts the service with the records of an earlier run: sends unfinished batches again, and
    /// continues with all channels. `secret` is the stream secret in `records`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(
        settings: SellerServiceSettings,
        secret: StreamSecret,
        records: SellerRecords,
        ledger: Arc<dyn Ledger>,
        verify: Arc<dyn Verify>,
    ) -> Result<Self, SellerServiceError> {
        let mut chunker = Chunker::new(settings.cut)?;
        let state = StoredState::read(records.clone()).await?;
        let blinded_from = state.blinded_from;
        if blinded_from.is_some() {
            chunker.reserve_blinding();
        }
        let writer = GroupCommitWriter::start(records.store().clone());
        let (task_sender, task_events) = mpsc::channel(TASK_EVENTS_MAX);
        let (commands, command_queue) = mpsc::channel(TASK_EVENTS_MAX);
        let (events, _) = broadcast::channel(EVENTS_MAX);

        let unit = settings.listing.offer.unit;
        let (unfinished, published): (Vec<_>, Vec<_>) =
            state.chunks.iter().cloned().partition(|chunk| chunk.waiting.is_some());
        let sealer = ChunkSealer {
            stream: settings.listing.offer.stream.clone(),
            secret: secret.clone(),
            level: settings.level,
            blinds: blinded_from.is_some(),
            chunker,
            writer: writer.clone(),
            ledger: ledger.clone(),
            next: state.next,
            listed_max: settings.limits.listed,
            stored_bytes: state.chunks.iter().map(|chunk| u64::from(chunk.length)).sum(),
            stored: state.chunks.iter().map(StoredChunk::extent).collect(),
            retention_bytes: settings.retention_bytes,
        };
        let (network, listing) = (ledger.network(), settings.listing);
        let mut seller = Seller::new(
            seller::Settings { network, listing, secret, limits: settings.limits },
            verify,
            state.leaves,
            state.counters,
            published
                .iter()
                .map(|chunk| chunk.listed_without_blinding(unit, blinded_from))
                .collect(),
        );
        seller.continue_at(unfinished.first().map_or(state.next, |chunk| chunk.batch.chunk));
        let (readings, sealer_events, sealer) =
            start_sealer(sealer, unfinished, task_sender.clone());
        let actor = SellerActor {
            seller,
            unit,
            blinded_from,
            connections: HashMap::new(),
            next_connection: 0,
            unsynced_payments: Vec::new(),
            writer: writer.clone(),
            ledger_tasks: LedgerTasks::new(ledger, task_sender.clone()),
            ciphertexts: Arc::new(CiphertextCache::new(records)),
            task_events: task_sender,
            events: events.clone(),
            waiting_for: None,
            stopping: None,
        };
        let actor = tokio::spawn(actor.run(command_queue, task_events, sealer_events, sealer));
        Ok(Self { commands, readings, events, writer, actor })
    }

    /// Queues a reading for sale. Waits while the queue is full.
    pub async fn publish(&self, reading: Reading) -> Result<(), SellerServiceError> {
        self.readings.send(reading).await.map_err(|_| SellerServiceError::Closed)
    }

    /// Serves a connection with the protocol [`ALPN`](crate::ALPN), and drops `guard` at its end.
    pub async fn serve(
        &self,
        connection: quinn::Connection,
        guard: Box<dyn Any + Send>,
    ) -> Result<(), SellerServiceError> {
        self.send(ServiceCommand::Serve(Box::new(connection), guard)).await
    }

    /// Subscribes to all later events. A slow subscriber loses the oldest ones.
    pub fn events(&self) -> broadcast::Receiver<SellerServiceEvent> {
        self.events.subscribe()
    }

    /// Claims all unclaimed payments now, of one channel or of all.
    pub async fn claim(&self, channel: Option<BodyId>) -> Result<(), SellerServiceError> {
        self.send(ServiceCommand::Claim(channel)).await
    }

    /// Replaces the offer by its new state on the ledger, after an update or a halt.
    pub async fn update_listing(&self, listing: Listing) -> Result<(), SellerServiceError> {
        self.send(ServiceCommand::UpdateListing(listing.into())).await
    }

    /// Reports a failure of a task that works for this service, as [`SellerServiceEvent::Trouble`].
    pub fn report_trouble(&self, cause: String) {
        tracing::warn!(%cause, "seller service: operation failed");
        // An error means that nobody has subscribed.
        let _ = self.events.send(SellerServiceEvent::Trouble(cause));
    }

    /// Returns the revenue of each channel.
    pub async fn revenue(&self) -> Result<Vec<Revenue>, SellerServiceError> {
        let (sender, result) = oneshot::channel();
        self.send(ServiceCommand::Revenue(sender)).await?;
        result.await.map_err(|_| SellerServiceError::Closed)
    }

    /// Number of batches written so far, and number of syncs.
    pub fn writes(&self) -> (u64, u64) {
        self.writer.counts()
    }

    /// Closes all connections, claims all payments, and waits until the ledger shows the claims, at
    /// most 30 s.
    pub async fn stop(&self) -> Result<(), SellerServiceError> {
        self.stop_within(Duration::from_secs(30)).await
    }

    /// As [`Self::stop`], with `patience` for the claims. Unclaimed payments stay on disk.
    pub async fn stop_within(&self, patience: Duration) -> Result<(), SellerServiceError> {
        let (sender, stopped) = oneshot::channel();
        self.send(ServiceCommand::Stop(sender, patience)).await?;
        stopped.await.map_err(|_| SellerServiceError::Closed)
    }

    async fn send(&self, command: ServiceCommand) -> Result<(), SellerServiceError> {
        self.commands.send(command).await.map_err(|_| SellerServiceError::Closed)
    }
}

impl Drop for SellerService {
    fn drop(&mut self) {
        self.actor.abort();
    }
}

/// Starts the chunk sealer. Returns the queue for readings, the sealer's events and its task.
fn start_sealer(
    sealer: ChunkSealer,
    unfinished: Vec<StoredChunk>,
    task_events: mpsc::Sender<TaskEvent>,
) -> (mpsc::Sender<Reading>, mpsc::Receiver<SealerEvent>, JoinHandle<()>) {
    let (readings, reading_queue) = mpsc::channel(READINGS_MAX);
    let (sender, events) = mpsc::channel(SEALER_EVENTS_MAX);
    let task = tokio::spawn(async move {
        if let Err(error) = sealer.run(unfinished, reading_queue, sender).await {
            let trouble = format!("publishing has stopped: {error}");
            // The receiver may be closed during shutdown.
            let _ = task_events.send(TaskEvent::Trouble(trouble)).await;
        }
    });
    (readings, events, task)
}

/// Records of an earlier run.
struct StoredState {
    blinded_from: Option<u64>,
    chunks: Vec<StoredChunk>,
    next: u64,
    leaves: Vec<seller::ChannelLeaves>,
    counters: Vec<seller::Counter>,
}

impl StoredState {
    async fn read(records: SellerRecords) -> Result<Self, SellerServiceError> {
        let read = move || {
            let (chunks, leaves) = (records.chunks()?, records.opened()?);
            Ok::<_, StoreError>(Self {
                blinded_from: records.blinded_from()?,
                next: records.next_after(&chunks)?,
                chunks,
                leaves,
                counters: records.counters()?,
            })
        };
        let state = spawn_blocking(read).await.map_err(|_| SellerServiceError::Closed)?;
        Ok(state?)
    }
}
