//! Chunk reader: receives the chunks of a private stream or a fleet from a gateway.
//!
//! Invariant: each chunk is returned once and in order, also across reconnections. A reader that
//! follows waits for a lost gateway, and for the lost node that proves its chunks.

use std::{iter, mem, ops::Range, sync::Arc, time::Duration};

use tokio::time::sleep;
use weft_api::{
    TimeQuery,
    content::{
        self, Decoded,
        signed::{self, Demand, Mark, MessageCopy, Signatures},
    },
};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::BodyId,
    keys::HostVerifier,
    market::batch::{Reading, SealedBatch},
    time::Time,
    tx::{ContentType, Data, StreamName},
};
use weft_sealed::{
    access::{
        AccessClient, AccessClientError, ChunkEvent, ChunkQuery, FleetReading, PrivateStream,
    },
    seal,
};
use weft_text::{Error, ErrorKind, Notes, format::time_span};

use super::gateway::{RemoteGateway, access_error};
use crate::signatures::refusal;

/// Pause before a new connection of a reader that follows.
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

/// The note for readings of a chunk that has lost others.
pub const CUT_NOTE: &str = "note: some readings are not proved: others in their batch are \
                            erased, lost in a restore, or earlier than the grant allows";

/// A session that reads chunks.
pub struct ChunkReader {
    /// [`Self::next`] leaves out the readings that fail this demand.
    pub selection: Option<Demand>,
    has_noted_selection: bool,
    gateway: Arc<RemoteGateway>,
    /// The device whose readings the session gets.
    pub device: Address,
    query: ChunkQuery,
    client: AccessClient,
    /// An event that has arrived, and is not handled yet.
    peeked: Option<ChunkEvent>,
    has_warned: bool,
    has_noted_cut: bool,
    /// The times that the user asks for. Only erased spans among them get a note.
    window: Range<Time>,
    /// The spans in which the owner has erased readings.
    erased: Vec<Range<Time>>,
    /// The chunk after the last gap; 0 without a gap.
    pub gap_end: u64,
    notes: Notes,
}

/// A step of a session.
pub enum ReaderEvent {
    /// A chunk with readings.
    Chunk(Box<PostedBatch>, Vec<OpenedReading>),
    /// All spans in which the owner has erased readings, after a change.
    Erased(Vec<Range<Time>>),
}

/// The batch of a chunk, as the gateway claims to have posted it.
#[derive(Clone)]
pub struct PostedBatch {
    /// The body that has the batch.
    pub body: BodyId,
    /// The public record of the chunk.
    pub batch: SealedBatch,
    /// The random last reading, which evidence needs; `None` for an excerpt or a cut chunk.
    pub blinding: Option<Reading>,
    /// Their indexes are places among the returned readings.
    pub signatures: Signatures,
    is_fleet: bool,
    /// Whether readings of the chunk are missing, so that nothing proves the others.
    pub is_cut: bool,
}

/// A reading of a chunk, as its device sent it.
pub struct OpenedReading {
    /// Index in the chunk.
    pub item: u16,
    /// In a fleet, the stream of the device that has sent the reading.
    pub stream: StreamName,
    /// Time and content.
    pub reading: Reading,
    /// Whether a sensor has signed the reading, and which one.
    pub mark: Mark,
    /// `None` without a signature.
    pub copy: Option<MessageCopy>,
}

impl OpenedReading {
    fn new(item: u16, reading: Reading, mark: Mark, stream: &StreamName) -> Self {
        match FleetReading::parse(&reading) {
            // A signature of the wrapped bytes says nothing about the stream inside of them.
            Some(FleetReading { stream, reading, .. }) => {
                Self { item, stream, reading, mark: Mark::Unsigned, copy: None }
            }
            None => Self { item, stream: stream.clone(), reading, mark, copy: None },
        }
    }

    /// The rows of the reading, each with its index in the chunk.
    pub fn decode(&self) -> Vec<Decoded> {
        let Reading { time, content_type, bytes } = &self.reading;
        let mut rows =
            content::decode(self.stream.as_str(), *content_type, bytes, time.as_millis());
        rows.iter_mut().for_each(|row| row.item = self.item);
        rows
    }
}

