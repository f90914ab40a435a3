//! Live readings: the private readings of a gateway for their owner, from the acknowledgement on.
//!
//! ```text
//! reader     joins the queue with the final chunks, for one operation
//! selection  the rows of a query by time, in memory
//! parts      the rows of a range of any size, piece by piece
//! source     the series, for the node of a site
//! stored     the earlier readings, with which an import compares its own
//! follower   the readings in the order of their arrival
//! catch_up   the readings that a follower has missed
//! chunks     the final chunks, for history tables and connectors
//! erasure    the readings that an erasure would leave without a proof
//! journal    the streams that the site writes itself
//! repeats    the readings that the write API compares with new points
//! ```
//!
//! Invariants: each reading appears once, whichever store has it. No read needs the node. Only the
//! streams of the present claim of a name appear. [`crate::local`] checks the rights of a reader,
//! and no access receipt is written.

mod catch_up;
mod chunks;
mod erasure;
mod follower;
mod journal;
mod parts;
mod reader;
mod repeats;
mod selection;
mod source;
mod stored;

use std::{
    ops::Range,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task::spawn_blocking,
};
use weft_core::{
    address::Address, device::AccountRef, market::batch::Reading, time::Time, tx::StreamName,
};
use weft_formats::{Decoded, series::Selector};
use weft_registry::DeviceName;
use weft_sealed::access::{PrivateStore, PrivateStream};
use weft_series::{FurtherSeries, KeptSequences};

use self::reader::LiveReader;
pub use self::{
    erasure::LostProof,
    follower::LiveFollower,
    journal::{JournalHandle, JournalRecord},
    parts::{LiveOutline, LivePart, LoadedPart},
    stored::StoredReadings,
};
pub(crate) use self::{
    journal::{JOURNAL_DEVICE, journal_stream},
    parts::{load_part, outline_final},
    selection::read_final,
    source::failure as series_failure,
};
pub use crate::private::series::FinalBatch;
use crate::{
    clock::{Arrival, Clock},
    decode::replace_wrong_times,
    device::DeviceDirectory,
    private::{
        ChunkStore, QueryError,
        series::{Found, Outlines},
    },
    queue::{Backlog, Content, CurrentStore, Entry, Signer, StoreError},
};

/// Number of reads of the stores that run at the same time. Further ones wait.
const READS_MAX: usize = 2;

/// Selects streams by their names.
type StreamFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// One private message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveReading {
    /// The stream.
    pub stream: StreamName,
    /// Position in the order of arrival: the number of the message plus 1, so 0 precedes all.
    pub message: u64,
    /// Whether the batch of the reading is final, and no restore has lost its chunk.
    pub is_proved: bool,
    /// The content, with the time that its chunk has or will have.
    pub reading: Reading,
}

/// One decoded reading.
#[derive(Clone, Debug)]
pub struct LiveRow {
    /// Time and values.
    pub decoded: Decoded,
    /// Whether the batch of the reading is final, and no restore has lost its chunk.
    pub is_proved: bool,
    /// Place in the order of arrival within the stream. The rows of one chunk share it.
    pub position: u64,
    /// The batch, once that is final.
    pub batch: Option<FinalBatch>,
}

/// Selection of the readings of one stream. Times are in ms.
#[derive(Clone, Debug, Default)]
pub struct LiveQuery {
    /// Earliest time.
    pub since: Option<u64>,
    /// End of the times, exclusive.
    pub until: Option<u64>,
    /// Selects only this number of the newest readings.
    pub last: Option<u32>,
    /// Whether `last` counts for each set of tags.
    pub per_series: bool,
    /// Tags and fields.
    pub selector: Selector,
    /// Whether the readings that still wait for their proof are left out.
    pub proved_only: bool,
    /// More rows are an error. With 0, only the limit of memory applies.
    pub rows_max: usize,
}

/// Result of a [`LiveQuery`].
#[derive(Clone, Debug, Default)]
pub struct LivePage {
    /// The readings, the oldest first.
    pub rows: Vec<LiveRow>,
    /// Spans of the range whose readings an erasure or a retention has deleted.
    pub erased: Vec<Range<u64>>,
}

/// Failure of a live read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LiveError {
    /// The gateway has stopped.
    #[error("the gateway has stopped; retry after its start")]
    Stopped,
    /// A store cannot be read.
    #[error("cannot read private readings: {0}")]
    Unavailable(String),
    /// The query exceeds a limit of time or memory.
    #[error("{0}")]
    Limit(String),
    /// The result exceeds [`LiveQuery::rows_max`].
    #[error("more than {0} readings match; select a shorter range, or only the last readings")]
    TooManyRows(usize),
}

