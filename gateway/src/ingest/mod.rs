//! Message ingestion for all protocols: authenticates the device, decodes the payload, and queues
//! it.
//!
//! Invariant: only authenticated devices can submit messages, and a message is acknowledged only
//! once it is stored durably.
//!
//! Quota and queue accept all messages of a bulk submission, or none.

mod bridge_topics;
pub(crate) mod history;
mod privacy;
mod probes;
mod records;
mod retained_copy;
pub(crate) mod secrets;
mod signed;
mod submission;
mod time_field;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use weft_core::digest::BodyId;
use weft_core::tx::NetworkId;
use weft_formats::series::DeclarationError;
use weft_registry::DeviceName;

use self::privacy::PrivacyFilter;
use self::probes::Probes;
pub(crate) use self::retained_copy::RetainedCopy;
pub(crate) use self::signed::shows_readings;
use crate::agreements::ReportedStreams;
use crate::clock::Clock;
use crate::config::SealMode;
use crate::decode::SizeLimit;
use crate::device::{DeviceDirectory, DeviceProblems, Mishap};
use crate::final_wait::Waiters;
use crate::hosted::plain::{Exposure, Transport};
use crate::metrics::Metrics;
use crate::private::ChunkStore;
use crate::queue::{
    Backlog, ConfirmedAcks, Content, DeviceUsage, Incoming, Packing, Store, SyncPacer,
};
use crate::repeats::KnownTimes;
use crate::signed::{Finding, Lookup};
use crate::upload::{Accepted, Delivery, MessageId, Refusal, Upload};

/// Maximum wait for the writer. Sufficient for all devices reconnecting at once; a slower disk has
/// failed.
const BUSY_TIME: Duration = Duration::from_secs(10);

/// Readings of one request or message above which they are batched, even if their device is not.
pub(crate) const BULK_READINGS: usize = 64;

/// Retry delay for clients while the disk is overloaded.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// Interval of checks for free space in a full queue, while senders wait.
const ROOM_PERIOD: Duration = Duration::from_millis(100);

/// The channel to the writer, the backlog that limits new messages, and the store of their chunks.
pub(crate) struct WriterLink {
    pub(crate) queue: mpsc::Sender<Incoming>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) chunks: Arc<ChunkStore>,
    pub(crate) refuses_public: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

/// Entry point for messages of all protocols.
pub(crate) struct Ingest {
    pub(crate) devices: Arc<DeviceDirectory>,
    privacy: PrivacyFilter,
    reported: Arc<ReportedStreams>,
    pub(crate) queue: mpsc::Sender<Incoming>,
    backlog: Arc<Mutex<Backlog>>,
    chunks: Arc<ChunkStore>,
    refuses_public: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Held by the one sender that waits for space in the queue. The others wait for this lock, in
    /// order of arrival.
    next_waiter: AsyncMutex<()>,
    /// Acknowledgements that MQTT clients have received.
    pub(crate) confirmed_acks: Arc<ConfirmedAcks>,
    pub(crate) waiters: Waiters,
    pub(crate) pacer: Arc<SyncPacer>,
    /// Set after the first contact with a node.
    network: OnceLock<NetworkId>,
    pub(crate) problems: Arc<DeviceProblems>,
    pub(crate) probes: Probes,
    pub(crate) known_times: Arc<Mutex<KnownTimes>>,
    /// Whether the quota of a private device only warns while the disk has room.
    has_soft_quota: bool,
    /// For each device, the streams whose short form was logged.
    short_streams: Mutex<BTreeMap<DeviceName, BTreeSet<String>>>,
    /// For each device, the streams and causes of the logged declarations without effect.
    unmarked_streams: Mutex<BTreeMap<DeviceName, BTreeSet<(String, DeclarationError)>>>,
    /// For each device, its last body that a node refused with `unknown_key`.
    unknown_keys: Mutex<BTreeMap<DeviceName, BodyId>>,
    lookup: Arc<Lookup>,
    metrics: Arc<Metrics>,
    clock: Clock,
}

