//! `weft market buy`: buys a stream or a period, and prints each verified reading.
//!
//! Invariant: a reading is printed before it is recorded as received. A crash in between prints it
//! again, without a new payment. Notes go to standard error, so standard output has readings only.

use std::{
    fs::{File, OpenOptions},
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use clap::value_parser;
use tokio::time::{Instant, sleep_until};
use weft_client::host::market::{Budget, PurchasedReading};
use weft_core::{
    market::batch::{Reading, SealLevel},
    units::Amount,
};
use weft_market::buyer::Exposure;
use weft_sdk::{
    ids::ShortId,
    market::{
        period::parse_period,
        purchase::{OfferBuyer, Purchase, parse_level},
    },
    query::time_zone,
};

use super::{ReadingRow, period};
use crate::{
    args::market::{ContextArgs, TrustArgs},
    failure::Failure,
    output::Output,
    signals::shutdown_signal,
};

/// Timeout for the keys of paid chunks after an interrupt.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of the offer, as shown by `weft market list`
    offer: ShortId,
    /// Maximum amount to spend on this offer, in base units, over all runs in one directory. The
    /// unspent part is deposited, so it must reach the minimum balance of an account: 1000 on `weft
    /// dev`
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    #[arg(required_unless_present = "quote")]
    max: Option<u64>,
    /// Buy the stored readings from this time on, such as 2026-12-15 or 7d. States their price
    /// first, buys only what this directory lacks, and returns the rest of the deposit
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
    quote: bool,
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
    /// First chunk to buy, if the seller still has it [default: where this directory stopped, or
    /// the next one]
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
    #[command(flatten)]
    trust: TrustArgs,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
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
    let buyer = OfferBuyer::open(&args.offer, &market, &args.trust.into(), output.notes()).await?;
    if args.quote {
        return period::quote(&buyer, times, output).await;
    }
    if let Some(times) = times {
        let kind = market.node.tips().await?.kind;
        return period::buy(&buyer, times, budget, args.csv, zone, kind, output).await;
    }
    let bought = async { follow(buyer.buy(budget, None).await?, args.limit, table, output).await };
    let bought = bought.await;
    if args.refund {
        for channel in buyer.refund(None).await? {
            output.note(&format!("channel {channel} is closed, and its rest has returned"));
        }
    }
    bought
}

async fn follow(
    mut purchase: Purchase,
    limit: Option<u64>,
    mut table: Option<Table>,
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
        print(&stream, &bought, purchase.stream.blinding(), &mut table, output)?;
        left -= 1;
    }
}

fn print(
    stream: &str,
    bought: &PurchasedReading,
    blinding: Option<&Reading>,
    table: &mut Option<Table>,
    output: Output,
) -> Result<(), Failure> {
    let PurchasedReading { chunk, place, batch, is_proved, ticks, reading } = bought;
    let row = ReadingRow::new(stream, *chunk, *place, reading, batch.to_string());
    let row = row.with_payment(*ticks, *is_proved).with_blinding(blinding);
    if let Some(table) = table {
        table.add(&row)?;
    }
    output.value(&row)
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
