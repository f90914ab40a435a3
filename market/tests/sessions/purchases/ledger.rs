//! Model of the ledger and of the buyer's node: offers, channels, batches and pruning.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    digest::BodyId,
    market::{
        batch::SealedBatch,
        objects::{Channel, Listing},
    },
    time::Time,
    tx::Claim,
    units::Amount,
};

pub(super) const DEPOSIT_MIN: Amount = Amount(20);

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) now: Time,
    /// The offer of the stream, unless it has ended.
    pub(super) listed: Option<Listing>,
    pub(super) open: BTreeMap<BodyId, Channel>,
    pub(super) settled: BTreeMap<BodyId, Channel>,
    pub(super) batches: BTreeMap<BodyId, SealedBatch>,
    /// The batch of each chunk, since the seller last began at 0.
    pub(super) stream: Vec<BodyId>,
    /// Number of times that the seller has begun at 0 again.
    pub(super) renumberings: u32,
    /// The batches and settlements that nobody proves any more.
    pub(super) pruned: BTreeSet<BodyId>,
}

impl Ledger {
    pub(super) fn listing(&self, offer: BodyId) -> Option<&Listing> {
        self.listed.as_ref().filter(|listing| listing.id == offer)
    }

    pub(super) fn batch(&self, body: BodyId) -> Option<&SealedBatch> {
        if self.pruned.contains(&body) { None } else { self.batches.get(&body) }
    }

    pub(super) fn first_provable(&self, from: u64) -> u64 {
        let is_proved = |chunk: &u64| self.batch(self.stream[*chunk as usize]).is_some();
        (from..self.stream.len() as u64).find(is_proved).unwrap_or(u64::MAX)
    }

    pub(super) fn settled_ticks(&self, id: BodyId) -> Option<u32> {
        if self.pruned.contains(&id) { None } else { Some(self.settled.get(&id)?.claimed) }
    }

    pub(super) fn channels_for(&self, offer: BodyId) -> impl Iterator<Item = &Channel> {
        self.open.values().filter(move |channel| channel.terms.offer == offer)
    }

    pub(super) fn claim(&mut self, id: BodyId, claim: &Claim) {
        if let Some(channel) = self.open.get_mut(&id) {
            assert!(channel.holds(claim), "a claim without a payment");
            channel.claimed = channel.claimed.max(claim.index);
        }
    }

    pub(super) fn close(&mut self, id: BodyId) {
        self.settled.extend(self.open.remove_entry(&id));
    }

    pub(super) fn commit(&mut self, now: Time) {
        self.now = now;
        let due = self.open.values().filter(|channel| channel.is_over(now));
        for id in Vec::from_iter(due.map(|channel| channel.id)) {
            self.close(id);
        }
    }

    /// Prunes all settlements, and the batches of the chunks below `end`.
    pub(super) fn prune(&mut self, end: u64) {
        self.pruned.extend(self.stream.iter().take(end as usize).chain(self.settled.keys()));
    }
}