impl ChunkReader {
    /// Opens a session for the chunks of `device` that `query` selects.
    pub async fn open(
        gateway: Arc<RemoteGateway>,
        device: Address,
        query: ChunkQuery,
        notes: Notes,
    ) -> Result<Self, AccessClientError> {
        let client = gateway.read(device, &query).await?;
        Ok(Self {
            gateway,
            device,
            query,
            client,
            peeked: None,
            has_warned: false,
            has_noted_cut: false,
            window: Time::ZERO..Time::from_millis(u64::MAX),
            erased: Vec::new(),
            gap_end: 0,
            selection: None,
            has_noted_selection: false,
            notes,
        })
    }

    /// Limits the notes of erased spans to the range of `query`.
    pub fn set_window(&mut self, query: &TimeQuery) {
        let end = query.until.or(query.at).unwrap_or(self.window.end);
        self.window = query.since.unwrap_or_default()..end;
    }

    /// The account that posts the batches.
    pub const fn issuer(&self) -> Address {
        self.client.gateway()
    }

    /// The next chunk with readings; `None` after the stored chunks, unless the query follows.
    pub async fn next(&mut self) -> Result<Option<(PostedBatch, Vec<OpenedReading>)>, Error> {
        self.next_before(u64::MAX).await
    }

    /// As [`Self::next`], and `None` once the session has passed all chunks below `end`.
    pub async fn next_before(
        &mut self,
        end: u64,
    ) -> Result<Option<(PostedBatch, Vec<OpenedReading>)>, Error> {
        while let Some(event) = self.next_event(end).await? {
            if let ReaderEvent::Chunk(posted, mut readings) = event {
                self.select(&mut readings);
                return Ok(Some((*posted, readings)));
            }
        }
        Ok(None)
    }

    fn select(&mut self, readings: &mut Vec<OpenedReading>) {
        let Some(demand) = self.selection else { return };
        let count = readings.len();
        readings.retain(|opened| demand.check(opened.mark).is_ok());
        if readings.len() < count && !mem::replace(&mut self.has_noted_selection, true) {
            self.notes.note(&format!(
                "note: readings of {} are left out, because they lack the signature with which \
                 your site has accepted the share",
                self.query.stream
            ));
        }
    }

    /// The erased spans, which a gateway states first. Only for a new session.
    pub async fn erased_at_start(&mut self) -> Result<Vec<Range<Time>>, Error> {
        match self.client.next_event().await.map_err(access_error)? {
            ChunkEvent::Erased(spans) => self.note_erased(spans),
            other => self.peeked = Some(other),
        }
        Ok(self.erased.clone())
    }

    /// As [`Self::next_before`], and also returns each change of the erased spans.
    pub async fn next_event(&mut self, end: u64) -> Result<Option<ReaderEvent>, Error> {
        let mut readings = Vec::new();
        let mut is_cut = false;
        let mut marks = Vec::new();
        let mut signatures = Signatures::default();
        while self.query.next < end {
            let event = match self.peeked.take() {
                Some(event) => Ok(event),
                None => self.client.next_event().await,
            };
            let (body, batch, blinding) = match event {
                Ok(ChunkEvent::Chunk(chunk, all)) => {
                    let whole = seal::open(&chunk.batch, &chunk.key, &chunk.ciphertext).ok();
                    let blinding = whole.and_then(|all| all.into_readings().pop());
                    let stream = self.query.stream.as_str();
                    marks = signed::check(stream, &all, blinding.as_ref(), &HostVerifier)
                        .map_err(|fault| refusal(stream, fault))?;
                    signatures = blinding.as_ref().map(Signatures::of).unwrap_or_default();
                    readings = (0..).zip(all).collect();
                    (chunk.body, chunk.batch, blinding)
                }
                Ok(ChunkEvent::Excerpt(excerpt)) => {
                    readings
                        .extend(excerpt.readings.into_iter().map(|one| (one.item, one.reading)));
                    if !excerpt.is_last {
                        continue;
                    }
                    (excerpt.body, excerpt.batch, None)
                }
                Ok(ChunkEvent::Pruned(first)) => {
                    self.note_gap(first);
                    self.query.next = first;
                    self.gap_end = first;
                    continue;
                }
                Ok(ChunkEvent::Cut(chunk)) => {
                    let stream = self.query.stream.as_str();
                    marks = chunk.marks(stream, &HostVerifier).map_err(|it| refusal(stream, it))?;
                    signatures = chunk.signatures;
                    is_cut = !chunk.readings.is_empty();
                    readings = chunk.readings;
                    self.gap_end = chunk.batch.chunk + 1;
                    (chunk.body, chunk.batch, None)
                }
                Ok(ChunkEvent::Skipped(next)) => {
                    self.query.next = next;
                    self.gap_end = next;
                    continue;
                }
                Ok(ChunkEvent::Erased(spans)) => {
                    self.note_erased(spans.clone());
                    return Ok(Some(ReaderEvent::Erased(spans)));
                }
                Ok(_) if self.query.follow => continue,
                Ok(_) => return Ok(None),
                Err(error) if self.query.follow && error.is_transient() => {
                    self.notes.note(&format!("{error}; reconnecting"));
                    readings.clear();
                    self.client = self.reconnect().await.map_err(access_error)?;
                    continue;
                }
                Err(error) => return Err(access_error(error)),
            };
            self.query.next += 1;
            let Some((_, first)) = readings.first() else { continue };
            let is_fleet = first.content_type == FleetReading::CONTENT_TYPE;
            let marks = marks.into_iter().chain(iter::repeat(Mark::Unsigned));
            let opened = readings.into_iter().zip(marks).map(|((item, reading), mark)| {
                OpenedReading::new(item, reading, mark, &self.query.stream)
            });
            let copies = signatures.copies();
            let opened = opened
                .enumerate()
                .map(|(index, one)| OpenedReading { copy: copies.get(&index).copied(), ..one });
            let posted = PostedBatch { body, batch, blinding, signatures, is_fleet, is_cut };
            return Ok(Some(ReaderEvent::Chunk(posted.into(), opened.collect())));
        }
        Ok(None)
    }

