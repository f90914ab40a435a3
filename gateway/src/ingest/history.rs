//! History: queues the imported readings of private devices, one record for each chunk.
//!
//! Invariant: an import has a limited share of the queue, so live readings always find room.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Display,
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::{task::spawn_blocking, time::sleep};
use weft_core::{
    device::AccountRef,
    market::batch::{CHUNK_BYTES_MAX, CHUNK_READINGS_MAX, Reading},
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_influxql::stream_name::split_policy;
use weft_registry::{DeviceName, EventStream, InputSettings};
use weft_sealed::access::PrivateStream;

use super::{Ingest, secrets, submission::mapped_topic};
use crate::{
    decode::SizeLimit,
    hosted::QueueHandle,
    queue::{Content, StoreError},
    repeats::StreamKey,
    upload::MessageId,
};

/// Maximum readings of an imported chunk. One more is its blinding.
pub const HISTORY_CHUNK_READINGS: usize = CHUNK_READINGS_MAX - 1;

/// Maximum size of the contents of an imported chunk, in bytes.
pub const HISTORY_CHUNK_BYTES: usize = CHUNK_BYTES_MAX / 4;

/// Maximum size of an imported reading, in bytes: that of a message of a private device.
pub const HISTORY_READING_BYTES: usize = SizeLimit::PRIVATE.stored;

/// Chunks and bytes that gather for one sync of the queue.
const GROUP_CHUNKS: usize = 256;
const GROUP_BYTES: u64 = 1 << 20;

/// Groups that wait for the ledger. Each read of live readings passes their records.
const GROUPS_MAX: usize = 3;

/// Interval at which a writer looks for the end of its messages.
const POLL: Duration = Duration::from_millis(50);

/// Failure of an import at the gateway.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// No device has this name.
    #[error("the site has no device {0:?}")]
    UnknownDevice(String),
    /// The device is public, or has no owner.
    #[error("{0} is no private device")]
    NotPrivate(DeviceName),
    /// The device is switched off.
    #[error("{0} is switched off")]
    Disabled(DeviceName),
    /// The name now belongs to another device.
    #[error("{0} was replaced during the import")]
    Replaced(DeviceName),
    /// Only the trace service writes to this stream.
    #[error("{0} is a stream of supply-chain events")]
    Events(String),
    /// The queue takes no messages.
    #[error("cannot store readings: {0}")]
    Queue(String),
}

/// The input of a gateway for imported readings. Does not keep the gateway running.
#[derive(Clone)]
pub struct HistoryHandle {
    ingest: Weak<Ingest>,
    queue: QueueHandle,
}

/// A stream of a private device that takes imported readings.
#[derive(Clone, Debug)]
pub struct HistoryStream {
    device: DeviceName,
    account: AccountRef,
    name: StreamName,
    input: Option<Arc<InputSettings>>,
}

/// Queues chunks in their order, and waits while the ledger lags behind.
pub struct HistoryWriter {
    handle: HistoryHandle,
    gathered: Vec<(HistoryStream, Vec<Reading>)>,
    gathered_bytes: u64,
    /// The messages of each queued group that can still lack their batch.
    queued: VecDeque<Vec<(DeviceName, MessageId)>>,
}

impl HistoryHandle {
    pub(crate) fn new(ingest: &Arc<Ingest>, queue: &QueueHandle) -> Self {
        Self { ingest: Arc::downgrade(ingest), queue: queue.clone() }
    }

    /// The stream to which `device` sends `topic`; `None` if its settings ignore that topic.
    pub fn stream_of_topic(
        &self,
        device: &str,
        topic: &str,
    ) -> Result<Option<HistoryStream>, HistoryError> {
        let name = parse_device(device)?;
        let input = self.ingest()?.devices.input(&name);
        let (mut policy, measurement) = split_policy(topic);
        // The live points of this policy, and their erasures, are in the streams of the default.
        if self.queue.current.store()?.earlier_policy(&name)?.as_deref() == Some(policy) {
            policy = "";
        }
        let topic = mapped_topic(input.as_deref(), policy, measurement);
        topic.map(|topic| self.stream(device, &topic)).transpose()
    }

    /// The stream `DEVICE/REST`, or its short form.
    pub fn stream(&self, device: &str, rest: &str) -> Result<HistoryStream, HistoryError> {
        let ingest = self.ingest()?;
        let device = parse_device(device)?;
        let account = private_account(&ingest, &device)?;
        let input = ingest.devices.input(&device);
        let name = ingest.stream_name(&device, rest, input.as_deref());
        if EventStream::parse(&name).is_some() {
            return Err(HistoryError::Events(name));
        }
        let name = StreamName::parse(&name).expect("the name has the form of a stream");
        Ok(HistoryStream { device, account, name, input })
    }

    /// The time before which the retention of the device deletes readings.
    pub fn kept_since(&self, stream: &HistoryStream, now: Time) -> Time {
        let keep = self.queue.chunks.rules.retention_of(stream.account);
        keep.map_or(Time::ZERO, |keep| {
            Time::from_millis(now.as_millis().saturating_sub(keep.as_millis()))
        })
    }

    /// Begins to write. Returns once the private store has each earlier reading and erasure, also
    /// those of an interrupted import.
    pub async fn writer(&self) -> Result<HistoryWriter, HistoryError> {
        self.queue.chunks.apply_rules().await.map_err(HistoryError::Queue)?;
        self.queue.flush().await.map_err(HistoryError::Queue)?;
        Ok(HistoryWriter {
            handle: self.clone(),
            gathered: Vec::new(),
            gathered_bytes: 0,
            queued: VecDeque::new(),
        })
    }

    fn ingest(&self) -> Result<Arc<Ingest>, HistoryError> {
        self.ingest.upgrade().ok_or_else(|| StoreError::Stopped.into())
    }
}