/// Access to the private readings of a gateway. Cheap to clone, and keeps no store open.
#[derive(Clone)]
pub struct LiveReadings(Arc<Inner>);

/// The parts of a gateway that live reads need.
pub(crate) struct LiveContext {
    pub(crate) account: Address,
    pub(crate) current: Weak<CurrentStore>,
    pub(crate) chunks: Weak<ChunkStore>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) devices: Arc<DeviceDirectory>,
    pub(crate) clock: Clock,
    pub(crate) stop: watch::Receiver<bool>,
}

struct Inner {
    context: LiveContext,
    outlines: Outlines,
    turns: Arc<Semaphore>,
}

impl LiveReading {
    /// Returns one result per time of a SenML pack, and per point of line protocol.
    pub fn decode(&self) -> Vec<Decoded> {
        let Reading { time, content_type, bytes } = &self.reading;
        weft_formats::decode(self.stream.as_str(), *content_type, bytes, time.as_millis())
    }
}

impl From<Found> for LiveRow {
    fn from(Found { position, decoded, batch, .. }: Found) -> Self {
        Self { decoded, is_proved: batch.is_some_and(|it| !it.is_rescued), position, batch }
    }
}

impl LiveQuery {
    /// The range of times.
    pub fn times(&self) -> Range<u64> {
        self.since.unwrap_or(0)..self.until.unwrap_or(u64::MAX)
    }

    fn selects(&self, row: &LiveRow) -> bool {
        self.times().contains(&row.decoded.time)
            && self.selector.matches(&row.decoded)
            && (row.batch.is_some() || !self.proved_only)
    }
}

impl LiveError {
    /// Whether the same call can succeed later.
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::Stopped | Self::Unavailable(_))
    }
}

impl LiveReadings {
    pub(crate) fn new(context: LiveContext) -> Self {
        let turns = Arc::new(Semaphore::new(READS_MAX));
        Self(Arc::new(Inner { context, outlines: Outlines::new(), turns }))
    }

    /// Returns the sorted names of the private streams that begin with `prefix`.
    pub async fn streams(&self, prefix: &str) -> Result<Vec<String>, LiveError> {
        let prefix = prefix.to_owned();
        let names = self.with_reader(move |reader| Ok(reader.streams(&prefix)?)).await?;
        Ok(names.unwrap_or_default())
    }

    /// Returns the selected readings of a stream; none for an unknown stream.
    pub async fn read(&self, stream: &str, query: LiveQuery) -> Result<LivePage, LiveError> {
        let Some(stream) = self.claimed(stream) else { return Ok(LivePage::default()) };
        let page = self.with_reader(move |reader| selection::read(reader, stream, &query)).await?;
        Ok(page.unwrap_or_default())
    }

    /// Follows the streams that `filter` selects, after a [position](LiveReading::message) or from
    /// now on.
    pub async fn follow(
        &self,
        after: Option<u64>,
        filter: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    ) -> Result<LiveFollower, LiveError> {
        LiveFollower::open(self.clone(), after, filter)
    }

    /// Returns the series of all private streams, for the node in this process.
    pub fn series(&self) -> Arc<dyn FurtherSeries> {
        Arc::new(self.clone())
    }

    /// Returns the message `number` of a stream, unless the message is erased or has expired.
    pub(crate) async fn message(
        &self,
        stream: &str,
        number: u64,
    ) -> Result<Option<LiveReading>, LiveError> {
        let Some(stream) = self.claimed(stream) else { return Ok(None) };
        Ok(self.with_reader(move |reader| Ok(reader.message(&stream, number)?)).await?.flatten())
    }

    /// Returns the private stream that `name` means under the present claim of its device.
    pub(crate) fn claimed(&self, name: &str) -> Option<PrivateStream> {
        let device = self.0.context.devices.claim(&device_name(name)?)?;
        Some(PrivateStream { device, name: StreamName::parse(name).ok()? })
    }

    /// The address of the sensor that has last signed private readings of the device `name`.
    pub async fn sensor(&self, name: &DeviceName) -> Result<Option<Address>, LiveError> {
        let Some(device) = self.0.context.devices.claim(name) else { return Ok(None) };
        let read = move |reader: &LiveReader| -> Result<_, QueryError> {
            Ok(reader.live.queue()?.store()?.sensor(device)?)
        };
        Ok(self.with_reader(move |reader| Ok(read(reader)?)).await?.flatten())
    }

