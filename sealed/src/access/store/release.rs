//! Releases: turns the parts of a stream into the frames of a session.
//!
//! Invariant: a key leaves only if the reader may see each reading of its chunk, and no reading
//! leaves in a session before its receipt is on disk.

use std::ops::Range;

use weft_core::{market::batch::Reading, time::Time};
use weft_formats::signed::Signatures;

use super::{
    PrivateStore, PrivateStream, Records,
    layout::imported_key,
    parts::{Filter, Part, damaged},
};
use crate::{
    access::{CutChunk, Excerpt, Response, permit::Permit},
    store::{StoreError, Table},
};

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

/// A reader, and the chunks that have its readings.
struct Audience {
    stream: PrivateStream,
    source: PrivateStream,
    filter: Filter,
    kind: ReaderKind,
}

impl PrivateStore {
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
    #[doc(hidden)]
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
            let audience = Audience { stream, source, filter, kind };
            for part in records.parts(&audience.source, sequences)? {
                release.next = part.end();
                for frame in audience.frames(part)? {
                    if kind == ReaderKind::Copy
                        && let Some(chunk) = chunk_with_readings(&frame)
                        && records.is_imported(&audience.source, chunk)?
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
}

impl Records {
    fn is_imported(&self, stream: &PrivateStream, chunk: u64) -> Result<bool, StoreError> {
        Ok(self.0.read(Table::Single, &imported_key(&stream.key(), chunk))?.is_some())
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

impl Audience {
    fn frames(&self, part: Part) -> Result<Vec<Response>, StoreError> {
        let Self { stream, source, filter, kind } = self;
        let knows_cuts = kind.knows_cuts();
        let end = part.end();
        let is_fleet = *source == PrivateStream::fleet();
        let excerpts = |chunk, select: &dyn Fn(&Reading) -> bool| {
            let excerpts = Excerpt::of(chunk, select).map_err(damaged)?;
            Ok(excerpts.into_iter().map(|one| Response::Excerpt(Box::new(one))).collect())
        };
        let cut = match &part {
            Part::Whole(chunk) if stream != source && chunk.batch.last >= filter.since => {
                return excerpts(chunk, &|one| filter.select(stream, one).is_some());
            }
            Part::Whole(_) if stream != source => Some(Part::Hidden { end }),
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

fn chunk_with_readings(frame: &Response) -> Option<u64> {
    match frame {
        Response::Chunk(chunk) => Some(chunk.batch.chunk),
        Response::Cut(chunk) => Some(chunk.batch.chunk),
        Response::Excerpt(excerpt) if !excerpt.readings.is_empty() => Some(excerpt.batch.chunk),
        _ => None,
    }
}
