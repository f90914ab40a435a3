//! Output of a running seller: its chunks and payments, and its summary at the end.

use serde_json::json;
use weft_sdk::{SaleEvent, SaleSummary};

use crate::{failure::Failure, output::Output};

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