/// Decoded message that was not passed to the writer yet.
#[derive(Debug)]
pub(crate) struct Submission {
    incoming: Incoming,
    pending: Pending,
    /// Lookup for a body that the device signed, until it has ended.
    lookup: Option<JoinHandle<Finding>>,
}

/// Pending result of the writer.
#[derive(Debug)]
pub(crate) struct Pending(oneshot::Receiver<Result<Accepted, Refusal>>);

/// Space in the queue for a number of messages.
#[derive(Debug)]
pub(crate) struct Reservation<'a> {
    permits: mpsc::PermitIterator<'a, Incoming>,
    pacer: &'a SyncPacer,
}

impl Submission {
    /// Returns the payload size, in bytes.
    pub(crate) const fn bytes(&self) -> u64 {
        self.incoming.payload_bytes
    }

    /// Sets the flag RETAIN of MQTT.
    pub(crate) const fn with_retain(mut self, is_retained: bool) -> Self {
        self.incoming.is_retained = is_retained;
        self
    }

    /// States how long the connection was silent before the message.
    pub(crate) fn after_silence(mut self, silence: Duration) -> Self {
        let Incoming { packing, content, .. } = &self.incoming;
        let gathers = match packing {
            Packing::Bundle => true,
            Packing::Single => matches!(content, Content::Private { .. }),
            Packing::Batch | Packing::Prompt => false,
        };
        self.incoming.can_wait = gathers && silence >= SyncPacer::SILENCE;
        self
    }

    /// Ready once the message can go to the writer. Fails if the gateway is stopping.
    pub(crate) fn poll_examined(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Refusal>> {
        let Some(lookup) = &mut self.lookup else { return Poll::Ready(Ok(())) };
        let finding = ready!(lookup.poll_unpin(context));
        self.lookup = None;
        self.incoming.finding = Some(Box::new(finding.map_err(|_| Refusal::Storage)?));
        Poll::Ready(Ok(()))
    }

    /// Waits until the message can go to the writer.
    pub(crate) async fn examined(mut self) -> Result<Self, Refusal> {
        poll_fn(|context| self.poll_examined(context)).await.map(|()| self)
    }
}

impl Reservation<'_> {
    /// Whether no further message fits.
    pub(crate) fn is_used_up(&self) -> bool {
        self.permits.len() == 0
    }

    /// Passes a message to the writer. Fails if the reservation is used up.
    pub(crate) fn submit(&mut self, submission: Submission) -> Result<Pending, Refusal> {
        let Submission { incoming, pending, .. } = submission;
        let can_wait = incoming.can_wait;
        let permit = self.permits.next().ok_or(Refusal::Storage)?;
        permit.send(Incoming { is_admitted: true, ..incoming });
        if !can_wait {
            self.pacer.hurry();
        }
        Ok(pending)
    }
}

