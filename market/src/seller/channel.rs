//! Served channel: payments, claims and connection of one payment channel, until it is settled.

use weft_core::{
    digest::{BodyId, PayWord},
    market::{
        chain::{self, ClaimPath, LEAF_EVERY},
        objects::Channel,
    },
    time::Time,
    tx::{ChannelClaim, Claim},
    units::Amount,
};

use super::{Connection, Counter, Revenue};
use crate::ledger::{OpenChannel, worth};

/// State of one payment channel.
#[derive(Debug)]
pub(super) struct ServedChannel {
    /// State on the ledger at the last lookup.
    pub(super) channel: Option<Channel>,
    /// Leaf hashes of the pay chain, verified against its root.
    leaves: Vec<[u8; 32]>,
    pub(super) counter: Counter,
    /// Highest index on disk.
    pub(super) durable: u32,
    /// The connection that is served.
    pub(super) connection: Option<Connection>,
    /// Time of the oldest unclaimed payment.
    pub(super) unclaimed_since: Option<Time>,
    /// Index of the claim in flight.
    pub(super) claiming: Option<u32>,
    /// Time of the last claim of this run.
    pub(super) last_claim: Option<Time>,
    /// Whether the buyer has asked for a refund. The close could not claim a later payment.
    pub(super) is_closing: bool,
}

/// The claims of a channel, as last seen on the ledger. They outlast the node's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Collected {
    /// Highest claimed index.
    pub index: u32,
    /// Price of one tick.
    pub price: Amount,
}

impl ServedChannel {
    /// State of a channel without payments.
    pub(super) const fn new(id: BodyId, leaves: Vec<[u8; 32]>) -> Self {
        Self {
            channel: None,
            leaves,
            counter: Counter::new(id),
            durable: 0,
            connection: None,
            unclaimed_since: None,
            claiming: None,
            last_claim: None,
            is_closing: false,
        }
    }

    /// Restores a counter from disk.
    pub(super) fn restore(&mut self, counter: Counter) {
        self.durable = counter.index;
        self.counter = counter;
    }

    /// Updates the state from a lookup on the ledger.
    pub(super) fn update(&mut self, found: &OpenChannel, now: Time) {
        let claimed = found.channel.claimed;
        let before = self.channel.replace(found.channel.clone()).map(|channel| channel.claimed);
        if self.claiming.is_some_and(|index| index <= claimed) {
            self.claiming = None;
        }
        self.unclaimed_since = match self.unclaimed() {
            Amount::ZERO => None,
            // The rest was paid after the last claim.
            _ if before.is_some_and(|before| before < claimed) => Some(now),
            _ => self.unclaimed_since.or(Some(now)),
        };
    }

    /// Whether `word` is the chain's element at `index`, which is above all earlier payments.
    /// Hashes down to the last payment or to the next leaf: at most 257 hashes.
    pub(super) fn holds(&self, channel: &Channel, index: u32, word: &PayWord) -> bool {
        let salt = &channel.terms.salt;
        let last = (self.leaves.len() as u64).saturating_sub(1);
        let Ok(k) = u32::try_from(u64::from(index / LEAF_EVERY).min(last)) else { return false };
        let bottom = k.saturating_mul(LEAF_EVERY);
        let Counter { index: known, word: known_word, .. } = &self.counter;
        if *known > 0 && *known >= bottom {
            return chain::descend(salt, index, word, *known).as_ref() == Some(known_word);
        }
        let reached = chain::descend(salt, index, word, bottom);
        reached.map(|word| chain::leaf(salt, k, &word)).as_ref() == self.leaves.get(k as usize)
    }

    /// Value of the unclaimed payments, limited by the deposit.
    pub(super) fn unclaimed(&self) -> Amount {
        let Some(channel) = &self.channel else { return Amount::ZERO };
        let payable = worth(channel, self.counter.index).min(channel.terms.deposit);
        Amount(payable.0.saturating_sub(channel.paid().0))
    }

    pub(super) fn collected(&self) -> Option<Collected> {
        let channel = self.channel.as_ref()?;
        Some(Collected { index: channel.claimed, price: channel.terms.price })
    }

    /// Claim for all payments. `None` without payments.
    pub(super) fn claim(&self) -> Option<ChannelClaim> {
        let Counter { channel, index, word, .. } = &self.counter;
        let last = (self.leaves.len() as u64).saturating_sub(1);
        let k = u32::try_from(u64::from(index / LEAF_EVERY).min(last)).ok()?;
        let path = ClaimPath::to(&self.leaves, k)?;
        let claim = Claim { index: *index, word: *word, path };
        (*index > 0).then_some(ChannelClaim { channel: *channel, claim })
    }

    pub(super) fn revenue(&self, id: BodyId) -> Revenue {
        Revenue {
            channel: id,
            paid: self.counter.index,
            worth: self.channel.as_ref().map(|channel| worth(channel, self.counter.index)),
            claimed: self.channel.as_ref().map(Channel::paid),
            is_connected: self.connection.is_some(),
        }
    }
}
