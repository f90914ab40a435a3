//! Bills: the tally of a channel and the lines of ended channels, which a record keeps encoded.

use serde_json::Value;
use weft_core::{time::Time, tx::NetworkId};
use weft_market::bill::{ChannelTally, Entry, Line, Month, Side, Trade, payment_delay, sum_lines};

use super::{
    amount_view, listing,
    record::{counter, paid_chunk},
};
use crate::{
    Answer,
    json::{Argument, hex, object},
    key::{network_kind, parse_address},
};

/// Returns the tally of a channel, whose `paid` ticks have no month.
pub(super) fn open(request: Argument<'_>) -> Answer {
    let (listing, is_net) = listing(request.field("offer"))?;
    let trade = Trade {
        network: NetworkId(request.field("network").array()?),
        side: Side::Buyer,
        account: parse_address(request.field("address").text()?)?,
        partner: listing.seller,
        stream: listing.offer.stream,
        unit: listing.offer.unit,
        is_net,
        price: listing.offer.price,
    };
    let mut tally = ChannelTally::new(trade.clone());
    tally.apply(&Entry::Opened { trade, paid: request.field("paid").index()? });
    Ok(hex(&tally))
}

/// Returns a tally with further entries.
pub(super) fn apply(request: Argument<'_>) -> Answer {
    let mut tally: ChannelTally = request.field("tally").decode()?;
    let now = request.field("now").time()?;
    for fact in request.field("entries").items()? {
        tally.apply(&entry(fact, now)?);
    }
    Ok(hex(&tally))
}

/// Returns the time in ms that a payment waits at the turn of a month.
pub(super) fn delay(now: Argument<'_>) -> Answer {
    Ok(payment_delay(now.time()?).as_millis().into())
}

/// Returns the sum of `lines` and of the lines of `tallies`.
pub(super) fn sum(request: Argument<'_>) -> Answer {
    let lines = request.field("lines").items()?.map(Argument::decode);
    let mut lines = lines.collect::<Answer<Vec<Line>>>()?;
    for tally in request.field("tallies").items()? {
        lines.extend(tally.decode::<ChannelTally>()?.lines());
    }
    Ok(sum_lines(lines).iter().map(hex).collect::<Value>())
}

/// Returns the fields of a line.
pub(super) fn describe(request: Argument<'_>) -> Answer {
    let Line { month, trade, ticks } = request.field("line").decode()?;
    let kind = network_kind(request.field("prefix").text()?)?;
    Ok(object(vec![
        ("month", month.map(|month| month.to_string()).into()),
        ("partner", trade.partner.text(kind).into()),
        ("stream", trade.stream.as_str().into()),
        ("unit", trade.unit_name().into()),
        ("price", amount_view(trade.price)),
        ("paid", ticks.paid.into()),
        ("undelivered", ticks.undelivered.into()),
        ("lapsed", ticks.lapsed.into()),
        ("unconfirmed", ticks.unconfirmed.into()),
    ]))
}

fn entry(fact: Argument<'_>, now: Time) -> Answer<Entry> {
    let [kind, value] = fact.tuple()?;
    let month = Month::of(now);
    Ok(match kind.text()? {
        "paid" => {
            let (counter, _) = counter(value)?;
            Entry::Paid { index: counter.paid, chunks: counter.unkeyed, month }
        }
        "resent" => Entry::Resent { above: value.index()?, month },
        "delivered" => Entry::Delivered(paid_chunk(value)?),
        "claimed" => Entry::Claimed(value.index()?),
        "ended" => Entry::Ended(value.optional().map(Argument::index).transpose()?),
        kind => return Err(format!("unknown entry {kind}").into()),
    })
}
