//! Loss checker: after each step, neither side has lost more than docs/spec/market.md allows.

use std::collections::BTreeMap;

use weft_core::digest::BodyId;
use weft_market::{
    buyer::{self, Event},
    frame::{ToBuyer, ToSeller},
    seller,
};

use crate::world::{Scenario, Stored, channel_id};

/// Maximum price of a chunk in these tests, in ticks.
pub(crate) const CHUNK_TICKS: u32 = 5;

/// Frames and events so far, as far as they affect losses.
pub(crate) struct LossChecker {
    /// Exposure limit of the buyer, in ticks.
    risk: u32,
    /// Highest payment that the buyer has sent.
    sent: u32,
    /// Payment index by chunk, of all payments that the buyer has sent.
    paid_for: BTreeMap<u64, u32>,
    /// Price in ticks by chunk, of all chunks that the buyer has decrypted.
    delivered: BTreeMap<u64, u32>,
    /// Highest index whose key the seller has sent.
    acknowledged: u32,
    /// Whether a side was restored from an older copy, and has not recovered yet.
    pub(crate) is_restored: bool,
}

impl LossChecker {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        Self {
            risk: scenario.risk(CHUNK_TICKS),
            sent: 0,
            paid_for: BTreeMap::new(),
            delivered: BTreeMap::new(),
            acknowledged: 0,
            is_restored: false,
        }
    }

    /// A payment is sent after it is on disk, and no chunk is paid twice.
    pub(crate) fn check_buyer_frame(&mut self, frame: &ToSeller, buyer_counter: &buyer::Counter) {
        let ToSeller::Tick(tick) = frame else { return };
        assert!(
            tick.index <= buyer_counter.paid,
            "payment {} left before it was on disk",
            tick.index
        );
        self.sent = self.sent.max(tick.index);
        for paid in buyer_counter.unkeyed.iter().filter(|paid| paid.index <= tick.index) {
            let index = *self.paid_for.entry(paid.sequence).or_insert(paid.index);
            assert_eq!(index, paid.index, "chunk {} was paid twice", paid.sequence);
        }
    }

    /// A key is sent after its payment is on disk.
    pub(crate) fn check_seller_frame(
        &mut self,
        frame: &ToBuyer,
        counters: &BTreeMap<BodyId, seller::Counter>,
    ) {
        let ToBuyer::Key(key) = frame else { return };
        let written = counters.get(&channel_id()).map_or(0, |counter| counter.index);
        assert!(key.index <= written, "key {} left before its payment was on disk", key.index);
        self.acknowledged = self.acknowledged.max(key.index);
    }

    /// The readings match the sealed chunk.
    pub(crate) fn record_event(&mut self, event: &Event, chunks: &BTreeMap<u64, Stored>) {
        if let Event::Readings { sequence, chunk, batch, .. } = event {
            let stored = &chunks[sequence];
            assert_eq!((chunk, *batch), (&stored.chunk, stored.listed.batch));
            self.delivered.insert(*sequence, stored.listed.ticks);
        }
    }

    /// Checks the possible loss of each side.
    pub(crate) fn check(
        &self,
        seller_counter: Option<&seller::Counter>,
        buyer_counter: &buyer::Counter,
    ) {
        if self.is_restored {
            return;
        }
        let delivered: u32 = self.delivered.values().sum();
        let lost = self.sent.saturating_sub(delivered);
        assert!(lost <= self.risk, "the buyer risks {lost} ticks, at most {}", self.risk);
        let index = seller_counter.map_or(0, |counter| counter.index);
        assert!(index >= self.acknowledged, "an acknowledged payment is lost");
        let unwritten = self.sent.saturating_sub(index);
        assert!(unwritten <= self.risk, "the seller risks {unwritten} ticks, not {}", self.risk);
        assert!(buyer_counter.paid >= self.sent, "the buyer forgot a payment");
    }

    pub(crate) fn delivered(&self) -> impl Iterator<Item = u64> + '_ {
        self.delivered.keys().copied()
    }

    pub(crate) const fn highest_payment(&self) -> u32 {
        self.sent
    }
}
