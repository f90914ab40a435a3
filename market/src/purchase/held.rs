//! Held chunks: those that a buyer has from other offers of the same stream and source.
//!
//! A new offer of a seller has the chunks of the earlier one under the same numbers, or continues
//! above them. Only a seller with an empty directory, whose node has pruned its batches, begins at
//! 0 again.
//!
//! Invariant: the chunks of an offer count unless the seller gives the number of the newest one to
//! other readings. So they count without an answer. Only for a seller that does not know the
//! request, they count while the node has the batch of that chunk.

use core::ops::RangeInclusive;

use weft_core::{digest::BodyId, market::batch::Reading, time::Time};

use super::{
    ChunkSet, End,
    facts::{ALL_TIMES, Decision, Facts},
    measured_times,
};
use crate::frame::PeriodQuote;

/// The properties by which a buyer recognises a kept chunk in the quote of a seller.
#[derive(Clone, Debug)]
pub struct ChunkMark {
    batch: BodyId,
    readings: u64,
    measured: Option<RangeInclusive<Time>>,
    /// The times of the messages, which an earlier seller states instead.
    received: Option<RangeInclusive<Time>>,
}

impl ChunkMark {
    /// Marks the chunk with these `readings`, whose batch is in the body `batch`.
    pub fn of(batch: BodyId, readings: &[Reading]) -> Self {
        let times = readings.iter().map(|reading| reading.time);
        let received = times.clone().min().zip(times.max()).map(|(first, last)| first..=last);
        Self {
            batch,
            readings: readings.len() as u64,
            measured: measured_times(readings),
            received,
        }
    }

    fn matches(&self, quote: &PeriodQuote) -> bool {
        let times = Some(quote.first..=quote.last);
        quote.readings == self.readings && (times == self.measured || times == self.received)
    }
}

pub(super) struct HeldSearch {
    /// The chunks of the offers that are not examined yet.
    kept: Vec<ChunkSet>,
    held: ChunkSet,
    seller: SellerState,
}

enum SellerState {
    Answering,
    Old,
    Silent,
}

impl HeldSearch {
    pub(super) fn new(kept: Vec<ChunkSet>) -> Self {
        Self { kept, held: ChunkSet::default(), seller: SellerState::Answering }
    }

    pub(super) const fn handle_old_seller(&mut self) {
        self.seller = SellerState::Old;
    }

    pub(super) const fn handle_silence(&mut self) {
        self.seller = SellerState::Silent;
    }

    pub(super) fn decide(&mut self, facts: &Facts) -> Decision<End> {
        while let Some((chunks, earlier)) = self.kept.split_last() {
            if let Some(newest) = chunks.last()
                && self.keeps_number(facts, earlier.len(), newest)?
            {
                self.held.extend(chunks.ranges().iter().cloned());
            }
            self.kept.pop();
        }
        Ok(End::Held(self.held.clone()))
    }

    /// Whether the seller has the same readings under the number `sequence`, or has passed it.
    fn keeps_number(&self, facts: &Facts, offer: usize, sequence: u64) -> Decision<bool> {
        match self.seller {
            SellerState::Silent => Ok(true),
            SellerState::Old => facts.has_batch(facts.kept(offer, sequence)?.batch),
            // First, so that a chunk below the end cannot appear after the second answer.
            SellerState::Answering if facts.stock()?.end <= sequence => Ok(false),
            SellerState::Answering => {
                let quote = facts.run(ALL_TIMES, sequence..sequence.saturating_add(1))?;
                Ok(quote.chunks.is_empty() || facts.kept(offer, sequence)?.matches(quote))
            }
        }
    }
}