impl Ingest {
    pub(crate) fn new(
        devices: Arc<DeviceDirectory>,
        reported: Arc<ReportedStreams>,
        seal: SealMode,
        lookup: Lookup,
        WriterLink { queue, backlog, chunks, refuses_public }: WriterLink,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Self {
        let fleet_except = (seal == SealMode::Fleet).then(|| reported.clone());
        Self {
            privacy: PrivacyFilter { devices: devices.clone(), fleet_except },
            problems: Arc::new(DeviceProblems::new(devices.clone(), clock.clone())),
            reported,
            devices,
            queue,
            backlog,
            chunks,
            refuses_public,
            next_waiter: AsyncMutex::new(()),
            confirmed_acks: Arc::default(),
            waiters: Waiters::default(),
            pacer: Arc::default(),
            network: OnceLock::new(),
            probes: Probes::default(),
            known_times: Arc::default(),
            has_soft_quota: false,
            short_streams: Mutex::default(),
            unmarked_streams: Mutex::default(),
            unknown_keys: Mutex::default(),
            lookup: Arc::new(lookup),
            metrics,
            clock,
        }
    }

    pub(crate) fn with_soft_quota(self, has_soft_quota: bool) -> Self {
        Self { has_soft_quota, ..self }
    }

    /// Returns the maximum lengths of a message of `device`.
    pub(crate) fn size_limit(&self, device: &DeviceName) -> SizeLimit {
        if self.devices.is_private(device.as_str()) {
            SizeLimit::PRIVATE
        } else {
            SizeLimit::PUBLIC
        }
    }

    /// Whether a new reading can become part of a private chunk or a fleet chunk.
    pub(crate) fn seals_readings(&self) -> bool {
        self.privacy.fleet_except.is_some() || self.devices.has_private()
    }

    /// Sets the network of the ledger, once it is known.
    pub(crate) fn set_network(&self, network: NetworkId) {
        // The network is the same each time, because a queue belongs to one network.
        let _ = self.network.set(network);
    }

    /// Returns the device `name` if it is enabled, and `token` is valid and counts on `transport`.
    /// The refusal is the same whether that device exists or not.
    pub(crate) fn authenticate(
        &self,
        name: &str,
        token: &[u8],
        transport: Transport,
    ) -> Result<DeviceName, Refusal> {
        let token = self.devices.token_hash(name, token);
        let name = name.parse::<DeviceName>().ok();
        let device = name.filter(|name| self.devices.admits(name, &token));
        let admitted = match transport {
            Transport::Plain(address) if !self.devices.plain.takes_device_tokens(address) => {
                self.admit_from_outside(device, Exposure { address, token })
            }
            _ => device.ok_or(Refusal::Login),
        };
        admitted.inspect_err(|refusal| self.metrics.refused(refusal))
    }

    /// The owner learns of each valid token that has crossed other networks in plain text.
    fn admit_from_outside(
        &self,
        device: Option<DeviceName>,
        exposure: Exposure,
    ) -> Result<DeviceName, Refusal> {
        let device = device.ok_or(Refusal::Insecure)?;
        if self.devices.is_exempt(&device, &exposure.token) {
            self.problems.note(&device, Mishap::Exposed(exposure));
            return Ok(device);
        }
        self.problems.note(&device, Mishap::Outside(exposure));
        Err(Refusal::Insecure)
    }

    /// Counts a refusal by a protocol front end.
    pub(crate) fn refused(&self, refusal: &Refusal) {
        self.metrics.refused(refusal);
    }

    /// Counts the refusal of a reading at `topic`, and tells the owner, because no sensor does.
    pub(crate) fn refused_reading(
        &self,
        device: &DeviceName,
        token: &[u8],
        topic: &str,
        refusal: &Refusal,
    ) {
        self.refused(refusal);
        if let Some(mishap) = Mishap::of(refusal) {
            self.problems.note_at(device, &secrets::mask_text(topic, token), mishap);
        }
    }

    /// Passes a message to the writer. Messages keep the order of these calls. A full queue refuses
    /// the message.
    pub(crate) async fn submit(&self, submission: Submission) -> Result<Pending, Refusal> {
        let Submission { incoming, pending, .. } = submission.examined().await?;
        let permit = timeout(BUSY_TIME, self.queue.reserve()).await;
        let permit = permit.map_err(|_| Refusal::Full { retry_after: BUSY_PAUSE });
        match permit.and_then(|permit| permit.map_err(|_| Refusal::Storage)) {
            Ok(permit) => permit.send(incoming),
            Err(refusal) => {
                self.metrics.refused(&refusal);
                return Err(refusal);
            }
        }
        self.pacer.hurry();
        Ok(pending)
    }

    /// Waits without a timeout until the queue has space, for senders under backpressure. Reserves
    /// space for all messages with these payload `sizes` if they fit, otherwise for the first.
    /// `None` if the writer has stopped. The queue may exceed its limit by the messages that the
    /// writer currently holds.
    pub(crate) async fn reserve(&self, sizes: Vec<u64>) -> Option<Reservation<'_>> {
        let _next_waiter = self.next_waiter.lock().await;
        let count = loop {
            if self.has_room(&sizes) {
                break sizes.len();
            }
            if self.has_room(sizes.get(..1)?) {
                break 1;
            }
            sleep(ROOM_PERIOD).await;
        };
        let permits = self.queue.reserve_many(count).await.ok()?;
        Some(Reservation { permits, pacer: &self.pacer })
    }

