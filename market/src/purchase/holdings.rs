//! Holdings: a directory's chunks of one stream and source, and their effect on an offer.

use core::{ops::Range, slice};

use weft_core::{
    digest::BodyId,
    market::batch::Reading,
    time::{Span, Time},
};

use super::{ChunkSet, RepeatGuard, measured_times, repeats::short_id};

/// A measurement that lies further ahead of its message has a wrong clock, and marks no progress.
const LEAD_MAX: Span = Span::from_secs(24 * 3_600);

/// The input of [`Goal::Hold`](super::Goal::Hold).
#[derive(Clone, Debug, Default)]
pub struct Holdings {
    /// Chunks of this offer that the open channel of another purchase has paid without a key.
    pub awaited: ChunkSet,
    /// Makes the search find the first chunk of a subscription too.
    pub subscribed: Option<Subscribed>,
    pub(super) others: Vec<KeptOffer>,
    pub(super) guard: RepeatGuard,
    /// The highest [`time_after`] of all chunks.
    pub(super) end: Time,
    /// Whether the last added chunk only repeats readings.
    pub(super) ends_with_repeat: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct KeptOffer {
    pub(super) chunks: ChunkSet,
    /// The sequence of each chunk, with the [`short_id`] of its batch.
    pub(super) batches: Vec<(u64, u64)>,
    /// The highest [`time_after`] of these chunks.
    pub(super) end: Time,
}

/// The progress of a subscription in one stream.
#[derive(Clone, Debug)]
pub enum Subscribed {
    /// No offer has a position. The wanted readings begin at this time.
    Since(Time),
    /// This offer is the latest one with a position.
    At(u64),
    After(Predecessor),
}

/// The latest offer of a subscribed stream with a position.
#[derive(Clone, Debug)]
pub struct Predecessor {
    /// Time of the first wanted reading.
    pub since: Time,
    /// First chunk that is not paid.
    pub next: u64,
    /// Whether a newer copy of the records has bought an unknown number of further chunks.
    pub is_outdated: bool,
    /// Gaps that are not reported, and paid chunks without keys.
    pub missing: ChunkSet,
    /// The index of this offer in [`Holdings::add_other`], if it has one.
    pub index: Option<usize>,
    /// The same indices for all offers of the subscription, the latest one last.
    pub kept: Vec<usize>,
}

/// The result of [`Goal::Hold`](super::Goal::Hold).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The driver adds these chunks to [`Records::bought`](super::Records::bought).
    pub chunks: ChunkSet,
    pub guard: RepeatGuard,
    /// The first chunk of a subscription.
    pub start: u64,
    /// Whether a subscription must not start yet, for the cause [`Self::WAITING`].
    pub is_waiting: bool,
    pub(super) omissions: Vec<Omission>,
    /// Held chunks that the seller can no longer compare.
    pub(super) unconfirmed: ChunkSet,
}

/// Chunks that a purchase passes, although the directory may lack their readings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Omission {
    pub chunks: Range<u64>,
    pub cause: OmissionCause,
}

/// The reason for an [`Omission`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OmissionCause {
    #[error("another purchase of this directory has paid for them; run it again to receive them")]
    Awaited,
    #[error("their offer has changed before they arrived; a purchase of their period has them")]
    OfferChanged,
    #[error("the seller has deleted them, or they are not newer than the bought readings")]
    NotNewer,
    #[error("the purchase of an earlier offer has given them up")]
    GivenUp,
    #[error("a newer copy of this directory has bought some of them")]
    NewerCopy,
    /// Not a gap, unless the seller has begun at chunk 0 again.
    #[error(
        "the seller no longer has them, so they count as those of its earlier offer; if it has \
         numbered its chunks anew, their readings are missing"
    )]
    Unconfirmed,
}

impl Holdings {
    /// Adds a chunk of the other purchase with the index `offer`.
    pub fn add_other(&mut self, offer: usize, sequence: u64, batch: BodyId, readings: &[Reading]) {
        self.others.resize_with(self.others.len().max(offer + 1), KeptOffer::default);
        if let Some(kept) = self.others.get_mut(offer) {
            kept.chunks.insert(sequence..sequence.saturating_add(1));
            kept.batches.push((sequence, short_id(batch)));
            kept.end = kept.end.max(time_after(readings));
            self.end = self.end.max(kept.end);
        }
        self.guard.readings.add_chunk(batch, readings);
    }

    /// Adds a chunk of this purchase. These chunks come last, in the order of their arrival.
    pub fn add_own(&mut self, batch: BodyId, readings: &[Reading]) {
        self.ends_with_repeat = self.guard.readings.add_chunk(batch, readings);
        self.end = self.end.max(time_after(readings));
    }
}

impl Held {
    /// A seller that is sealing its history again has a repeat as its next chunk.
    pub const WAITING: &str = "the seller has no readings yet that are newer than the bought ones";

    /// The omissions that the user must know before a purchase from chunk `first` on.
    pub fn omissions(&self, first: u64) -> Vec<Omission> {
        let passed = self.unconfirmed.ranges().iter().filter(|chunks| chunks.end > first);
        let doubts = passed.map(|chunks| Omission {
            chunks: chunks.start.max(first)..chunks.end,
            cause: OmissionCause::Unconfirmed,
        });
        self.omissions.iter().cloned().chain(doubts).collect()
    }
}

impl Omission {
    /// Whether the readings are known to be missing.
    pub fn is_gap(&self) -> bool {
        self.cause != OmissionCause::Unconfirmed
    }
}

impl core::fmt::Display for Omission {
    fn fmt(&self, formatter: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Range { start, end } = self.chunks;
        let state = if self.is_gap() { "missing" } else { "not compared" };
        write!(formatter, "chunks {start} to {} are {state}: {}", end.saturating_sub(1), self.cause)
    }
}

/// The time just after the measurements of a chunk's latest message. Each start of a purchase reads
/// all chunks, so the other messages stay encoded.
fn time_after(readings: &[Reading]) -> Time {
    let Some(latest) = readings.iter().max_by_key(|reading| reading.time) else {
        return Time::ZERO;
    };
    let measured = measured_times(slice::from_ref(latest)).map(|times| *times.end());
    measured.filter(|time| *time <= latest.time + LEAD_MAX).unwrap_or(latest.time)
        + Span::from_millis(1)
}