    fn note_gap(&self, end: u64) {
        let stream = &self.query.stream;
        let from = self.query.next;
        self.notes.note(&format!(
            "note: gap in {stream}: the gateway has deleted the chunks {from} to {}, or lost them \
             in a restore, so this result lacks their readings",
            end - 1
        ));
    }

    /// Notes each new span in the window. A retention extends its span each hour, with one note.
    fn note_erased(&mut self, spans: Vec<Range<Time>>) {
        let Self { window, erased, query, .. } = &*self;
        let is_known = |span: &Range<Time>| {
            erased.iter().any(|old| old == span || (old.start, span.start) == Default::default())
        };
        for span in &spans {
            if span.start < window.end && window.start < span.end && !is_known(span) {
                let stream = &query.stream;
                let span = time_span(span);
                self.notes.note(&format!("note: the owner has erased readings of {stream} {span}"));
            }
        }
        self.erased = spans;
    }

    /// Returns whether the committee proves `posted`. The first missing proof gives a note.
    pub async fn prove(&mut self, posted: &PostedBatch) -> Result<bool, Error> {
        if posted.is_cut {
            if !mem::replace(&mut self.has_noted_cut, true) {
                self.notes.note(CUT_NOTE);
            }
            return Ok(false);
        }
        let stream =
            if posted.is_fleet { PrivateStream::fleet().name } else { self.query.stream.clone() };
        let bytes = posted.batch.to_bytes().into();
        let batch = Data { stream, content_type: ContentType::SEALED_BATCH, bytes };
        let is_proved = self.await_proof(posted.body, &batch).await?;
        if !is_proved && !mem::replace(&mut self.has_warned, true) {
            self.notes
                .note("note: some readings are not proved: the node lacks or withholds a proof");
        }
        Ok(is_proved)
    }

    /// Asks the node once, or until it answers if the query follows.
    async fn await_proof(&self, body: BodyId, batch: &Data) -> Result<bool, Error> {
        let mut has_noted = false;
        loop {
            match self.gateway.prover.prove(body, self.issuer(), batch.clone()).await {
                Err(error) if self.query.follow && error.kind() == ErrorKind::Unreachable => {
                    if !mem::replace(&mut has_noted, true) {
                        self.notes.note(&format!("waiting: {}", error.cause()));
                    }
                    sleep(RECONNECT_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    async fn reconnect(&self) -> Result<AccessClient, AccessClientError> {
        loop {
            sleep(RECONNECT_PAUSE).await;
            match self.gateway.read(self.device, &self.query).await {
                Err(error) if error.is_transient() => {}
                result => return result,
            }
        }
    }
}
