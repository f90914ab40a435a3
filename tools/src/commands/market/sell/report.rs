//! Output of `weft market sell`: the offers, their events, and the summary.

use serde_json::json;
use weft_client::host::NodeClient;
use weft_sdk::{Sale, SaleEvent, SaleSummary};

use crate::{failure::Failure, output::Output};

pub(super) async fn show_offer(
    sale: &Sale,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let id = sale.offer();
    let offer = &sale.listing().offer;
    let has_history = sale.is_private();
    // The path of this program is valid only on this machine.
    let path = std::env::args().next().filter(|_| !sale.advertiser().is_real());
    let weft = path.unwrap_or_else(|| "weft".to_owned());
    let max = offer.price.0.saturating_mul(10).max(1_000);
    let from = if has_history { " --from 0" } else { "" };
    let buy = format!("{weft} market buy {id} --max {max}{from}");
    let buy = sale.advertiser().with_node(node, &buy).await;
    let stream = offer.stream.as_str();
    let price = offer.price;
    let unit = sale.unit();
    let value = json!({ "event": "open", "offer": id.to_string(), "stream": stream,
        "price": price.to_string(), "unit": unit, "endpoint": offer.endpoint.to_string(),
        "addresses": offer.addresses, "url": sale.url(), "buy": buy });
    output.show(&value, || {
        format!("selling {stream:?} for {price} per {unit}; command for buyers:\n  {buy}")
    })
}

/// `stream` names the sale in a seller of many, whose text has no line per chunk or payment.
pub(super) fn show_event(
    event: SaleEvent,
    stream: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let (mut value, text) = match event {
        SaleEvent::Published { chunk, readings, batch, .. } => (
            json!({ "event": "published", "chunk": chunk, "readings": readings,
                "batch": batch.to_string() }),
            format!("chunk {chunk}: {readings} readings for sale"),
        ),
        SaleEvent::Paid { channel, ticks, .. } => (
            json!({ "event": "paid", "channel": channel.to_string(), "ticks": ticks }),
            format!("paid: {ticks} units in total by channel {channel}"),
        ),
        SaleEvent::Claimed { channel, ticks, amount, .. } => (
            json!({ "event": "claimed", "channel": channel.to_string(), "ticks": ticks,
                "paid_out": amount.to_string() }),
            format!("collected: {ticks} paid units of channel {channel}, {amount} paid out"),
        ),
        _ => return Ok(()),
    };
    let Some((stream, fields)) = stream.zip(value.as_object_mut()) else {
        return output.show(&value, || text);
    };
    if !output.is_json() && !matches!(event, SaleEvent::Claimed { .. }) {
        return Ok(());
    }
    fields.insert("stream".to_owned(), stream.into());
    output.show(&value, || format!("{stream:?}: {text}"))
}

pub(super) fn show_summary(sales: &[SaleSummary], output: Output) -> Result<(), Failure> {
    let channels: usize = sales.iter().map(|sale| sale.channels).sum();
    let ticks: u64 = sales.iter().map(|sale| sale.ticks).sum();
    let unclaimed: u64 = sales.iter().map(|sale| sale.unclaimed).sum();
    let value = json!({ "event": "summary", "channels": channels, "ticks": ticks.to_string(),
        "unclaimed": unclaimed.to_string() });
    output.show(&value, || {
        let ticks = ticks.saturating_sub(unclaimed);
        format!("stopped: payments for {ticks} units from {channels} channels collected")
    })
}