impl HistoryStream {
    /// The name of the stream.
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// Masks the values that are named like a PIN or a password. Returns whether it found one.
    pub fn mask_secrets(&self, content_type: ContentType, bytes: &mut Vec<u8>) -> bool {
        secrets::remove(self.name(), content_type, bytes, &[])
    }

    /// Adds the tags and record names that the device declares.
    pub fn declare(&self, content_type: ContentType, bytes: &mut Vec<u8>) {
        if let Some(input) = &self.input {
            // As for live readings, a declaration that does not fit has no effect.
            let _ =
                input.declaration().mark(self.name(), content_type, bytes, HISTORY_READING_BYTES);
        }
    }
}

impl HistoryWriter {
    /// Adds the readings of one chunk.
    ///
    /// # Panics
    /// If there are none, or more than the limits of an imported chunk allow.
    pub async fn add(
        &mut self,
        stream: &HistoryStream,
        readings: Vec<Reading>,
    ) -> Result<(), HistoryError> {
        let bytes: usize = readings.iter().map(|reading| reading.bytes.len()).sum();
        // Such a record could never be sealed, and would block its stream.
        assert!((1..=HISTORY_CHUNK_READINGS).contains(&readings.len()));
        assert!(bytes <= HISTORY_CHUNK_BYTES);
        self.gathered_bytes += bytes as u64;
        self.gathered.push((stream.clone(), readings));
        if self.gathered.len() >= GROUP_CHUNKS || self.gathered_bytes >= GROUP_BYTES {
            self.await_groups(GROUPS_MAX - 1).await?;
            self.queue_gathered().await?;
        }
        Ok(())
    }

    /// Returns once all added readings are proved and can be read.
    pub async fn finish(mut self) -> Result<(), HistoryError> {
        self.queue_gathered().await?;
        self.await_groups(0).await
    }

    async fn queue_gathered(&mut self) -> Result<(), HistoryError> {
        if let Some(problem) = self.handle.queue.problem() {
            return Err(HistoryError::Queue(problem));
        }
        let ingest = self.handle.ingest()?;
        self.drop_erased().await?;
        let mut devices = BTreeMap::<_, Vec<_>>::new();
        for (HistoryStream { device, account, name, .. }, readings) in self.gathered.drain(..) {
            if private_account(&ingest, &device)? != account {
                return Err(HistoryError::Replaced(device));
            }
            let times = readings.iter().map(|reading| reading.time.as_millis());
            if let Some((first, last)) = times.clone().min().zip(times.max()) {
                let key = StreamKey::new(name.as_str(), Some(account));
                ingest.known_times.lock().add_imported(&key, first..last.saturating_add(1));
            }
            let content = Content::History { device: account, stream: name, readings };
            devices.entry(device).or_default().push(content);
        }
        self.gathered_bytes = 0;
        let mut group = Vec::new();
        for (device, contents) in devices {
            let stored = ingest.store_all(&device, contents).await;
            let messages = stored.map_err(|refusal| HistoryError::Queue(refusal.to_string()))?;
            group.extend(messages.into_iter().map(|id| (device.clone(), id)));
        }
        self.queued.push_back(group);
        Ok(())
    }

    /// Applies the erasures from after the start of the import, so that no backup has their span.
    async fn drop_erased(&mut self) -> Result<(), HistoryError> {
        let failed = |error: &dyn Display| HistoryError::Queue(error.to_string());
        let store = self.handle.queue.chunks.open().await.map_err(|error| failed(&error))?;
        let streams = self
            .gathered
            .iter()
            .map(|(stream, _)| PrivateStream { device: stream.account, name: stream.name.clone() });
        let filters = store.erasure_filters(streams.collect()).await;
        let filters = filters.map_err(|error| failed(&error))?;
        for ((_, readings), filter) in self.gathered.iter_mut().zip(filters) {
            readings.retain(|reading| filter.allows(reading));
        }
        self.gathered.retain(|(_, readings)| !readings.is_empty());
        Ok(())
    }

    /// Waits until at most `count` groups have a message in the queue.
    async fn await_groups(&mut self, count: usize) -> Result<(), HistoryError> {
        while self.queued.len() > count
            && let Some(mut group) = self.queued.pop_front()
        {
            let current = self.handle.queue.current.clone();
            let look = move || {
                let store = current.store()?;
                // The newest message leaves last, so most looks read one record.
                while let Some((device, id)) = group.last()
                    && store.entries(device, &[*id])?.is_empty()
                {
                    group.pop();
                }
                Ok(group)
            };
            let rest = spawn_blocking(look).await.unwrap_or(Err(StoreError::Stopped))?;
            if !rest.is_empty() {
                self.queued.push_front(rest);
                self.handle.ingest()?;
                sleep(POLL).await;
            }
        }
        Ok(())
    }
}

impl From<StoreError> for HistoryError {
    fn from(error: StoreError) -> Self {
        Self::Queue(error.to_string())
    }
}

fn parse_device(name: &str) -> Result<DeviceName, HistoryError> {
    name.parse().map_err(|_| HistoryError::UnknownDevice(name.to_owned()))
}

fn private_account(ingest: &Ingest, name: &DeviceName) -> Result<AccountRef, HistoryError> {
    let devices = &ingest.devices;
    let device =
        devices.device(name).ok_or_else(|| HistoryError::UnknownDevice(name.to_string()))?;
    if !device.enabled {
        return Err(HistoryError::Disabled(name.clone()));
    }
    match devices.claim(name) {
        Some(account) if devices.is_private(name.as_str()) => Ok(account),
        _ => Err(HistoryError::NotPrivate(name.clone())),
    }
}
