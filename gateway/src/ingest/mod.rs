//! Message ingestion for all protocols: authenticates the device, decodes the payload, and queues
//! it.
//!
//! Invariant: only authenticated devices can submit messages, and a message is acknowledged only
//! once it is stored durably.

mod privacy;

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, OnceLock},
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::FutureExt as _;
use tokio::{
    sync::{Mutex as AsyncMutex, mpsc, oneshot},
    time::{sleep, timeout},
};
use weft_core::{
    time::Time,
    tx::{NetworkId, StreamName},
};

use self::privacy::PrivacyFilter;
use crate::{
    agreements::ReportedStreams,
    clock::Clock,
    decode::{Decoded, FormatError, decode, is_identity},
    device::{DeviceDirectory, DeviceName},
    lock::lock,
    metrics::Metrics,
    queue::{Backlog, ConfirmedAcks, Content, Incoming},
    upload::{Accepted, Delivery, Refusal, Upload, delivery_key},
};

/// Maximum wait for the writer. Sufficient for all devices reconnecting at once; a slower disk has
/// failed.
const BUSY_TIME: Duration = Duration::from_secs(10);

/// Retry delay for clients while the disk is overloaded.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// Interval of checks for free space in a full queue, while senders wait.
const ROOM_PERIOD: Duration = Duration::from_millis(100);

/// Entry point for messages of all protocols.
pub(crate) struct Ingest {
    pub(crate) devices: Arc<DeviceDirectory>,
    privacy: PrivacyFilter,
    pub(crate) queue: mpsc::Sender<Incoming>,
    backlog: Arc<Mutex<Backlog>>,
    /// Held by the one sender that waits for space in the queue. The others wait for this lock, in
    /// order of arrival.
    next_waiter: AsyncMutex<()>,
    /// Acknowledgements that MQTT clients have received.
    pub(crate) confirmed_acks: Arc<ConfirmedAcks>,
    /// Set after the first contact with a node.
    network: OnceLock<NetworkId>,
    metrics: Arc<Metrics>,
    clock: Clock,
}

/// Decoded message that was not passed to the writer yet.
#[derive(Debug)]
pub(crate) struct Submission {
    incoming: Incoming,
    pending: Pending,
}

/// Pending result of the writer.
#[derive(Debug)]
pub(crate) struct Pending(oneshot::Receiver<Result<Accepted, Refusal>>);

/// Space in the queue for a number of messages.
#[derive(Debug)]
pub(crate) struct Reservation<'a>(mpsc::PermitIterator<'a, Incoming>);

impl Submission {
    /// Returns the payload size, in bytes.
    pub(crate) const fn bytes(&self) -> u64 {
        self.incoming.payload_bytes
    }
}

impl Reservation<'_> {
    /// Whether no further message fits.
    pub(crate) fn is_used_up(&self) -> bool {
        self.0.len() == 0
    }

    /// Passes a message to the writer. Fails if the reservation is used up.
    pub(crate) fn submit(&mut self, submission: Submission) -> Result<Pending, Refusal> {
        let Submission { incoming, pending } = submission;
        self.0.next().ok_or(Refusal::Storage)?.send(Incoming { is_admitted: true, ..incoming });
        Ok(pending)
    }
}

