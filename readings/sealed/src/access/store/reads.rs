//! Reads of chunks: what each sequence holds, what a reader may see of it, and the frames for that.
//!
//! Invariants:
//! - Each read for a reader passes a [`Filter`], which has the erasures that were on disk when the
//!   read began. So an erasure holds before its chunks are rewritten.
//! - A key leaves only if the reader may see each reading of its chunk.
//! - No reading leaves in a session before its receipt is on disk. A local read returns no key, and
//!   its readings stay at the gateway, so it has no receipt.

use std::ops::Range;

use bytes::Bytes;
use weft_core::{
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    time::Time,
};
use weft_formats::signed::Signatures;

use super::{
    PrivateStore, PrivateStream, Records, chunks::ChunkHead, index::imported_key, numbered,
    packed::SmallChunks,
};
use crate::{
    access::{
        CutChunk, Excerpt, FleetReading, ReleasedChunk, Response,
        erasure::{is_outside, join_spans},
        permit::Permit,
    },
    seal::{self, OpenError},
    store::{Store as _, StoreError, Table},
};

/// Maximum number of parts per page. Each page waits for a sync, so small chunks share one.
const PAGE_PARTS_MAX: usize = 256;

/// Size of the chunks at which a page takes no further part, in bytes.
const PAGE_BYTES: usize = 256 << 10;

/// The content of one sequence, or a run of sequences without content.
pub(super) enum Part {
    /// A chunk with all its readings.
    Whole(ReleasedChunk),
    /// Some readings of a chunk.
    Cut(CutChunk),
    /// The chunks below `end` are erased, or too early for the reader.
    Hidden { end: u64 },
    /// The chunks below `end` were lost in a restore, or are expired fleet chunks.
    Lost { end: u64 },
}

/// The times that a reader of one stream must not see.
pub(super) struct Filter {
    pub(super) since: Time,
    /// The times before `since`, and the spans of the erasures.
    hidden: Vec<Range<Time>>,
    /// The stream's own chunks below this sequence have no reading of an erasure.
    pub(super) swept: u64,
}

/// The readings of a stream that remain, in some of its chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingPage {
    /// The spans of [`PrivateStore::erased`].
    pub erased: Vec<Range<Time>>,
    /// The chunks that have such readings. A fleet reading appears as its device sent it.
    pub chunks: Vec<CutChunk>,
    /// The sequence at which the next page begins; the start of this page if no chunk is readable.
    pub next: u64,
}

/// The frames for some sequences.
pub(in crate::access) struct Release {
    /// The erased spans at the time of the release.
    pub(in crate::access) erased: Vec<Range<Time>>,
    pub(in crate::access) frames: Vec<Response>,
    /// The sequence after the frames.
    pub(in crate::access) next: u64,
}

/// The request by which a reader gets chunks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::access) enum ReaderKind {
    /// Frame 5.
    Whole,
    /// Frame 7.
    Remaining,
    /// Frame 13.
    Copy,
    /// Frame 14.
    Signed,
}

/// A reader, and the chunks that have its readings.
struct Recipient {
    stream: PrivateStream,
    source: PrivateStream,
    filter: Filter,
    kind: ReaderKind,
}

/// An opened chunk of this gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalChunk {
    /// Body that contains the batch; `None` until the batch is final.
    pub body: Option<BodyId>,
    /// The batch.
    pub batch: SealedBatch,
    /// All readings, with the blinding as the last one.
    pub readings: Vec<Reading>,
}

impl Part {
    /// `None` while the chunk is pending.
    fn whole(head: ChunkHead, ciphertext: Bytes) -> Option<Self> {
        let ChunkHead { batch, key, body } = head;
        (!body.is_zero()).then_some(Self::Whole(ReleasedChunk { body, batch, key, ciphertext }))
    }

    /// The sequence after this part.
    pub(super) const fn end(&self) -> u64 {
        match self {
            Self::Whole(ReleasedChunk { batch, .. }) | Self::Cut(CutChunk { batch, .. }) => {
                batch.chunk + 1
            }
            Self::Hidden { end } | Self::Lost { end } => *end,
        }
    }

    pub(super) const fn is_rescued(&self) -> bool {
        matches!(self, Self::Cut(chunk) if chunk.is_rescued)
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Whole(chunk) => chunk.ciphertext.len(),
            Self::Cut(chunk) => chunk.bytes(),
            Self::Hidden { .. } | Self::Lost { .. } => 0,
        }
    }
}

impl Filter {
    pub(super) fn allows(&self, reading: &Reading) -> bool {
        is_outside(reading, &self.hidden)
    }

