//! `weft market buy` and `sample`: print the verified readings of a stream, a period or a sample.
//!
//! Invariant: a reading is printed before it is recorded as received. A crash in between prints it
//! again, without a new payment. Notes go to standard error, so standard output has readings only.

use std::{
    collections::BTreeMap,
    fs::{File, OpenOptions},
    iter,
    ops::Range,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use clap::value_parser;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep_until};
use weft_api::{
    Currency, NodeClient,
    content::{Decoded, foreign},
    machine_time,
    time_text::TimeZone,
};
use weft_core::{
    address::NetworkKind,
    digest::BodyId,
    market::batch::{Reading, SealLevel},
    time::Time,
    tx::ContentType,
    units::Amount,
};
use weft_job::ExportedReading;
use weft_market::{buyer::Exposure, purchase::PeriodPrice};
use weft_readings::signatures::sensor_text;
use weft_sdk::{ids::IdKind, signatures::parse_demand};
use weft_text::{
    format::{grouped, hex, text_or_hex},
    ids::ShortId,
    parse::{parse_level, parse_period, time_zone},
};
use weft_trade::buy::{
    self, Budget, BuyOptions, OfferBuyer, Purchase, PurchasedReading, require_limit, require_proofs,
};

use super::offers::with_money;
use crate::{
    args::market::ContextArgs, failure::Failure, files::destination::Destination, output::Output,
    print::table::wide::write_table, signals::shutdown_signal,
};

/// Timeout for the keys of paid chunks after an interrupt.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of the offer, as shown by `weft market list`
    offer: ShortId,
    /// Maximum amount to spend on this offer, in base units, over all runs. The unspent part is
    /// deposited, so it must reach the minimum balance of an account: 1000 on `weft dev`. For a
    /// period or a finished file, the stated price suffices
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    #[arg(required_unless_present = "quote")]
    max: Option<u64>,
    /// Buy the stored readings from this time on, such as 2026-12-15 or 7d. States their price
    /// first, buys only what you have not bought, and returns the rest of the deposit
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["from", "limit"])]
    since: Option<String>,
    /// End of that period, exclusive [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["from", "limit"])]
    until: Option<String>,
    /// Read and write times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    local: bool,
    /// Only state the price of the period, or of all stored readings; locks nothing
    #[arg(long, conflicts_with_all = ["from", "limit", "csv", "refund"])]
    pub(super) quote: bool,
    /// At the end, ask the seller to return the rest of the deposit at once
    #[arg(long)]
    refund: bool,
    /// Most that you can lose to a dishonest seller, in base units [default: price of one chunk]
    #[arg(long, value_name = "AMOUNT")]
    exposure: Option<u64>,
    /// Required signer of the readings: the gateway, the device per batch (batch), or the device
    /// per reading (message)
    #[arg(long, value_name = "LEVEL", default_value = "gateway", value_parser = parse_level)]
    level: SealLevel,
    /// Require that each reading is signed by its sensor: `any`, or its address. The signatures
    /// that an offer promises are verified in any case
    #[arg(long, value_name = "ADDRESS", conflicts_with = "quote")]
    sensor_signature: Option<String>,
    /// First chunk to buy, if the seller still has it [default: where the last run stopped, or
    /// the next one; a finished file is bought whole]
    #[arg(long, value_name = "CHUNK")]
    from: Option<u64>,
    /// Stop after this number of readings. If the last chunk has more, the next run prints the
    /// whole chunk
    #[arg(long, value_name = "COUNT")]
    limit: Option<u64>,
    /// Also append the readings to this CSV file. A period replaces the file with a table like that
    /// of `weft export`, and prints no readings
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    /// Genesis or committee file; that committee or a successor must certify each batch before its
    /// payment [default: that of `weft committee trust`, or else the genesis that the node reported
    /// at the first run]
    #[arg(long, value_name = "FILE", conflicts_with = "trust_node")]
    committee: Option<PathBuf>,
    /// Trust the node: do not verify the proofs of batches
    #[arg(long)]
    trust_node: bool,
    #[command(flatten)]
    pub(super) context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let zone = time_zone(args.local)?;
    let times = parse_period(args.since.as_deref(), args.until.as_deref(), &zone)?;
    let table = args.csv.as_deref().filter(|_| times.is_none()).map(Table::open).transpose()?;
    let budget = Budget {
        exposure: args.exposure.map_or(Exposure::OneChunk, |most| Exposure::AtMost(Amount(most))),
        level: args.level,
        from: args.from,
        readings: args.limit,
        ..Budget::of(args.max.unwrap_or_default())
    };
    let mut options = BuyOptions::new(budget.max);
    options.budget = budget;
    options.directory = args.context.dir().to_owned();
    options.committee = args.committee;
    options.trust_node = args.trust_node;
    let demand = parse_demand(args.sensor_signature.as_deref())?;
    let buyer = client.internal().buyer(&args.offer, &options, demand).await?;
    let node = client.node();
    if args.quote {
        return quote(&buyer, node, times, output).await;
    }
    let kind = node.kind().await?;
    if let Some(times) = times {
        return buy_period(&buyer, node, times, args.csv, zone, kind, output).await;
    }
    let file = if args.from.is_none() { buyer.quote_file().await? } else { None };
    let mut whole = None;
    if let Some(price) = &file {
        let currency = node.currency().await;
        output.note(&format!("the offer is a finished file: {}", describe(price, &currency)));
        require_proofs(price)?;
        if args.limit.is_none() {
            require_limit(price, &budget)?;
            whole = Some((buyer.listing().await?, price.clone()));
        }
    }
    let bought = async { follow(buyer.buy(file).await?, args.limit, table, kind, output).await };
    let bought = bought.await;
    if args.refund || (whole.is_some() && bought.is_ok()) {
        for channel in buyer.refund(None).await? {
            output.note(&format!("channel {channel} is closed, and its rest has returned"));
        }
    }
    bought?;
    if let Some((listing, price)) = whole {
        buyer.require_delivery(&listing, &price).await?;
    }
    Ok(())
}

