//! `weft market subscribe`: buys all streams of a seller with a pattern, and prints their readings.
//!
//! Invariant: as with `buy`, a reading is printed before it is recorded as received.

use std::{path::PathBuf, pin::pin};

use clap::value_parser;
use weft_core::market::{batch::SealLevel, terms::Unit};
use weft_sdk::SubscribeOptions;
use weft_text::parse::parse_level;

use super::buy::ReadingRow;
use crate::{
    args::market::ContextArgs, failure::Failure, output::Output, signals::shutdown_signal,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name or pattern of the streams, such as 'van-4/#'
    pattern: String,
    /// Address or label of the seller, or the name of a partner or of the shop
    #[arg(long, value_name = "WHO")]
    seller: String,
    /// Maximum of the payments of a calendar month (UTC) and all deposits together, in base units.
    /// Must cover the minimum deposit of each stream: 1000 on `weft dev`
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    budget: u64,
    /// Highest price of one unit, in base units. A stream with a higher price waits for a lower one
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    max_price: u64,
    /// Unit of the highest price: reading, 24-bytes, chunk or minute. An offer with another unit
    /// waits, unless that unit is a chunk
    #[arg(long, value_name = "UNIT", default_value = "reading", value_parser = parse_unit)]
    per: Unit,
    /// At the first run, begin with the readings from this time on, such as 2026-12-15 or 7d
    /// [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Stop after this number of readings. Chunks that are paid by then are printed too
    #[arg(long, value_name = "COUNT")]
    limit: Option<u64>,
    /// At the end, ask the seller to return the deposits at once; with --limit 0, only do that
    #[arg(long)]
    refund: bool,
    /// Required signer of the readings: the gateway, the device per batch (batch), or the device
    /// per reading (message)
    #[arg(long, value_name = "LEVEL", default_value = "gateway", value_parser = parse_level)]
    level: SealLevel,
    /// Require that each reading is signed by its sensor: `any`, or its address. An offer that
    /// names no such sensor waits
    #[arg(long, value_name = "ADDRESS")]
    sensor_signature: Option<String>,
    /// Genesis or committee file, as for `buy`
    #[arg(long, value_name = "FILE", conflicts_with = "trust_node")]
    committee: Option<PathBuf>,
    /// Trust the node: do not verify the proofs of batches
    #[arg(long)]
    trust_node: bool,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let mut options = SubscribeOptions::new(args.seller, args.budget, args.max_price);
    options.per = args.per;
    options.since = args.since;
    options.directory = args.context.dir().to_owned();
    options.limit = args.limit;
    options.refund = args.refund;
    options.level = args.level;
    options.sensor_signature = args.sensor_signature;
    options.committee = args.committee;
    options.trust_node = args.trust_node;
    let mut subscription = client.subscribe(&args.pattern, &options).await?;
    let kind = client.node().kind().await?;
    let mut signal = pin!(shutdown_signal());
    let mut is_stopping = false;
    loop {
        tokio::select! {
            signal = &mut signal, if !is_stopping => {
                signal?;
                is_stopping = true;
                subscription.stop();
            }
            next = subscription.next_paid() => {
                let Some((file, bought)) = next? else { return Ok(()) };
                output.value(&ReadingRow::bought(&file.stream, &bought, kind))?;
            }
        }
    }
}

fn parse_unit(text: &str) -> Result<Unit, &'static str> {
    Unit::from_name(text)
        .ok_or("expected reading (also for net-reading), 24-bytes, chunk or minute")
}