    /// Returns what remains of a part of the stream's own chunks; `None` if that is all of it.
    pub(super) fn cut(&self, part: &Part) -> Result<Option<Part>, StoreError> {
        let end = part.end();
        // The sweep has applied the erasures below `swept`, but never the start of a Grant.
        if self.hidden.is_empty() || (self.since == Time::ZERO && end <= self.swept) {
            return Ok(None);
        }
        let mut chunk = match part {
            Part::Whole(chunk) if chunk.batch.last < self.since => {
                return Ok(Some(Part::Hidden { end }));
            }
            Part::Whole(chunk) => CutChunk::of(chunk).map_err(damaged)?,
            Part::Cut(chunk) => chunk.clone(),
            Part::Hidden { .. } | Part::Lost { .. } => return Ok(None),
        };
        let is_kept = Vec::from_iter(chunk.readings.iter().map(|(_, one)| self.allows(one)));
        if !is_kept.contains(&true) {
            return Ok(Some(Part::Hidden { end }));
        }
        if !is_kept.contains(&false) {
            return Ok(None);
        }
        chunk.retain(&is_kept);
        Ok(Some(Part::Cut(chunk)))
    }

    /// Returns the reading of `stream` in a reading of a fleet chunk, if the filter allows it.
    pub(super) fn select(&self, stream: &PrivateStream, salted: &Reading) -> Option<Reading> {
        let found = FleetReading::parse(salted)?;
        let is_own = found.device == Some(stream.device) && found.stream == stream.name;
        (is_own && self.allows(salted)).then_some(found.reading)
    }
}

impl ReaderKind {
    /// Whether the reader knows frames 29 to 31. Other readers get a gap in their place.
    pub(in crate::access) const fn knows_cuts(self) -> bool {
        !matches!(self, Self::Whole)
    }

    /// Whether the reader accepts signatures at the end of frame 30. Released readers refuse them.
    const fn knows_cut_signatures(self) -> bool {
        matches!(self, Self::Copy | Self::Signed)
    }
}

impl Release {
    /// Adds a frame, which replaces the last one if both skip chunks for the same reason.
    fn push(&mut self, frame: Response) {
        match (self.frames.last_mut(), &frame) {
            (Some(last @ Response::Pruned { .. }), Response::Pruned { .. })
            | (Some(last @ Response::Skipped { .. }), Response::Skipped { .. }) => *last = frame,
            _ => self.frames.push(frame),
        }
    }
}

impl Recipient {
    fn frames(&self, part: Part) -> Result<Vec<Response>, StoreError> {
        let Self { stream, source, filter, kind } = self;
        let knows_cuts = kind.knows_cuts();
        let end = part.end();
        let is_fleet = *source == PrivateStream::fleet();
        // A reader takes a cut chunk for the result of an erasure, and would not learn of the loss.
        // In a fleet, a gap follows each rescued chunk that lacks readings.
        if part.is_rescued() && !is_fleet {
            return Ok(vec![Response::Pruned { first: end }]);
        }
        let excerpts = |chunk, select: &dyn Fn(&Reading) -> bool| {
            let excerpts = Excerpt::of(chunk, select).map_err(damaged)?;
            Ok(excerpts.into_iter().map(|one| Response::Excerpt(Box::new(one))).collect())
        };
        let cut = match &part {
            Part::Whole(chunk) if stream != source && chunk.batch.last >= filter.since => {
                return excerpts(chunk, &|one| filter.select(stream, one).is_some());
            }
            Part::Whole(_) if stream != source => Some(Part::Hidden { end }),
            Part::Cut(chunk) if stream != source => {
                let mut chunk = chunk.clone();
                chunk.readings.retain(|(_, one)| filter.select(stream, one).is_some());
                Some(if chunk.readings.is_empty() {
                    Part::Hidden { end }
                } else {
                    Part::Cut(chunk)
                })
            }
            part => filter.cut(part)?,
        };
        // Fleet readings have salts, so their paths confirm no guess.
        if let (Part::Whole(chunk), Some(Part::Cut(_))) = (&part, &cut)
            && is_fleet
            && knows_cuts
        {
            return excerpts(chunk, &|one| filter.allows(one));
        }
        Ok(vec![match cut.unwrap_or(part) {
            Part::Whole(chunk) => Response::Chunk(Box::new(chunk)),
            Part::Cut(chunk) if kind.knows_cut_signatures() => Response::Cut(Box::new(chunk)),
            Part::Cut(chunk) if knows_cuts => {
                Response::Cut(Box::new(CutChunk { signatures: Signatures::default(), ..chunk }))
            }
            Part::Hidden { .. } if knows_cuts => Response::Skipped { next: end },
            Part::Cut(_) | Part::Hidden { .. } | Part::Lost { .. } => {
                Response::Pruned { first: end }
            }
        }])
    }
}

