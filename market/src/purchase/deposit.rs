//! Deposits: decides whether a purchase opens a further channel, and with which amount.
//!
//! Invariants:
//! - Without a quote, payments and deposits together stay within the limit. Only after a raise, the
//!   rest of a channel for the lower limit may be locked in addition.
//! - With a quote, a limit that covers the payments suffices. The rests return at the end.
//! - A seller that calls each channel used up cannot make the buyer lock more and more.

use weft_core::{digest::BodyId, market::chain::CHAIN_MAX, units::Amount};

/// The amounts of an open channel that cannot continue.
#[derive(Clone, Copy, Debug)]
pub struct ChannelFunds {
    /// Id of the channel.
    pub id: BodyId,
    /// Locked amount.
    pub deposit: Amount,
    /// Amount paid so far.
    pub spent: Amount,
    /// Amount that the channel can pay in total.
    pub capacity: Amount,
    /// Whether the pay chain has the maximum length.
    pub has_full_chain: bool,
}

/// The facts from which the next deposit follows.
#[derive(Clone, Copy, Debug)]
pub struct DepositRule {
    /// Maximum of all payments for the offer.
    pub limit: Amount,
    /// For a period: all payments for the offer, once the period is bought.
    pub quoted: Option<Amount>,
    /// Price of a tick.
    pub price: Amount,
    /// Minimum deposit of the ledger.
    pub deposit_min: Amount,
    /// Amount spent through settled channels.
    pub settled: Amount,
}

/// The next step of a purchase without a usable channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DepositPlan {
    /// Open a channel. Without a quote, the amount can be below the minimum deposit.
    Open(Amount),
    /// The rest of the limit is locked in this channel until its refund.
    AwaitRefund(BodyId),
    /// The limit allows no further channel. This amount is spent.
    Exhausted(Amount),
}

impl ChannelFunds {
    const fn rest(&self) -> u64 {
        self.deposit.0.saturating_sub(self.spent.0)
    }
}

impl DepositRule {
    /// The limit for the payments of all channels: for a period, no more than its stated price.
    pub fn spend_max(limit: Amount, quoted: Option<Amount>) -> Amount {
        quoted.map_or(limit, |quoted| quoted.min(limit))
    }

    /// Plans the channel that follows the `open` ones.
    pub fn plan(&self, open: &[ChannelFunds]) -> DepositPlan {
        let Amount(limit) = self.limit;
        let Amount(price) = self.price;
        let sum = |of: fn(&ChannelFunds) -> u64| open.iter().map(of).fold(0, u64::saturating_add);
        let paid = sum(|channel| channel.spent.0);
        let spent = self.settled.0.saturating_add(paid);
        // The ledger refuses a smaller deposit, and one below the price would buy nothing.
        let needed = self.deposit_min.0.max(price);
        let payable = Self::spend_max(self.limit, self.quoted).0.saturating_sub(spent);
        // A channel cannot pay beyond its chain, so a higher deposit would only be locked.
        let useful = price.saturating_mul(CHAIN_MAX.into()).min(payable).max(needed);
        let is_quoted = self.quoted.is_some();
        // A rest buys no chunk, so it must not count against the price. A seller gets this
        // exception only by delivering more than it has left locked.
        if is_quoted && payable >= price && sum(ChannelFunds::rest) <= paid {
            return DepositPlan::Open(Amount(useful));
        }
        // The capacity counts, and not the payments: the seller says when a channel is used up.
        let assigned = self.settled.0.saturating_add(sum(|channel| channel.capacity.0));
        if assigned > 0 && limit.saturating_sub(assigned) < price {
            return DepositPlan::Exhausted(Amount(spent));
        }
        // A channel with a full chain has ended at the length of that chain, and not at the limit.
        // Its rest can be large, and must return before it is locked again.
        let full = || open.iter().filter(|channel| channel.has_full_chain);
        let left = limit.saturating_sub(spent);
        let free = full().map(ChannelFunds::rest).fold(left, u64::saturating_sub);
        match full().max_by_key(|channel| channel.rest()) {
            Some(channel) if free < needed && left >= needed => {
                DepositPlan::AwaitRefund(channel.id)
            }
            _ if is_quoted && free >= price => {
                DepositPlan::Open(Amount(free.clamp(needed, useful)))
            }
            _ => DepositPlan::Open(Amount(free.min(useful))),
        }
    }
}