    /// Whether the queue has space for more messages, after those on their way to the writer.
    fn has_room(&self, sizes: &[u64]) -> bool {
        let coming = self.queue.max_capacity() - self.queue.capacity();
        self.backlog.lock().has_room(coming + sizes.len(), sizes.iter().sum())
    }

    /// Stores a message durably. `None` if its topic is ignored.
    pub(crate) async fn store(&self, upload: Upload<'_>) -> Result<Option<Accepted>, Refusal> {
        let Some(submission) = self.decode(upload)? else { return Ok(None) };
        self.accepted(self.submit(submission).await?).await.map(Some)
    }

    /// Waits for the result of the writer and counts it.
    pub(crate) async fn accepted(&self, mut pending: Pending) -> Result<Accepted, Refusal> {
        poll_fn(|context| self.poll_accepted(&mut pending, context)).await
    }

    /// Polls the result of the writer and counts it.
    pub(crate) fn poll_accepted(
        &self,
        pending: &mut Pending,
        context: &mut Context<'_>,
    ) -> Poll<Result<Accepted, Refusal>> {
        let result = ready!(pending.0.poll_unpin(context)).unwrap_or(Err(Refusal::Storage));
        match &result {
            Ok(accepted) => self.metrics.accepted(accepted),
            Err(refusal) => self.metrics.refused(refusal),
        }
        Poll::Ready(result)
    }

    /// Checks that the quota of `device` and the queue have room for all `contents`. Blocks.
    pub(crate) fn admit_all(
        &self,
        queue: &Store,
        device: &DeviceName,
        contents: &[Content],
    ) -> Result<(), Refusal> {
        if contents.is_empty() {
            return Ok(());
        }
        let sizes = Vec::from_iter(contents.iter().map(Content::bytes));
        let check = || {
            let settings = self.devices.device(device).filter(|device| device.enabled);
            let settings = settings.ok_or(Refusal::Login)?;
            let now = self.clock.now();
            let usage = DeviceUsage::read(queue, device, now).plus(sizes.len(), sizes.iter().sum());
            let is_soft = self.has_soft_quota && self.devices.is_private(device.as_str());
            if let Some(what) = usage.check(device, &settings, is_soft, &self.backlog, now)? {
                self.problems.note(device, Mishap::AboveQuota(what));
            }
            self.has_room(&sizes).then_some(()).ok_or(Refusal::Full { retry_after: BUSY_PAUSE })
        };
        check().inspect_err(|refusal| self.refused_reading(device, &[], "", refusal))
    }

    /// Stores admitted messages durably and in order, and returns their numbers. After an error, a
    /// part can be stored, and the writer has none of the messages left.
    pub(crate) async fn store_all(
        &self,
        device: &DeviceName,
        contents: Vec<Content>,
    ) -> Result<Vec<MessageId>, Refusal> {
        let mut answers = Vec::new();
        for content in contents {
            // The writer still counts the usage.
            let (incoming, pending) =
                Incoming::unmetered(device.clone(), content, Delivery::Untracked);
            let incoming = Incoming { is_admitted: true, ..incoming };
            self.queue.send(incoming).await.map_err(|_| Refusal::Storage)?;
            answers.push(Pending(pending));
        }
        self.pacer.hurry();
        let mut results = Vec::new();
        for pending in answers {
            results.push(self.accepted(pending).await.map(|accepted| accepted.id));
        }
        results.into_iter().collect()
    }
}