async fn follow(
    mut purchase: Purchase,
    limit: Option<u64>,
    mut table: Option<Table>,
    kind: NetworkKind,
    output: Output,
) -> Result<(), Failure> {
    let stream = purchase.stream.listing().offer.stream.as_str().to_owned();
    let mut asked = pin!(shutdown_signal());
    let mut left = limit.unwrap_or(u64::MAX);
    let mut deadline = None;
    if left == 0 {
        purchase.stream.stop();
    }
    loop {
        let bought = tokio::select! {
            asked = &mut asked, if deadline.is_none() => {
                asked?;
                purchase.stream.stop();
                deadline = Some(Instant::now() + STOP_TIMEOUT);
                continue;
            }
            () = wait_for(deadline) => return Ok(()),
            bought = purchase.next() => bought?,
        };
        // After the limit the chunk is not confirmed, so the next run prints all its readings.
        let Some(bought) = bought.filter(|_| left > 0) else { return Ok(()) };
        let row = ReadingRow::bought(&stream, &bought, kind);
        if let Some(table) = &mut table {
            table.add(&row)?;
        }
        output.value(&row)?;
        left -= 1;
    }
}

/// CSV file for appending readings.
struct Table(csv::Writer<File>, PathBuf);

impl Table {
    fn open(path: &Path) -> Result<Self, Failure> {
        let wrong = |error: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot write {}: {error}", path.display()))
        };
        let file = OpenOptions::new().append(true).create(true).open(path);
        let file = file.map_err(|error| wrong(&error))?;
        let is_new = file.metadata().map_err(|error| wrong(&error))?.len() == 0;
        let mut table = Self(csv::Writer::from_writer(file), path.to_owned());
        if is_new {
            table.write(&ReadingRow::COLUMNS.map(str::to_owned))?;
        }
        Ok(table)
    }

    fn add(&mut self, row: &ReadingRow) -> Result<(), Failure> {
        self.write(&row.columns())
    }

    /// Writes and flushes a whole row, so that other readers of the file see no partial row.
    fn write(&mut self, row: &[String]) -> Result<(), Failure> {
        let written = self.0.write_record(row).and_then(|()| Ok(self.0.flush()?));
        written
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", self.1.display())))
    }
}

