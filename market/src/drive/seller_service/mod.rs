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
mod port;
mod pricing;
mod proof_keeper;
mod router;
mod start;
mod supply;
mod task_event;

use std::{
    any::Any,
    ops::Range,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::{broadcast, mpsc, oneshot, watch},
    task::JoinHandle,
};
use weft_core::{
    digest::BodyId,
    keys::Verify,
    market::{
        batch::{Reading, SealLevel},
        objects::Listing,
    },
    time::Time,
    units::Amount,
};
use weft_formats::signed::Message;

pub(super) use self::ledger_tasks::LedgerPermits;
pub use self::{
    port::{SellerPort, SellerSession},
    router::SellerRouter,
    start::ServiceOptions,
};
use super::{chunk_sealer::SealerInput, group_commit::GroupCommitWriter, ledger::Ledger};
use crate::{
    seal::{ChunkLimits, ChunkerError, StreamSecret},
    seller::{Limits, Revenue},
    store::{SellerRecords, StoreError},
};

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
        let level = SealLevel::Gateway;
        let limits = Limits::default();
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
    events: broadcast::Sender<SellerServiceEvent>,
    writer: GroupCommitWriter,
    /// All chunks below this one are final.
    final_end: watch::Receiver<u64>,
    actor: JoinHandle<()>,
}

// The released type has both traits. Only the store behind the port lacks them, and the port never
// writes to that store.
impl UnwindSafe for SellerService {}
impl RefUnwindSafe for SellerService {}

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
        Self::open_with(settings, ServiceOptions::default(), secret, records, ledger, verify).await
    }

    /// Access for transports.
    pub const fn port(&self) -> &SellerPort {
        &self.port
    }

    /// Queues a reading for sale. Waits while the queue is full.
    pub async fn publish(&self, reading: Reading) -> Result<(), SellerServiceError> {
        self.sealer
            .send(SealerInput::Reading(reading))
            .await
            .map_err(|_| SellerServiceError::Closed)
    }

    /// Queues the readings of a message for one chunk, which carries the signature in its blinding.
    /// The offer must be net, and its chunks blinded.
    #[doc(hidden)]
    pub async fn publish_signed(&self, message: Message) -> Result<(), SellerServiceError> {
        let input = SealerInput::Signed(message.into());
        self.sealer.send(input).await.map_err(|_| SellerServiceError::Closed)
    }

    /// Queues the deletion of each chunk with a reading in `spans`, which are all erased spans of
    /// the stream. It applies to all readings that were published before.
    #[doc(hidden)]
    pub async fn erase(&self, spans: Vec<Range<Time>>) -> Result<(), SellerServiceError> {
        self.sealer.send(SealerInput::Erased(spans)).await.map_err(|_| SellerServiceError::Closed)
    }

    /// Tells buyers that the source ends after `readings`, which count from the start of the
    /// service.
    #[doc(hidden)]
    pub async fn announce(&self, readings: u64) -> Result<(), SellerServiceError> {
        self.send(ServiceCommand::Announce(readings)).await
    }

    /// Serves a connection with the protocol [`ALPN`](crate::ALPN), and drops `guard` at its end.
    pub async fn serve(
        &self,
        connection: quinn::Connection,
        guard: Box<dyn Any + Send>,
    ) -> Result<(), SellerServiceError> {
        if self.port.is_closed() {
            return Err(SellerServiceError::Closed);
        }
        let router = SellerRouter::for_one();
        router.add(self.port.clone());
        tokio::spawn(async move { router.serve(connection, guard).await });
        Ok(())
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
        stopped.await.map_err(|_| SellerServiceError::Closed)?;
        let end = *self.final_end.borrow();
        self.port.proofs.finish(&self.writer, end).await;
        Ok(())
    }

    async fn send(&self, command: ServiceCommand) -> Result<(), SellerServiceError> {
        self.commands.send(command).await.map_err(|_| SellerServiceError::Closed)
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
