//! C17: limits of the losses of buyer and seller, whatever crashed (docs/spec/market.md).
//!
//! Left out on purpose: a fraudulent seller. The buyer's risk is then the same exposure, which the
//! tests of `weft-market` check.

use super::{Rule, Violation, expect};

/// Amounts at stake of both sides, in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stakes {
    /// Highest payment that left the buyer.
    pub sent: u32,
    /// Highest payment on the buyer's disk.
    pub paid: u32,
    /// Highest payment on the seller's disk.
    pub written: u32,
    /// Price of the chunks whose readings the user has.
    pub opened: u32,
    /// Exposure of the buyer: the price of one chunk.
    pub risk: u32,
}

/// C17, at any time before the channel is closed.
pub fn within_limits(stakes: &Stakes) -> Result<(), Violation> {
    let Stakes { sent, paid, written, opened, risk } = *stakes;
    let at_most = |lost: u32, limit: u32, what: &str| {
        expect(Rule::C17Losses, lost <= limit, || format!("{what}: {lost} ticks of {stakes:?}"))
    };
    at_most(sent.saturating_sub(opened), risk, "the buyer paid without receiving readings")?;
    at_most(sent.saturating_sub(written), risk, "the seller lost a payment")?;
    at_most(opened.saturating_sub(written), 0, "the seller delivered keys that it cannot claim")?;
    at_most(sent.saturating_sub(paid), 0, "the buyer lost its payment record and may pay twice")
}

/// C17, for a channel that was closed with `claimed` ticks: everything delivered was claimed, and
/// nothing that was not paid.
pub fn closed_as_paid(stakes: &Stakes, claimed: u32) -> Result<(), Violation> {
    let holds = (stakes.opened..=stakes.sent).contains(&claimed);
    expect(Rule::C17Losses, holds, || format!("{claimed} ticks claimed, with {stakes:?}"))
}
