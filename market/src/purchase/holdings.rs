//! Holdings: a directory's chunks of one stream and source, and their effect on an offer.

use core::ops::Range;

use weft_core::{digest::BodyId, market::batch::Reading, time::Time};

use super::{ChunkSet, RepeatGuard, repeats::short_id, wanted::KeptTimes};

/// The input of [`Goal::Hold`](super::Goal::Hold).
#[derive(Clone, Debug, Default)]
pub struct Holdings {
    /// Chunks of this offer that the open channel of another purchase has paid without a key.
    pub awaited: ChunkSet,
    /// Makes the search find the first chunk of a subscription too.
    pub subscribed: Option<Subscribed>,
    pub(super) others: Vec<KeptOffer>,
    pub(super) guard: RepeatGuard,
    /// Empty for a purchase that is no subscription.
    pub(super) times: KeptTimes,
    /// Whether the last added chunk only repeats readings.
    pub(super) ends_with_repeat: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct KeptOffer {
    pub(super) chunks: ChunkSet,
    /// The sequence of each chunk, with the [`short_id`] of its batch.
    pub(super) batches: Vec<(u64, u64)>,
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
    /// Whether the seller has confirmed the number of a kept chunk.
    pub(super) has_same_numbers: bool,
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
    #[error("they have the times of bought readings, or earlier ones than the subscription wants")]
    NotNewer,
    #[error("the purchase of an earlier offer has given them up")]
    GivenUp,
    #[error("a newer copy of this directory has bought some of them")]
    NewerCopy,
    /// Not a gap, unless the seller has begun at chunk 0 again.
    #[error(
        "they count as those of the seller's earlier offer, whose batches it no longer has; if it \
         has given their numbers to other readings, those are missing"
    )]
    Unconfirmed,
}

impl Holdings {
    /// For a subscription that wants the readings which were measured from `since` on.
    pub fn of_subscription(since: Time) -> Self {
        let mut holdings = Self::default();
        holdings.guard.start.since = Some(since);
        holdings
    }

    /// Adds a chunk of the other purchase with the index `offer`.
    pub fn add_other(&mut self, offer: usize, sequence: u64, batch: BodyId, readings: &[Reading]) {
        self.others.resize_with(self.others.len().max(offer + 1), KeptOffer::default);
        if let Some(kept) = self.others.get_mut(offer) {
            kept.chunks.insert(sequence..sequence.saturating_add(1));
            kept.batches.push((sequence, short_id(batch)));
        }
        self.add_readings(batch, readings);
    }

    /// Adds a chunk of this purchase. These chunks come last, in the order of their arrival.
    pub fn add_own(&mut self, batch: BodyId, readings: &[Reading]) {
        self.ends_with_repeat = self.add_readings(batch, readings);
    }

    /// Returns whether the chunk only repeats readings.
    fn add_readings(&mut self, batch: BodyId, readings: &[Reading]) -> bool {
        let is_repeat = self.guard.readings.add_chunk(batch, readings);
        if !is_repeat && self.guard.start.since.is_some() {
            self.times.add_chunk(readings);
        }
        is_repeat
    }
}

impl Held {
    /// A seller that is sealing its history again has a repeat as its next chunk.
    pub const WAITING: &str = "the seller has no readings yet beside the bought ones";

    /// The omissions that the user must know before a purchase from chunk `first` on.
    pub fn omissions(&self, first: u64) -> Vec<Omission> {
        let passed = self.unconfirmed.ranges().iter().filter(|chunks| chunks.end > first);
        let doubts = passed.map(|chunks| Omission {
            chunks: chunks.start.max(first)..chunks.end,
            cause: OmissionCause::Unconfirmed,
        });
        self.omissions.iter().cloned().chain(doubts).collect()
    }

    /// Whether the seller can state the times of `omission`. An earlier offer can have had other
    /// readings under the same numbers.
    pub fn can_locate(&self, omission: &Omission) -> bool {
        omission.cause != OmissionCause::OfferChanged || self.has_same_numbers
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
