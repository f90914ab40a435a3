//! Calls of a buyer. The program confirms each bought reading before its purchase continues.

use std::{num::NonZeroU64, path::PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weft_sdk::{
    Bill, BillOptions, BoughtReading, BuyOptions, Client, Decoded, DetailedOffer, Error,
    OfferSearch, SubscribeOptions,
};
use weft_text::{
    argument::parse_required,
    parse::{parse_amount, parse_level},
};
use weft_trade::sell::parse_unit;

use super::caller::{Caller, parse_some};

#[derive(Deserialize)]
pub(crate) struct Args {
    offer: String,
    max_spend: String,
    directory: Option<PathBuf>,
    first_chunk: Option<u64>,
    limit: Option<NonZeroU64>,
    level: String,
    sensor_signature: Option<String>,
    committee: Option<PathBuf>,
    since: Option<String>,
    until: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct SubscribeArgs {
    pattern: String,
    seller: String,
    budget: String,
    max_price: String,
    per: String,
    since: Option<String>,
    directory: Option<PathBuf>,
    limit: Option<u64>,
    refund: bool,
    sensor_signature: Option<String>,
    level: String,
    committee: Option<PathBuf>,
}

#[derive(Deserialize)]
pub(crate) struct SearchArgs {
    stream: Option<String>,
    words: String,
    unit: Option<String>,
    near: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct QuoteArgs {
    offer: String,
    directory: Option<PathBuf>,
    since: Option<String>,
    until: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct BillArgs {
    directory: Option<PathBuf>,
    month: Option<String>,
    partner: Option<String>,
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    decoded: Decoded,
    stream: &'a str,
    issuer: &'a str,
    body: String,
    chunk: u64,
    place: usize,
    signature: &'a str,
    sensor: Option<&'a str>,
}

pub(crate) async fn buy(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let invalid = |name| move |error: String| Error::usage(error).during(name);
    let mut options = BuyOptions::new(parse_amount(&args.max_spend).map_err(invalid("max_spend"))?);
    options.budget.level = parse_level(&args.level).map_err(invalid("level"))?;
    options.budget.from = args.first_chunk;
    options.budget.readings = args.limit.map(NonZeroU64::get);
    options.directory = args.directory.unwrap_or_default();
    options.committee = args.committee;
    options.since = args.since;
    options.until = args.until;
    options.sensor_signature = args.sensor_signature;
    let mut purchase = client.buy(&args.offer, &options).await?;
    while let Some(reading) = purchase.next().await? {
        deliver(reading, caller).await?;
    }
    Ok(())
}

pub(crate) async fn subscribe(
    client: &Client,
    args: SubscribeArgs,
    caller: &Caller,
) -> Result<(), Error> {
    let budget = parse_required("budget", &args.budget, parse_amount)?;
    let max_price = parse_required("max_price", &args.max_price, parse_amount)?;
    let mut options = SubscribeOptions::new(args.seller, budget, max_price);
    options.per = parse_required("per", &args.per, parse_unit)?.0;
    options.since = args.since;
    options.directory = args.directory.unwrap_or_default();
    options.limit = args.limit;
    options.refund = args.refund;
    options.level = parse_required("level", &args.level, parse_level)?;
    options.committee = args.committee;
    options.sensor_signature = args.sensor_signature;
    let mut subscription = client.subscribe(&args.pattern, &options).await?;
    while let Some(reading) = subscription.next().await? {
        deliver(reading, caller).await?;
    }
    Ok(())
}

pub(crate) async fn offers(client: &Client, args: SearchArgs) -> Result<Vec<DetailedOffer>, Error> {
    let mut search = OfferSearch::default();
    search.near = parse_some("near", args.near.as_deref())?;
    search.stream = args.stream;
    search.words = args.words;
    search.unit = args.unit;
    client.search_offers(&search).await
}

pub(crate) async fn quote(client: &Client, args: QuoteArgs) -> Result<Value, Error> {
    let mut options = BuyOptions::new(0);
    options.directory = args.directory.unwrap_or_default();
    options.since = args.since;
    options.until = args.until;
    let price = client.quote(&args.offer, &options).await?;
    Ok(json!({ "readings": price.readings, "new_readings": price.new_readings,
        "price": price.price.0, "spent": price.spent.0 }))
}

pub(crate) async fn bill(client: &Client, args: BillArgs) -> Result<Bill, Error> {
    let mut options = BillOptions::default();
    options.directory = args.directory;
    options.month = args.month;
    options.partner = args.partner;
    client.bill(&options).await
}

pub(crate) async fn refund(
    client: &Client,
    offer: &str,
    directory: PathBuf,
) -> Result<Value, Error> {
    Ok(client.refund(offer, &directory).await?.iter().map(ToString::to_string).collect())
}

/// Returns once the program has processed all rows of `reading`.
async fn deliver(reading: BoughtReading, caller: &Caller) -> Result<(), Error> {
    let BoughtReading { decoded, ref stream, ref issuer, body, chunk, place, signature, .. } =
        reading;
    let sensor = reading.sensor.as_deref();
    for decoded in decoded {
        let body = body.to_string();
        caller.item(Row { decoded, stream, issuer, body, chunk, place, signature, sensor }).await?;
    }
    caller.confirm().await
}
