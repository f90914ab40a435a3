//! Chunk store: turns queued private and fleet readings into stored chunks and sealed batches.
//!
//! Invariant: a chunk is on disk before its batch is signed, and is readable before its messages
//! leave the queue. Both steps are idempotent, so a crash between the two stores loses no reading
//! and repeats none.

use std::{
    collections::BTreeSet,
    ops::Range,
    path::PathBuf,
    sync::{Arc, OnceLock, Weak},
};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Mutex as AsyncMutex, Notify, OnceCell, oneshot, watch},
    task::spawn_blocking,
};
use weft_core::{
    codec::Encode as _,
    device::AccountRef,
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_registry::DeviceName;
use weft_sealed::{
    access::{
        AccessService, FLEET_BYTES_MAX, PendingChunk, PrivateStore, PrivateStream, RescuedChunk,
    },
    store::StoreError as ChunkError,
};
use weft_tls::wait_until_set;

use super::{DeletionRules, files::StoreFiles, signatures::ChunkContent};
use crate::{
    Config,
    metrics::Metrics,
    queue::{BodyContent, Content, Entry, NextBody, Store, StoreError, next_body},
    upload::MessageId,
};

/// Chunks of a bundle that are written at the same time. They share a sync.
const WRITES_MAX: usize = 32;

/// The batch of a stored chunk, with its messages.
type SealedChunk = (BodyContent, Vec<Entry>);

/// A chunk whose batch is in a signed body.
pub(crate) struct PostedChunk {
    pub(crate) stream: PrivateStream,
    pub(crate) sequence: u64,
    /// The place of the batch, if the body is a bundle.
    pub(crate) member: Option<u16>,
    /// The device of the first message.
    pub(crate) device: DeviceName,
    pub(crate) messages: Vec<MessageId>,
}

/// The private store in the folder `private` of the queue. Created at its first use.
pub(crate) struct ChunkStore {
    dir: PathBuf,
    files: Arc<StoreFiles>,
    store: OnceCell<PrivateStore>,
    /// Set to the cause when the gateway must stop.
    stuck: watch::Sender<Option<String>>,
    /// Set once the store continues above the ledger.
    is_checked: watch::Sender<bool>,
    metrics: Arc<Metrics>,
    pub(crate) rules: DeletionRules,
    /// Held during each deletion and purge, so that a purge covers each deletion that marked it.
    pub(crate) deleting: AsyncMutex<()>,
    /// Each caller of [`Self::delete_due`] waits for the end of a run that begins after its call.
    pub(super) due_callers: Mutex<Vec<oneshot::Sender<Result<(), String>>>>,
    pub(super) due_wanted: Notify,
    /// The streams that the seller of a site follows while it has no buyer.
    pub(crate) unbought: Mutex<BTreeSet<StreamName>>,
    /// Set once the gateway serves readers. Weak, because the service owns this store.
    pub(super) service: OnceLock<Weak<AccessService>>,
    /// Set while the port for readers cannot be opened.
    pub(crate) readers_problem: Mutex<Option<String>>,
}

impl ChunkStore {
    pub(crate) fn new(
        config: &Config,
        rules: DeletionRules,
        metrics: &Arc<Metrics>,
        stuck: &watch::Sender<Option<String>>,
    ) -> Self {
        Self {
            dir: config.gateway.data_dir.join("private"),
            files: Arc::default(),
            store: OnceCell::new(),
            stuck: stuck.clone(),
            is_checked: watch::Sender::default(),
            metrics: metrics.clone(),
            rules,
            deleting: AsyncMutex::default(),
            due_callers: Mutex::default(),
            due_wanted: Notify::new(),
            unbought: Mutex::default(),
            service: OnceLock::new(),
            readers_problem: Mutex::default(),
        }
    }

    pub(crate) fn mark_checked(&self) {
        self.is_checked.send_replace(true);
    }

    pub(crate) fn is_checked(&self) -> bool {
        *self.is_checked.borrow()
    }

    /// Waits for the restore check. Before it, a receipt could get the number of a lost one.
    pub(crate) async fn wait_until_checked(&self) {
        wait_until_set(&mut self.is_checked.subscribe()).await;
    }

    /// Continues `stream` at the chunk `next` or later, and reports a gap.
    pub(crate) async fn skip_to(
        &self,
        stream: &PrivateStream,
        next: u64,
    ) -> Result<(), ChunkError> {
        let gap = self.open().await?.skip_to(stream, next).await?;
        self.report_gap(stream, gap);
        Ok(())
    }

    /// Keeps the dated `entries`, which a lost run has sealed in `batch`, without their proof.
    /// Returns the messages that have a place in the store now. Blocks.
    pub(crate) fn rescue(
        &self,
        queue: &Store,
        mut entries: Vec<Entry>,
        body: BodyId,
        batch: SealedBatch,
        now: Time,
    ) -> Result<Vec<Entry>, StoreError> {
        let Some(first) = entries.first() else { return Ok(entries) };
        let Some(stream) = chunk_stream(first) else { return Ok(Vec::new()) };
        let ChunkContent { mut readings, signatures } =
            ChunkContent::select(queue, &stream, &entries)?;
        match &first.content {
            Content::History { readings: imported, .. } => {
                readings = imported.iter().map(|reading| (first.id.0, reading.clone())).collect();
            }
            Content::Fleet(_) => readings = fleet_readings(&entries),
            _ => {}
        }
        let is_imported = first.content.is_history();
        let last = readings.last().map(|(message, _)| *message);
        entries.retain(|entry| Some(entry.id.0) <= last);
        let chunk = RescuedChunk { body, batch, readings, signatures, is_imported };
        let rescue = async { self.open().await?.rescue(&stream, chunk, now).await };
        let gap = Handle::current().block_on(rescue);
        self.report_gap(&stream, gap.map_err(|error| StoreError::Disk(self.report(&error)))?);
        Ok(entries)
    }

    fn report_gap(&self, stream: &PrivateStream, gap: Range<u64>) {
        if !gap.is_empty() {
            self.metrics.lost_chunks(gap.end - gap.start);
            let stream = stream.name.as_str();
            let first = gap.start;
            let last = gap.end - 1;
            tracing::warn!(stream, first, last, "gap: a restore has lost chunks; readers are told");
        }
    }

    /// Returns the next body of a device, as [`next_body`] does for public readings. Blocks.
    ///
    /// `None` also if the first message is in the chunk of an earlier message of the same batch.
    pub(crate) fn next_body(
        &self,
        queue: &Store,
        entries: Vec<Entry>,
        now: Time,
    ) -> Result<Option<NextBody>, String> {
        if entries.first().and_then(chunk_stream).is_none() {
            return Ok(next_body(entries));
        }
        let chunk = Handle::current().block_on(self.next_chunk(queue, entries, now))?;
        Ok(chunk.map(|(content, entries)| NextBody::Reading(content, entries)))
    }

    /// As [`Self::next_body`], for the private messages of several streams. Blocks.
    pub(crate) fn next_chunks(
        &self,
        queue: &Store,
        streams: Vec<Vec<Entry>>,
        now: Time,
    ) -> Result<Vec<Option<SealedChunk>>, String> {
        let chunks = stream::iter(streams).map(|entries| self.next_chunk(queue, entries, now));
        // No early return: a write that was dropped could land after the next attempt has begun.
        let chunks = Handle::current().block_on(chunks.buffered(WRITES_MAX).collect::<Vec<_>>());
        chunks.into_iter().collect()
    }

    async fn next_chunk(
        &self,
        queue: &Store,
        entries: Vec<Entry>,
        now: Time,
    ) -> Result<Option<SealedChunk>, String> {
        let Some(first) = entries.first() else { return Ok(None) };
        let Some(stream) = chunk_stream(first) else { return Ok(None) };
        let next = queue.next_chunk(&stream).map_err(|error| error.to_string())?;
        let content = ChunkContent::select(queue, &stream, &entries);
        let content = content.map_err(|error| error.to_string())?;
        let chunk = async {
            self.skip_to(&stream, next).await?;
            self.chunk_of(&stream, first.id, &entries, content, now).await
        };
        let PendingChunk { batch, messages } = chunk.await.map_err(|error| self.report(&error))?;
        let messages = Vec::from_iter(messages.into_iter().map(MessageId));
        if messages.first() != Some(&first.id) {
            return Ok(None);
        }
        // A chunk of an earlier attempt can have other messages than this batch.
        let entries = queue.members(messages.iter().map(|id| (first.flow(), *id)));
        let entries = entries.map_err(|error| error.to_string())?;
        let stream = stream.name.to_string();
        let content_type = ContentType::SEALED_BATCH;
        let content =
            BodyContent { stream, content_type, time: batch.last, bytes: batch.to_bytes() };
        Ok(Some((content, entries)))
    }

    /// Makes `chunks` readable, because `body` took effect. Blocks.
    pub(crate) fn finish(&self, body: BodyId, chunks: &[PostedChunk]) -> Result<(), StoreError> {
        if chunks.is_empty() {
            return Ok(());
        }
        let finish = async |chunk: &PostedChunk| {
            let first = chunk.messages.first().map_or(0, |id| id.0);
            self.open().await?.finish(&chunk.stream, first, body.member(chunk.member)).await
        };
        let finished = stream::iter(chunks).map(finish).buffered(WRITES_MAX).try_collect();
        Handle::current().block_on(finished).map_err(|error| StoreError::Disk(self.report(&error)))
    }

    /// Whether a reader, such as a seller, waits for the next chunk of `stream`.
    pub(crate) fn is_followed(&self, device: AccountRef, name: &StreamName) -> bool {
        let stream = || PrivateStream { device, name: name.clone() };
        let idle = usize::from(self.unbought.lock().contains(name));
        self.store.get().is_some_and(|store| store.follower_count(&stream()) > idle)
    }

    /// Whether this run or an earlier one has created the store.
    pub(crate) fn exists(&self) -> bool {
        self.dir.exists()
    }

    pub(crate) async fn open(&self) -> Result<&PrivateStore, ChunkError> {
        let open = async || {
            let dir = self.dir.clone();
            let files = self.files.clone();
            let opened = spawn_blocking(move || files.open(&dir)).await;
            opened.map_err(|error| ChunkError::Stopped { cause: error.to_string() })??;
            let store = PrivateStore::open(self.files.clone());
            // Before the first read, because a restored store lacks the later erasures.
            self.rules.apply(&store).await.map(|()| store)
        };
        self.store.get_or_try_init(open).await
    }

    /// Unlocks the directory. Each later use of the store fails. Blocks.
    pub(crate) fn close(&self) {
        self.files.close();
    }

    /// Reads the deletion rules. After the return, no read begins that has an erased reading.
    pub(crate) async fn apply_rules(&self) -> Result<(), String> {
        let applied = async { self.rules.apply(self.open().await?).await };
        applied.await.map_err(|error| self.report(&error))
    }

    /// Deletes the readings of retired devices and beyond a retention now. Does nothing before the
    /// first contact with the node, which knows the devices and the time.
    pub(crate) async fn delete_due(&self) -> Result<(), String> {
        let is_served = self.service.get().is_some_and(|it| it.strong_count() > 0);
        if !self.is_checked() || !is_served {
            return Ok(());
        }
        let (done, waiting) = oneshot::channel();
        self.due_callers.lock().push(done);
        self.due_wanted.notify_one();
        waiting.await.map_err(|_| "the gateway has stopped".to_owned())?
    }

    /// Returns the text of an error. Stops the gateway if the store has stopped, because only a
    /// restart opens the store again.
    pub(crate) fn report(&self, error: &ChunkError) -> String {
        if self.store.initialized() && matches!(error, ChunkError::Stopped { .. }) {
            self.stuck.send_replace(Some(error.to_string()));
        }
        error.to_string()
    }

    /// Returns the chunk that has the message `first`, or seals one from the `entries` of `stream`.
    async fn chunk_of(
        &self,
        stream: &PrivateStream,
        first: MessageId,
        entries: &[Entry],
        content: ChunkContent,
        now: Time,
    ) -> Result<PendingChunk, ChunkError> {
        let store = self.open().await?;
        // Its batch can be on the ledger already, and a second chunk would repeat the readings.
        if let Some(chunk) = store.pending(stream, first.0).await? {
            return Ok(chunk);
        }
        if *stream == PrivateStream::fleet() {
            return store.seal_fleet(fleet_readings(entries), now).await;
        }
        if let Some(Entry { content: Content::History { readings, .. }, .. }) = entries.first() {
            return store.seal_history(stream, first.0, readings.clone()).await;
        }
        store.seal_signed(stream, content.readings, &content.signatures).await
    }
}

/// Returns the stream of the chunk that a message belongs into; `None` for a public message.
pub(crate) fn chunk_stream(entry: &Entry) -> Option<PrivateStream> {
    match &entry.content {
        Content::Private { device, stream, .. } | Content::History { device, stream, .. } => {
            Some(PrivateStream { device: *device, name: stream.clone() })
        }
        Content::Fleet(_) => Some(PrivateStream::fleet()),
        Content::Reading { .. } | Content::Sealed(_) => None,
    }
}

/// Returns the first fleet readings that fit into a chunk, with the numbers of their messages.
fn fleet_readings(entries: &[Entry]) -> Vec<(u64, Reading)> {
    let salted = entries.iter().filter_map(|entry| match &entry.content {
        Content::Fleet(fleet) => Some((entry.id.0, fleet.salted())),
        _ => None,
    });
    let mut bytes = 0;
    let fitting = salted.take_while(|(_, reading)| {
        // A rescued chunk leaves in one frame, which also has the index of each reading.
        bytes += reading.to_bytes().len() + size_of::<u16>();
        bytes <= FLEET_BYTES_MAX
    });
    fitting.collect()
}
