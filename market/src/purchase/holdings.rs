//! Holdings: the chunks that a directory has of one stream and source, and their effect on an offer.

use core::ops::Range;

use weft_core::{digest::BodyId, market::batch::Reading, time::Time};

use super::{ChunkSet, RepeatGuard, repeats::short_id};

/// The input of [`Goal::Hold`](super::Goal::Hold).
#[derive(Clone, Debug, Default)]
pub struct Holdings {
    /// Chunks of this offer that the open channel of another purchase has paid without a key.
    pub awaited: ChunkSet,
    /// Makes the search find the first chunk of a subscription too.
    pub subscribed: Option<Subscribed>,
    pub(super) others: Vec<KeptOffer>,
    pub(super) guard: RepeatGuard,
    pub(super) latest: Option<Reading>,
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
    /// Gaps that are not reported, and paid chunks without keys.
    pub missing: ChunkSet,
    /// The index of this offer in [`Holdings::add_other`], if it has one.
    pub index: Option<usize>,
    /// Those indices of all offers of the subscription, the latest one last.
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
        }
        self.add_own(batch, readings);
        self.ends_with_repeat = false;
    }

    /// Adds a chunk of this purchase. These chunks come last, in the order of their arrival.
    pub fn add_own(&mut self, batch: BodyId, readings: &[Reading]) {
        self.ends_with_repeat = self.guard.readings.add_chunk(batch, readings);
        self.latest = readings.iter().chain(&self.latest).max_by_key(|it| it.time).cloned();
    }
}

impl Held {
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