impl PrivateStore {
    /// Returns the stream whose chunks have the readings of `stream`: that stream or the fleet.
    pub async fn source_of(&self, stream: &PrivateStream) -> Result<PrivateStream, StoreError> {
        Ok(if self.length(stream).await? > 0 { stream.clone() } else { PrivateStream::fleet() })
    }

    /// Returns the spans from `since` on in which the owner has erased readings of `stream`,
    /// ascending. A retention has erased the span from time zero; late readings can lie in it.
    pub async fn erased(
        &self,
        stream: &PrivateStream,
        since: Time,
    ) -> Result<Vec<Range<Time>>, StoreError> {
        let stream = stream.clone();
        self.records.query(move |records| records.erased(&stream, since)).await
    }

    /// Opens the first final chunks among `sequences` of [the source](Self::source_of) of `stream`.
    /// Returns the readings from `since` on that are not erased. The caller writes the receipt.
    pub async fn read_remaining(
        &self,
        stream: &PrivateStream,
        since: Time,
        sequences: Range<u64>,
    ) -> Result<RemainingPage, StoreError> {
        let source = self.source_of(stream).await?;
        let stream = stream.clone();
        let read = move |records: &Records| {
            let filter = records.filter(&stream, since)?;
            let erased = records.erased(&stream, since)?;
            let mut page = RemainingPage { erased, chunks: Vec::new(), next: sequences.start };
            for part in records.parts(&source, sequences)? {
                page.next = part.end();
                let cut = if source == stream { filter.cut(&part)? } else { None };
                let mut chunk = match cut.unwrap_or(part) {
                    Part::Whole(chunk) => CutChunk::of(&chunk).map_err(damaged)?,
                    Part::Cut(chunk) => chunk,
                    Part::Hidden { .. } | Part::Lost { .. } => continue,
                };
                if source != stream {
                    let select = |(item, one)| Some((item, filter.select(&stream, &one)?));
                    chunk.readings = chunk.readings.into_iter().filter_map(select).collect();
                }
                page.chunks.extend((!chunk.readings.is_empty()).then_some(chunk));
            }
            Ok(page)
        };
        let _rewriting = self.rewriting.read().await;
        self.records.query(read).await
    }

    /// Returns the frames for the first of the `sequences` of `source`, after their receipt is on
    /// disk.
    pub(in crate::access) async fn release(
        &self,
        permit: Permit,
        source: &PrivateStream,
        sequences: Range<u64>,
        kind: ReaderKind,
    ) -> Result<Release, StoreError> {
        let stream = permit.stream().clone();
        let since = permit.since();
        let is_whole_fleet = stream == PrivateStream::fleet() && since == Time::ZERO;
        let release = self.frames(stream, source.clone(), since, sequences, kind).await?;
        let released = release.frames.iter().filter_map(chunk_with_readings);
        if let Some((first, last)) = released.clone().min().zip(released.max()) {
            match kind {
                ReaderKind::Copy => self.cover_copy(permit, first, last).await?,
                ReaderKind::Whole | ReaderKind::Remaining | ReaderKind::Signed => {
                    self.append_receipt(permit, first, last).await?;
                }
            }
            if is_whole_fleet {
                self.mark_read(last).await?;
            }
        }
        Ok(release)
    }

    /// Returns the frames of some final chunks from `next` on, for a login at the owner's site.
    /// Like its other reads, this one leaves no receipt.
    pub async fn owner_frames(
        &self,
        stream: &PrivateStream,
        next: u64,
    ) -> Result<Vec<Response>, StoreError> {
        let kind = ReaderKind::Remaining;
        let release = self.frames(stream.clone(), stream.clone(), Time::ZERO, next..u64::MAX, kind);
        let frames = release.await?.frames;
        // A session skips expired chunks as it skips erased ones. For the owner's own copy, they
        // are a loss: the copy is meant to outlast the retention.
        let key = stream.key();
        let first = self.records.query(move |records| records.first(&key)).await?;
        Ok(if next < first { vec![Response::Pruned { first }] } else { frames })
    }

    async fn frames(
        &self,
        stream: PrivateStream,
        source: PrivateStream,
        since: Time,
        sequences: Range<u64>,
        kind: ReaderKind,
    ) -> Result<Release, StoreError> {
        let read = move |records: &Records| {
            let filter = records.filter(&stream, since)?;
            let erased = records.erased(&stream, since)?;
            let mut release = Release { erased, frames: Vec::new(), next: sequences.start };
            let recipient = Recipient { stream, source, filter, kind };
            for part in records.parts(&recipient.source, sequences)? {
                release.next = part.end();
                for frame in recipient.frames(part)? {
                    if kind == ReaderKind::Copy
                        && let Some(chunk) = chunk_with_readings(&frame)
                        && records.is_imported(&recipient.source, chunk)?
                    {
                        release.push(Response::Imported { chunk });
                    }
                    release.push(frame);
                }
            }
            Ok(release)
        };
        let _rewriting = self.rewriting.read().await;
        self.records.query(read).await
    }

