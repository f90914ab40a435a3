//! `weft market buy --since`: states the price of a period, buys it, and writes its readings.

use std::{ops::Range, path::PathBuf};

use serde_json::json;
use weft_client::host::{content::decode, machine_time, time_text::TimeZone};
use weft_core::{address::NetworkKind, time::Time};
use weft_job::ExportedReading;
use weft_sdk::{
    Budget, PeriodPrice,
    market::{period::KeptReading, purchase::OfferBuyer},
    text::grouped,
};

use super::ReadingRow;
use crate::{
    failure::Failure, files::destination::Destination, output::Output,
    print::table::wide::write_table,
};

/// Prints the price of `times`, or else of all stored readings.
pub(super) async fn quote(
    buyer: &OfferBuyer,
    times: Option<Range<Time>>,
    output: Output,
) -> Result<(), Failure> {
    let price = buyer.quote(times.unwrap_or(Time::ZERO..machine_time())).await?;
    let value = json!({ "offer": buyer.offer.to_string(), "readings": price.readings,
        "new_readings": price.new_readings, "pruned_readings": price.pruned_readings,
        "price": price.price.to_string(),
        "spent": price.spent.to_string() });
    output.show(&value, || describe(&price))
}

pub(super) async fn buy(
    buyer: &OfferBuyer,
    times: Range<Time>,
    budget: Budget,
    csv: Option<PathBuf>,
    zone: TimeZone,
    kind: NetworkKind,
    output: Output,
) -> Result<(), Failure> {
    // A file that cannot be written costs nothing.
    let table = csv.map(|path| Destination::open(Some(path))).transpose()?;
    let offer = buyer.listing().await?.offer;
    let price = buyer.quote(times.clone()).await?;
    output.note(&describe(&price));
    let stream = offer.stream.as_str();
    let kept = buyer.buy_period(times, price, budget).await?;
    let Some((destination, writer)) = table else {
        return kept.iter().try_for_each(|KeptReading { chunk, place, batch, reading }| {
            output.value(&ReadingRow::new(stream, *chunk, *place, reading, batch.to_string()))
        });
    };
    let issuer = offer.source.text(kind);
    let decoded = kept.iter().flat_map(|KeptReading { reading, .. }| {
        decode(stream, reading.content_type, &reading.bytes, reading.time.as_millis())
    });
    // The wide table has no place on the ledger.
    let readings = decoded.map(|decoded| {
        let stream = stream.to_owned();
        let issuer = issuer.clone();
        ExportedReading { decoded, stream, issuer, commit: 0, leaf: 0, committed: 0 }
    });
    let rows = write_table(readings, &destination, writer, zone, output)?;
    let Some(file) = destination.complete()? else { return Ok(()) };
    let file = file.display().to_string();
    output.show(&json!({ "file": file, "rows": rows }), || format!("wrote {file}: {rows} rows"))
}

fn describe(price: &PeriodPrice) -> String {
    let all = price.readings;
    let new = price.new_readings;
    let amount = grouped(price.price);
    match (all, new) {
        (0, _) => "the seller has no readings in this period".to_owned(),
        (_, 0) => format!("this directory has bought all {all} readings before; the price is 0"),
        _ if new == all => format!("{all} readings, in whole chunks, cost {amount}"),
        _ => format!("{new} of {all} readings, in whole chunks, are new, and cost {amount}"),
    }
}