async fn wait_for(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Prints the price of `times`, or else of all stored readings.
async fn quote(
    buyer: &OfferBuyer,
    node: &NodeClient,
    times: Option<Range<Time>>,
    output: Output,
) -> Result<(), Failure> {
    let price = buyer.quote(times.unwrap_or(Time::ZERO..machine_time())).await?;
    let value = json!({ "offer": buyer.offer.to_string(), "readings": price.readings,
        "new_readings": price.new_readings, "pruned_readings": price.pruned_readings,
        "price": price.price.to_string(),
        "spent": price.spent.to_string() });
    let currency = node.currency().await;
    output.show(&value, || describe(&price, &currency))
}

async fn buy_period(
    buyer: &OfferBuyer,
    node: &NodeClient,
    times: Range<Time>,
    csv: Option<PathBuf>,
    zone: TimeZone,
    kind: NetworkKind,
    output: Output,
) -> Result<(), Failure> {
    // A file that cannot be written costs nothing.
    let table = csv.map(|path| Destination::open(Some(path))).transpose()?;
    let offer = buyer.listing().await?.offer;
    let price = buyer.quote(times.clone()).await?;
    output.note(&describe(&price, &node.currency().await));
    let stream = offer.stream.as_str();
    let kept = buyer.buy_period(times.clone(), price).await?;
    let signed = kept.iter().filter(|one| one.mark.sensor().is_some()).count();
    if signed > 0 {
        output.note(&format!(
            "the sensor's signature is verified for {signed} of {} readings",
            kept.len()
        ));
    }
    let Some((destination, writer)) = table else {
        for bought in &kept {
            output.value(&ReadingRow::bought(stream, bought, kind))?;
        }
        return Ok(());
    };
    let issuer = offer.source.text(kind);
    // The wide table has no place on the ledger.
    let readings = sorted_rows(stream, &kept, &times).map(|decoded| {
        let stream = stream.to_owned();
        let issuer = issuer.clone();
        ExportedReading { decoded, stream, issuer, commit: 0, leaf: 0, committed: 0 }
    });
    let rows = write_table(readings, &destination, writer, zone, output)?;
    let Some(file) = destination.complete()? else { return Ok(()) };
    let file = file.display().to_string();
    output.show(&json!({ "file": file, "rows": rows }), || format!("wrote {file}: {rows} rows"))
}

/// The rows at `times` in the order of their times. `kept` is sorted by its first rows, so only
/// the readings that overlap in time are decoded at once.
fn sorted_rows<'a>(
    stream: &'a str,
    kept: &'a [PurchasedReading],
    times: &'a Range<Time>,
) -> impl Iterator<Item = Decoded> + 'a {
    let mut readings = kept.iter();
    let mut waiting = BTreeMap::<(u64, _, _), _>::new();
    // No reading that is still encoded has an earlier row.
    let mut horizon_ms = 0;
    iter::from_fn(move || {
        while waiting.first_key_value().is_none_or(|((time_ms, ..), _)| *time_ms >= horizon_ms) {
            let Some(bought) = readings.next() else { break };
            let rows = bought.rows_at(stream, times);
            horizon_ms = rows.iter().map(|row| row.time).min().unwrap_or(horizon_ms);
            let arrival = (bought.chunk, bought.place, readings.len());
            for (index, row) in rows.into_iter().enumerate() {
                waiting.insert((row.time, arrival, index), row);
            }
        }
        waiting.pop_first().map(|(_, row)| row)
    })
}

fn describe(price: &PeriodPrice, currency: &Currency) -> String {
    let all = price.readings;
    let new = price.new_readings;
    let amount = with_money(currency.amount(grouped(price.price)), price.price.0, currency);
    let unproved = price.pruned_readings;
    let mut parts = vec![match (all, new) {
        (0, _) if unproved > 0 => "no reading can be bought at this node".to_owned(),
        (0, _) => "the seller has no readings in this period".to_owned(),
        (_, 0) => format!("you have bought all {all} readings before; the price is 0"),
        _ if new == all => format!("{all} readings, in whole chunks, cost {amount}"),
        _ => format!("{new} of {all} readings, in whole chunks, are new, and cost {amount}"),
    }];
    if new > 0 && price.spent.0 > 0 {
        parts.push(format!("with earlier purchases, that needs --max {}", price.limit().0));
    }
    if unproved > 0 {
        parts.push(format!(
            "the seller has {unproved} further readings without a proof, which need an archive node"
        ));
    }
    parts.join("; ")
}

