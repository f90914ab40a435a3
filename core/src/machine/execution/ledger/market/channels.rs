//! Rules of channels. A claim is paid out at once, so a channel contains only the rest.

use alloc::{vec, vec::Vec};

use super::{MarketContext, MarketEffect, ObjectChange, channel, listing, owned};
use crate::{
    address::Address,
    machine::interface::Tables,
    market::{
        objects::{Channel, Ending, Settlement},
        terms::{WITHDRAW_DELAY, may_expire},
    },
    outcome::Outcome,
    tx::{ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim},
    units::Amount,
};

pub(super) fn open(
    context: MarketContext<'_>,
    open: &ChannelOpen,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let listing = listing(&open.offer, context.at.time, tables)?;
    if (open.price, open.payee) != (listing.offer.price, listing.seller) {
        return Err(Outcome::OfferDiffers);
    }
    if !may_expire(open.expiry, context.at.time) {
        return Err(Outcome::BadExpiry);
    }
    if open.deposit < context.dust {
        return Err(Outcome::SmallDeposit);
    }
    let opened = Channel { id: context.id, payer: *context.by, terms: open.clone(), claimed: 0 };
    let object = ObjectChange::channel(None, Some(opened));
    Ok(MarketEffect { locks: open.deposit, object, ..MarketEffect::default() })
}

pub(super) fn top_up(
    context: MarketContext<'_>,
    more: &ChannelTopUp,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let before = channel(&more.channel, context.at, tables)?;
    owned(&before.payer, context)?;
    let mut after = before.clone();
    if more.expiry > before.terms.expiry {
        if !may_expire(more.expiry, context.at.time) {
            return Err(Outcome::BadExpiry);
        }
        after.terms.expiry = more.expiry;
    }
    // An amount beyond the range of numbers exceeds the balance of any account.
    let deposit = before.terms.deposit.checked_add(more.amount.0);
    after.terms.deposit = deposit.ok_or(Outcome::Insufficient)?;
    // The new deposit pays for ticks that were claimed beyond the old one.
    Ok(MarketEffect { locks: more.amount, ..changed(before, after) })
}

pub(super) fn claim(
    context: MarketContext<'_>,
    claim: &ChannelClaim,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let before = channel(&claim.channel, context.at, tables)?;
    let after = claimed(&before, &claim.claim)?;
    if after == before {
        return Ok(MarketEffect::default());
    }
    Ok(changed(before, after))
}

pub(super) fn close(
    context: MarketContext<'_>,
    close: &ChannelClose,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let before = channel(&close.channel, context.at, tables)?;
    owned(&before.terms.payee, context)?;
    let after = match &close.claim {
        Some(claim) => claimed(&before, claim)?,
        None => before.clone(),
    };
    let mut pays = payout(&before, &after);
    pays.push((after.payer, after.rest()));
    let index = context.at.index;
    let time = context.at.time;
    let settled = Settlement { index, time, ending: Ending::Closed, channel: after };
    let object = ObjectChange::channel(Some(before), None);
    Ok(MarketEffect { locks: Amount::ZERO, pays, object, settled: Some(settled) })
}

pub(super) fn withdraw(
    context: MarketContext<'_>,
    request: &ChannelWithdraw,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let before = channel(&request.channel, context.at, tables)?;
    owned(&before.payer, context)?;
    let mut after = before.clone();
    after.terms.expiry = before.terms.expiry.min(context.at.time + WITHDRAW_DELAY);
    Ok(changed(before, after))
}

/// The channel after `claim`. A stale claim is ignored without a check.
fn claimed(channel: &Channel, claim: &Claim) -> Result<Channel, Outcome> {
    if channel.is_stale(claim) {
        return Ok(channel.clone());
    }
    if !channel.holds(claim) {
        return Err(Outcome::BadClaim);
    }
    Ok(Channel { claimed: claim.index, ..channel.clone() })
}

/// Amount that the payee gets when the channel becomes `after`.
fn payout(before: &Channel, after: &Channel) -> Vec<(Address, Amount)> {
    let more = after.paid().0.checked_sub(before.paid().0);
    vec![(after.terms.payee, Amount(more.expect("a payout is never taken back")))]
}

fn changed(before: Channel, after: Channel) -> MarketEffect {
    let pays = payout(&before, &after);
    MarketEffect {
        pays,
        object: ObjectChange::channel(Some(before), Some(after)),
        ..MarketEffect::default()
    }
}