    /// Opens the chunk `sequence` of a stream; `None` if no such chunk is stored. The chunk can
    /// have readings of an erasure that is not swept yet, unlike [`Self::read_remaining`].
    pub async fn read_local(
        &self,
        stream: &PrivateStream,
        sequence: u64,
    ) -> Result<Option<LocalChunk>, StoreError> {
        let stream = stream.key();
        let _rewriting = self.rewriting.read().await;
        let chunk = self.records.query(move |records| {
            let head = records.head(&stream, sequence)?;
            let found = head.zip(records.0.read(Table::Ciphertext, &numbered(&stream, sequence))?);
            let Some((ChunkHead { batch, key, body }, ciphertext)) = found else { return Ok(None) };
            let chunk = seal::open(&batch, &key, &ciphertext);
            let chunk = chunk.map_err(|_| StoreError::Damaged { what: "a private chunk" })?;
            let body = (!body.is_zero()).then_some(body);
            Ok(Some(LocalChunk { body, batch, readings: chunk.into_readings() }))
        });
        chunk.await
    }
}

impl Records {
    pub(super) fn filter(&self, stream: &PrivateStream, since: Time) -> Result<Filter, StoreError> {
        let (spans, swept) = self.erasures_of(stream)?;
        let hidden = join_spans(spans.into_iter().chain([Time::ZERO..since]));
        Ok(Filter { since, hidden, swept })
    }

    pub(super) fn erased(
        &self,
        stream: &PrivateStream,
        since: Time,
    ) -> Result<Vec<Range<Time>>, StoreError> {
        let expired = Time::ZERO..self.expired_before(&stream.key())?;
        let spans = self.erasures_of(stream)?.0.into_iter().chain([expired]);
        Ok(join_spans(spans.map(|span| span.start.max(since)..span.end)))
    }

    /// Reads the first parts of `sequences`. Stops at a pending chunk, so that a reader misses
    /// none. The caller holds the lock `rewriting`.
    pub(super) fn parts(
        &self,
        source: &PrivateStream,
        sequences: Range<u64>,
    ) -> Result<Vec<Part>, StoreError> {
        let key = source.key();
        let mut next = sequences.start;
        let mut parts = Vec::new();
        let mut bytes = 0;
        let mut small = SmallChunks::default();
        while next < sequences.end && parts.len() < PAGE_PARTS_MAX && bytes < PAGE_BYTES {
            if !small.covers(next) {
                small = self.0.small_chunks(&key, next..sequences.end)?;
            }
            let part = match small.take(next) {
                Some((head, ciphertext)) => Part::whole(head, ciphertext),
                None => self.part(&key, next)?,
            };
            let Some(part) = part else { break };
            next = part.end();
            bytes += part.bytes();
            parts.push(part);
        }
        Ok(parts)
    }

    fn part(&self, stream: &[u8], sequence: u64) -> Result<Option<Part>, StoreError> {
        if let Some(head) = self.head(stream, sequence)? {
            if head.body.is_zero() {
                return Ok(None);
            }
            if let Some(ciphertext) = self.0.read(Table::Ciphertext, &numbered(stream, sequence))? {
                return Ok(Part::whole(head, ciphertext));
            }
        }
        let end = self.first(stream)?;
        if sequence < end {
            let is_fleet = stream == PrivateStream::fleet().key();
            return Ok(Some(if is_fleet { Part::Lost { end } } else { Part::Hidden { end } }));
        }
        let Some(gap) = self.gap_around(stream, sequence)? else { return Ok(None) };
        let end = gap.sequences.end;
        Ok(Some(match self.remnant(stream, &gap)? {
            Some(chunk) => Part::Cut(chunk),
            None if gap.is_erased => Part::Hidden { end },
            None => Part::Lost { end },
        }))
    }

    fn is_imported(&self, stream: &PrivateStream, chunk: u64) -> Result<bool, StoreError> {
        Ok(self.0.read(Table::Single, &imported_key(&stream.key(), chunk))?.is_some())
    }
}

pub(super) const fn damaged(_: OpenError) -> StoreError {
    StoreError::Damaged { what: "a private chunk" }
}

fn chunk_with_readings(frame: &Response) -> Option<u64> {
    match frame {
        Response::Chunk(chunk) => Some(chunk.batch.chunk),
        Response::Cut(chunk) => Some(chunk.batch.chunk),
        Response::Excerpt(excerpt) if !excerpt.readings.is_empty() => Some(excerpt.batch.chunk),
        _ => None,
    }
}
