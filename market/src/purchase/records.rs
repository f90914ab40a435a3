//! Records of a purchase as the machine sees them, and the rules by which any store changes them.

use core::ops::Range;

use weft_core::{
    digest::BodyId,
    market::{chain::CHAIN_MAX, objects::Channel},
    units::Amount,
};

use super::{ChannelFunds, ChunkSet, LiveStart};
use crate::buyer::Counter;

/// The stored state of all purchases of one offer.
#[derive(Clone, Debug, Default)]
pub struct Records {
    /// Amount spent through settled channels.
    pub settled: Amount,
    /// Open channels, the newest last.
    pub channels: Vec<ChannelRecord>,
    /// Chunks that are paid, given up, or held from other offers.
    pub bought: ChunkSet,
    /// The chunk at which the newest channel has stopped; `None` before the first channel.
    pub position: Option<u64>,
    /// Whether a newer copy of the records has bought an unknown number of chunks from there on.
    pub is_outdated: bool,
    /// The start of the live purchase, if a period may have moved the position.
    pub interrupted: Option<LiveStart>,
    /// Chunks that are given up and not reported yet.
    pub gaps: Vec<Range<u64>>,
}

/// An open channel with its payments.
#[derive(Clone, Debug)]
pub struct ChannelRecord {
    pub id: BodyId,
    pub deposit: Amount,
    /// Price of a tick.
    pub price: Amount,
    /// Length of the pay chain, in ticks.
    pub length: u32,
    /// Ticks that the seller has claimed on the ledger.
    pub claimed: u32,
    pub counter: Counter,
    /// Highest payment that was taken back, which the seller can still claim.
    pub released: u32,
}

/// A change of the records, while no session runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Apply [`skip_chunks`] to the counter. Its gap joins the gaps and the bought chunks.
    Skip { channel: BodyId, to: u64 },
    /// As a skip to `chunk`. That chunk then counts as bought, because the buyer has its batch.
    Pass { channel: BodyId, chunk: u64 },
    /// Continue at chunk `first`. If that `is_live`, it replaces [`Records::interrupted`].
    Move { channel: BodyId, first: u64, is_live: bool },
    /// Store the position as [`Records::interrupted`].
    KeepPosition,
}

/// The final account of a channel that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settled {
    /// Ticks that count as spent.
    pub ticks: u32,
    /// Paid chunks that never arrived. The channel has bought no chunk from `gap.end` on.
    pub gap: Range<u64>,
    /// The value of [`Records::is_outdated`].
    pub is_outdated: bool,
}

impl Records {
    /// Amount spent through the settled and the open channels.
    pub fn spent(&self) -> Amount {
        let open = self.channels.iter().map(|channel| channel.funds().spent.0);
        Amount(open.fold(self.settled.0, u64::saturating_add))
    }

    pub(super) fn channel(&self, id: BodyId) -> Option<&ChannelRecord> {
        self.channels.iter().find(|channel| channel.id == id)
    }
}

impl ChannelRecord {
    /// Joins a channel of the ledger with its stored payments.
    pub const fn new(channel: &Channel, counter: Counter, released: u32) -> Self {
        Self {
            id: channel.id,
            deposit: channel.terms.deposit,
            price: channel.terms.price,
            length: channel.terms.length,
            claimed: channel.claimed,
            counter,
            released,
        }
    }

    /// The amounts of the channel. Claims of payments by a newer copy of the records count too.
    pub(crate) fn funds(&self) -> ChannelFunds {
        ChannelFunds {
            id: self.id,
            deposit: self.deposit,
            spent: self.worth(self.counter.paid.max(self.claimed).into()),
            capacity: self.worth(self.length.into()).min(self.deposit),
            has_full_chain: self.length == CHAIN_MAX,
        }
    }

    /// Whether the channel can pay another tick, or waits for the key of a paid chunk.
    pub(crate) fn can_continue(&self) -> bool {
        let next = self.counter.paid.saturating_add(1);
        self.awaits_key() || (next <= self.length && self.worth(next.into()) <= self.deposit)
    }

    pub(super) const fn awaits_key(&self) -> bool {
        !self.counter.unkeyed.is_empty()
    }

    pub(super) const fn worth(&self, ticks: u64) -> Amount {
        Amount(self.price.0.saturating_mul(ticks))
    }
}

impl Settled {
    /// Settles a channel that paid out `claimed` ticks, if the node still knows that. A newer copy
    /// of the records paid the ticks that this one lacks. `is_per_chunk`: each bought one chunk.
    pub fn of(counter: &Counter, released: u32, claimed: Option<u32>, is_per_chunk: bool) -> Self {
        let keyed = counter.keyed();
        let lacking = counter.lacking();
        // An unclaimed payment without a key has cost nothing, so its chunk is bought again.
        if claimed.is_some_and(|claimed| claimed <= keyed)
            && u64::from(keyed) + counter.exposed() == u64::from(counter.paid)
        {
            return Self { ticks: keyed, gap: lacking..lacking, is_outdated: false };
        }
        // A payment that was taken back can be claimed, but it has bought no chunk.
        let ticks = claimed.unwrap_or(released).max(counter.paid);
        // The chunks of these ticks become a gap, because buying them again would pay twice.
        let unknown_ticks = ticks.saturating_sub(counter.paid.max(released));
        // With another unit, the ticks do not tell how many chunks the newer copy has bought.
        let unknown_chunks = if is_per_chunk { unknown_ticks.into() } else { 0 };
        Self {
            ticks,
            gap: lacking..counter.next.saturating_add(unknown_chunks),
            is_outdated: unknown_ticks > 0 && !is_per_chunk,
        }
    }
}

/// Gives up the chunks below `to` that `counter` lacks, paid or not. The returned gap can be empty.
pub fn skip_chunks(counter: &mut Counter, to: u64) -> Range<u64> {
    let gap = counter.lacking()..to;
    counter.unkeyed.retain(|paid| paid.sequence >= to);
    counter.next = counter.next.max(to);
    gap
}