impl Ingest {
    /// `fleet_except` is that of [`PrivacyFilter`].
    pub(crate) fn new(
        devices: Arc<DeviceDirectory>,
        fleet_except: Option<Arc<ReportedStreams>>,
        queue: mpsc::Sender<Incoming>,
        backlog: Arc<Mutex<Backlog>>,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Self {
        Self {
            privacy: PrivacyFilter { devices: devices.clone(), fleet_except },
            devices,
            queue,
            backlog,
            next_waiter: AsyncMutex::new(()),
            confirmed_acks: Arc::default(),
            network: OnceLock::new(),
            metrics,
            clock,
        }
    }

    /// Sets the network of the ledger, once it is known.
    pub(crate) fn set_network(&self, network: NetworkId) {
        // The network is the same each time, because a queue belongs to one network.
        let _ = self.network.set(network);
    }

    /// Returns the device `name` if `token` is valid and the device is enabled.
    pub(crate) fn authenticate(&self, name: &str, token: &[u8]) -> Result<DeviceName, Refusal> {
        let token = self.devices.token_hash(name, token);
        name.parse().ok().filter(|name| self.devices.accepts(name, &token)).ok_or_else(|| {
            self.metrics.refused(&Refusal::Login);
            Refusal::Login
        })
    }

    /// Counts a refusal by a protocol front end.
    pub(crate) fn refused(&self, refusal: &Refusal) {
        self.metrics.refused(refusal);
    }

    /// Passes a message to the writer. Messages keep the order of these calls. A full queue refuses
    /// the message.
    pub(crate) async fn submit(&self, upload: Upload) -> Result<Pending, Refusal> {
        let Submission { incoming, pending } = self.decode(upload)?;
        let permit = timeout(BUSY_TIME, self.queue.reserve()).await;
        let permit = permit.map_err(|_| Refusal::Full { retry_after: BUSY_PAUSE });
        match permit.and_then(|permit| permit.map_err(|_| Refusal::Storage)) {
            Ok(permit) => permit.send(incoming),
            Err(refusal) => {
                self.metrics.refused(&refusal);
                return Err(refusal);
            }
        }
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
        self.queue.reserve_many(count).await.ok().map(Reservation)
    }

    /// Whether the queue has space for more messages, after those on their way to the writer.
    fn has_room(&self, sizes: &[u64]) -> bool {
        let coming = self.queue.max_capacity() - self.queue.capacity();
        lock(&self.backlog).has_room(coming + sizes.len(), sizes.iter().sum())
    }

    /// Validates and decodes a message, independently of the queue.
    pub(crate) fn decode(&self, upload: Upload) -> Result<Submission, Refusal> {
        self.try_decode(upload).inspect_err(|refusal| self.metrics.refused(refusal))
    }

    fn try_decode(&self, upload: Upload) -> Result<Submission, Refusal> {
        let Upload { device, stream, payload, declared, delivery } = upload;
        // The device may have been disabled since it logged in.
        let settings = self.devices.device(&device).filter(|device| device.enabled);
        let settings = Arc::new(settings.ok_or(Refusal::Login)?);
        let stream = format!("{device}/{stream}");
        StreamName::parse(&stream).map_err(|error| FormatError::Stream {
            actual: stream.clone(),
            cause: error.to_string(),
        })?;
        let now = self.clock.payload_time();
        let decoded = decode(&payload, declared, self.network.get().copied(), now)?;
        let (content, delivery) = match decoded {
            Decoded::Sealed(_, id) => {
                (Content::Sealed(payload.clone()), Delivery::Once(delivery_key(&[id.as_bytes()])))
            }
            Decoded::Reading { content_type, bytes, time } => {
                let named = time
                    .filter(|time| is_identity(*time, now))
                    .map(|_| [device.as_str().as_bytes(), stream.as_bytes(), &bytes]);
                let delivery = named.map_or(delivery, |parts| Delivery::Once(delivery_key(&parts)));
                // A reading without a time is dated by the sender, with its current clock offset.
                let time = time.unwrap_or(Time::ZERO);
                (Content::Reading { stream, content_type, time, bytes }, delivery)
            }
        };
        let content = self.privacy.protect(&device, content, self.clock.date(self.clock.now()))?;
        let payload_bytes = payload.len() as u64;
        let (answer, pending) = oneshot::channel();
        let (is_admitted, pending) = (false, Pending(pending));
        let incoming =
            Incoming { device, settings, content, payload_bytes, delivery, is_admitted, answer };
        Ok(Submission { incoming, pending })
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
}
