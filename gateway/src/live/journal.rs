//! Journal streams: the private streams that a site writes itself, below `$journal/`.
//!
//! Invariant: their chunks belong to an address that no key has, and their names to no device. So
//! no Grant, token or follower finds them, and [`JournalHandle`] is the only way in and out.

use std::{
    collections::BTreeSet,
    sync::{Arc, LazyLock, Weak},
};

use weft_core::{
    address::Address,
    device::AccountRef,
    digest::KeyId,
    market::batch::{Chunk, Reading},
    tx::StreamName,
};
use weft_registry::DeviceName;
use weft_sealed::access::{PrivateStore, PrivateStream};

use super::{LiveError, LiveQuery, LiveReadings, LiveRow, reader::LiveReader, selection};
use crate::{
    ingest::Ingest,
    private::{QueryError, chunk_stream},
    queue::{Content, Incoming},
    upload::{Delivery, delivery_key},
};

const PREFIX: &str = "$journal/";

/// The owner of the chunks, in place of a device.
pub(crate) const JOURNAL_DEVICE: AccountRef =
    AccountRef { address: Address::of(KeyId([0xff; 32])), generation: 0 };

/// The name under which the queue schedules the entries. A device with this name would share only
/// their place in the schedule, and their count for its quota.
pub(super) static JOURNAL_SENDER: LazyLock<DeviceName> =
    LazyLock::new(|| "@journal@".parse().expect("the name is valid"));

/// The access of a site to its journal. Does not keep the gateway running.
#[derive(Clone)]
pub struct JournalHandle {
    ingest: Weak<Ingest>,
    live: LiveReadings,
}

/// An entry on its way into the queue.
pub struct JournalRecord {
    /// A name that begins with `$journal/`.
    pub stream: String,
    /// Of the records with one id and time, the queue stores the first.
    pub id: String,
    /// Time and content.
    pub reading: Reading,
}

impl JournalHandle {
    pub(crate) fn new(ingest: &Arc<Ingest>, live: &LiveReadings) -> Self {
        Self { ingest: Arc::downgrade(ingest), live: live.clone() }
    }

    /// Stores `records` durably and in their order, also in a full queue. They leave with the
    /// readings of the present proof interval, and so cost no transaction of their own.
    pub async fn append(&self, records: Vec<JournalRecord>) -> Result<(), LiveError> {
        // Reads skip the queue of a gateway that has no private store.
        let chunks = self.live.0.context.chunks.upgrade().ok_or(LiveError::Stopped)?;
        chunks.open().await.map_err(unavailable)?;
        let ingest = self.ingest.upgrade().ok_or(LiveError::Stopped)?;
        let mut answers = Vec::new();
        for JournalRecord { stream, id, reading } in records {
            let PrivateStream { device, name } = require_stream(&stream)?;
            let time = reading.time.as_millis().to_le_bytes();
            let key = delivery_key(&[PREFIX.as_bytes(), id.as_bytes(), &time]);
            let content = Content::Private { device, stream: name, reading };
            let (incoming, answer) =
                Incoming::unmetered(JOURNAL_SENDER.clone(), content, Delivery::Once(key));
            let incoming = Incoming { is_admitted: true, ..incoming };
            ingest.queue.send(incoming).await.map_err(|_| LiveError::Stopped)?;
            answers.push(answer);
        }
        ingest.pacer.hurry();
        for answer in answers {
            answer.await.map_err(|_| LiveError::Stopped)?.map_err(unavailable)?;
        }
        Ok(())
    }

    /// Returns the sorted names of the streams that have an entry.
    pub async fn streams(&self) -> Result<Vec<String>, LiveError> {
        let names = self.live.with_reader(|reader| Ok(list(reader)?)).await?;
        Ok(names.unwrap_or_default())
    }

    /// Returns the selected entries of a stream, the oldest first.
    pub async fn read(&self, stream: &str, query: LiveQuery) -> Result<Vec<LiveRow>, LiveError> {
        let stream = require_stream(stream)?;
        let read = self.live.with_reader(move |reader| selection::read(reader, stream, &query));
        Ok(read.await?.unwrap_or_default().rows)
    }

    /// Returns the plaintext of all chunks of a stream, which opens their batches in a proof.
    pub async fn chunks(&self, stream: &str) -> Result<Vec<Chunk>, LiveError> {
        let stream = require_stream(stream)?;
        let Some(store) = self.live.store().await? else { return Ok(Vec::new()) };
        let mut chunks = Vec::new();
        for sequence in 0..store.length(&stream).await.map_err(unavailable)? {
            chunks.extend(open_chunk(&store, &stream, sequence).await?);
        }
        Ok(chunks)
    }
}

/// The private stream with this name, if the name is one of the journal.
pub(crate) fn journal_stream(name: &str) -> Option<PrivateStream> {
    if !name.starts_with(PREFIX) {
        return None;
    }
    Some(PrivateStream { device: JOURNAL_DEVICE, name: StreamName::parse(name).ok()? })
}

fn require_stream(name: &str) -> Result<PrivateStream, LiveError> {
    journal_stream(name).ok_or_else(|| unavailable(format!("{name} is no stream of the journal")))
}

fn list(reader: &LiveReader) -> Result<Vec<String>, QueryError> {
    let mut streams = Vec::new();
    for entry in reader.entries(&JOURNAL_SENDER, 0..u64::MAX)? {
        streams.extend(chunk_stream(&entry?).filter(|it| it.device == JOURNAL_DEVICE));
    }
    let scanner = &reader.scanner;
    let mut page = scanner.wait(scanner.store.streams_of(JOURNAL_DEVICE, None))?;
    while !page.is_empty() {
        let next = scanner.wait(scanner.store.streams_of(JOURNAL_DEVICE, page.last()))?;
        streams.extend(std::mem::replace(&mut page, next));
    }
    let names = BTreeSet::from_iter(streams.iter().map(|stream| stream.name.to_string()));
    Ok(names.into_iter().collect())
}

/// `None` for a chunk that a restore has lost.
async fn open_chunk(
    store: &PrivateStore,
    stream: &PrivateStream,
    sequence: u64,
) -> Result<Option<Chunk>, LiveError> {
    let found = store.read_local(stream, sequence).await.map_err(unavailable)?;
    found.map(|local| Chunk::new(local.readings).map_err(unavailable)).transpose()
}

fn unavailable(error: impl ToString) -> LiveError {
    LiveError::Unavailable(error.to_string())
}