#[derive(Debug, clap::Args)]
pub(crate) struct SampleArgs {
    /// Id of the offer, as shown by `weft market list`
    offer: ShortId,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn sample(args: SampleArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let offer: BodyId = IdKind::Offer.resolve(&args.offer, client.node()).await?;
    let account = client.market_account().await?;
    let stream = client.node().offer(offer).await?.offer.stream;
    account.lock.share().await?;
    let terms = buy::sample(offer, &*account.ledger).await?;
    for sample in &terms.chunks {
        let blinding = sample.chunk.readings().get(sample.chunk.without_blinding().len());
        for (place, reading) in sample.chunk.without_blinding().iter().enumerate() {
            let row =
                ReadingRow::new(&stream, sample.sequence, place, reading, sample.batch.to_string());
            output.value(&row.with_blinding(blinding))?;
        }
    }
    let count = terms.chunks.len();
    let quote = terms.quote;
    let price = client.node().currency().await.amount(quote.price);
    let unit = quote.unit.name();
    let chunks = match quote.next.checked_sub(1) {
        Some(last) if quote.first <= last => format!("chunks {} to {last}", quote.first),
        _ => "no chunks yet".to_owned(),
    };
    output.note(&format!("{count} sample chunks; price: {price} per {unit}; for sale: {chunks}"));
    Ok(())
}

/// Reading with its position in the stream. The names of the fields are part of the interface.
#[derive(Debug, Serialize)]
pub(super) struct ReadingRow {
    /// Name of the stream.
    stream: String,
    /// Sequence of the chunk.
    chunk: u64,
    /// Position in the chunk, from 0.
    place: usize,
    /// Time of the measurement, in ms since the Unix epoch.
    time: u64,
    /// Name or number of the content type.
    content_type: String,
    /// Content, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Other content, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// Body that contains the chunk's batch, for `weft proof`.
    batch: String,
    /// Total number of ticks paid, including this chunk; absent for a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    ticks: Option<u32>,
    /// Whether the committee's proof of the batch was verified; absent for a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    proved: Option<bool>,
    /// `signed`, `undated` or `unsigned`; absent for a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<&'static str>,
    /// Address of the sensor whose signature was verified.
    #[serde(skip_serializing_if = "Option::is_none")]
    sensor: Option<String>,
    /// Random bytes that end the chunk, in hexadecimal, for `weft agree evidence`; only at place 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    blinding: Option<String>,
}

impl ReadingRow {
    /// Column names of [`Self::columns`].
    const COLUMNS: [&'static str; 6] =
        ["time", "stream", "chunk", "place", "content_type", "value"];

    /// Creates the row of a sample reading at `place` in `chunk`.
    fn new(stream: &str, chunk: u64, place: usize, reading: &Reading, batch: String) -> Self {
        let ContentType(number) = reading.content_type;
        let name = reading.content_type.name();
        let (text, data) = text_or_hex(&reading.bytes);
        Self {
            stream: stream.to_owned(),
            chunk,
            place,
            time: reading.time.as_millis(),
            content_type: name.map_or_else(|| number.to_string(), str::to_owned),
            text,
            data,
            batch,
            ticks: None,
            proved: None,
            signature: None,
            sensor: None,
            blinding: None,
        }
    }

    /// Creates the row of a bought reading, with its payment and the check of its signature.
    pub(super) fn bought(stream: &str, bought: &PurchasedReading, kind: NetworkKind) -> Self {
        let batch = bought.batch.to_string();
        let row = Self {
            ticks: bought.ticks,
            proved: bought.is_proved,
            signature: Some(bought.mark.name()),
            sensor: sensor_text(bought.mark, kind),
            ..Self::new(stream, bought.chunk, bought.place, &bought.reading, batch)
        };
        row.with_blinding(bought.blinding.as_deref())
    }

    fn with_blinding(self, blinding: Option<&Reading>) -> Self {
        Self { blinding: blinding.filter(|_| self.place == 0).map(|it| hex(&it.bytes)), ..self }
    }

    /// Values for a CSV file.
    fn columns(&self) -> [String; 6] {
        let value = self.text.as_ref().or(self.data.as_ref()).cloned().unwrap_or_default();
        let chunk = self.chunk.to_string();
        let place = self.place.to_string();
        let stream = self.stream.clone();
        [self.time.to_string(), stream, chunk, place, self.content_type.clone(), value]
            .map(|text| foreign::cell(&text).into())
    }
}