    /// The messages that `issuer` has signed in private for the device of `stream`. The result can
    /// lack those below the sequence `first`.
    pub(crate) fn kept_sequences(
        &self,
        stream: &str,
        issuer: Address,
        first: u64,
    ) -> Result<KeptSequences, QueryError> {
        let LiveContext { account, devices, .. } = &self.0.context;
        let Some(name) = device_name(stream) else { return Ok(KeptSequences::default()) };
        if issuer == *account || !devices.has_private_readings(name.as_str()) {
            return Ok(KeptSequences::default());
        }
        let Some(device) = devices.claim(&name) else { return Ok(KeptSequences::default()) };
        let store = self.queue()?.store()?;
        let signer = Signer { issuer, device };
        // The streams of such a device have no public part.
        if devices.is_always_private(name.as_str()) && store.used_sequences(signer)?.is_some() {
            return Ok(KeptSequences::all());
        }
        Ok(store.kept_sequences(signer, first)?)
    }

    /// Whether new readings of the stream `name` are private.
    pub(crate) fn is_private(&self, name: &str) -> bool {
        name.split_once('/').is_some_and(|(device, _)| self.0.context.devices.is_private(device))
    }

    pub(crate) async fn take_turn(&self) -> Result<OwnedSemaphorePermit, LiveError> {
        self.0.turns.clone().acquire_owned().await.map_err(|_| LiveError::Stopped)
    }

    /// Runs `read` on a thread that may block; `None` if the gateway has no private store.
    async fn with_reader<T: Send + 'static>(
        &self,
        read: impl FnOnce(&LiveReader) -> Result<T, LiveError> + Send + 'static,
    ) -> Result<Option<T>, LiveError> {
        let turn = self.take_turn().await?;
        let Some(store) = self.store().await? else { return Ok(None) };
        let reader = LiveReader::new(self.clone(), store);
        let task = spawn_blocking(move || {
            let _turn = turn;
            read(&reader)
        });
        task.await.map_err(|_| LiveError::Stopped)?.map(Some)
    }

    /// Opens the private store, with the erasures. A gateway without private devices gets none.
    async fn store(&self) -> Result<Option<PrivateStore>, LiveError> {
        let LiveContext { chunks, devices, stop, .. } = &self.0.context;
        if *stop.borrow() {
            return Err(LiveError::Stopped);
        }
        let chunks = chunks.upgrade().ok_or(LiveError::Stopped)?;
        if !devices.has_private() && !chunks.exists() {
            return Ok(None);
        }
        let store = chunks.open().await;
        Ok(Some(store.map_err(|error| LiveError::Unavailable(error.to_string()))?.clone()))
    }

    fn queue(&self) -> Result<Arc<CurrentStore>, QueryError> {
        self.0.context.current.upgrade().ok_or(QueryError::NoService)
    }

    /// Converts a private message, and dates it as the sender will. Returns its device too.
    /// `first_new` is the first message since the queue was opened.
    fn unproved(&self, mut entry: Entry, first_new: u64) -> Option<(AccountRef, LiveReading)> {
        let LiveContext { backlog, clock, .. } = &self.0.context;
        let stamp = entry.received;
        let mut backlog = backlog.lock();
        backlog.follow_clock(clock);
        backlog.correct(&mut entry);
        let start = (entry.id.0 < first_new).then_some(backlog.start);
        let arrival = match backlog.corrections.time_of(entry.id, stamp) {
            Some(time) => Arrival::at(time),
            None => clock.arrival(stamp, entry.received, start),
        };
        drop(backlog);
        let Content::Private { device, stream, mut reading } = entry.content else { return None };
        replace_wrong_times(&mut reading, arrival.payload_latest);
        if reading.time == Time::ZERO || Clock::is_wrong(reading.time, arrival.latest) {
            reading.time = arrival.time;
        }
        Some((device, LiveReading { stream, message: entry.id.0 + 1, is_proved: false, reading }))
    }
}

/// The device whose name is the first level of `stream`.
fn device_name(stream: &str) -> Option<DeviceName> {
    stream.split_once('/')?.0.parse().ok()
}

impl From<QueryError> for LiveError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NoService => Self::Stopped,
            QueryError::Timeout | QueryError::TooLarge(_) | QueryError::Series(_) => {
                Self::Limit(error.to_string())
            }
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<StoreError> for QueryError {
    fn from(error: StoreError) -> Self {
        Self::Queue(error.to_string())
    }
}
