//! Payment channels: their terms from 64 random bytes, and the drafts that open and change them.

use weft_core::{
    codec::{Decode as _, Reader},
    digest::Salt,
    market::{
        chain::{CHAIN_MAX, PayChain},
        objects::Listing,
    },
    time::{Span, Time},
    tx::{ChannelOpen, ChannelTopUp, ChannelWithdraw, Payload},
    units::{Amount, Sequence},
};

use super::listing;
use crate::{
    Answer,
    json::{Argument, hex},
    seal::UNASSIGNED,
};

/// Time for claims after the expiry.
const GRACE: Span = Span::from_secs(60 * 60);

/// The terms of the channel with the `secret` and `deposit` of `channel`.
pub(super) fn terms(
    listing: &Listing,
    channel: Argument<'_>,
    expiry: Time,
) -> Answer<(ChannelOpen, PayChain)> {
    let random = channel.field("secret").bytes()?;
    let (secret, rest) =
        random.split_first_chunk().ok_or("the secret of a channel is too short")?;
    let salt = Salt::decode(&mut Reader::new(rest))?;
    let deposit = channel.field("deposit").amount()?;
    let price = channel.field("price").amount()?;
    let length = chain_length(deposit, price);
    let chain = PayChain::new(salt, *secret, length).ok_or("the deposit pays for no unit")?;
    let offer = listing.id;
    let payee = listing.seller;
    let root = chain.root();
    let grace = GRACE;
    Ok((ChannelOpen { offer, payee, salt, deposit, price, length, root, expiry, grace }, chain))
}

/// The number of ticks that a channel can pay.
pub(super) fn chain_length(deposit: Amount, price: Amount) -> u32 {
    let ticks = deposit.0.checked_div(price.0).unwrap_or(0);
    u32::try_from(ticks).unwrap_or(CHAIN_MAX).min(CHAIN_MAX)
}

pub(crate) fn draft_open(request: Argument<'_>) -> Answer {
    let (listing, _) = listing(request.field("offer"))?;
    let expiry = request.field("expiry").time()?;
    draft(Payload::ChannelOpen(terms(&listing, request.field("channel"), expiry)?.0), request)
}

/// Drafts a later `expiry` of a channel, or without one its withdrawal.
pub(crate) fn draft_change(request: Argument<'_>) -> Answer {
    let channel = request.field("id").decode()?;
    let payload = match request.field("expiry").optional().map(Argument::time).transpose()? {
        Some(expiry) => {
            Payload::ChannelTopUp(ChannelTopUp { channel, amount: Amount::ZERO, expiry })
        }
        None => Payload::ChannelWithdraw(ChannelWithdraw { channel }),
    };
    draft(payload, request)
}

fn draft(payload: Payload, request: Argument<'_>) -> Answer {
    let draft = UNASSIGNED.payload(Sequence::ZERO, payload)?.time(request.field("time").time()?);
    Ok(hex(draft.expires(request.field("expires").time()?).body()))
}
