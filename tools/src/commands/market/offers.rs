//! `weft market list` and `end`: search the offers by words, unit and area, and end an own one.

use std::{collections::BTreeSet, path::Path, time::Duration};

use futures_util::future::join_all;
use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;
use weft_api::{
    Currency, DetailedOffer, ListedOffer, OfferActivity, StreamFilter, content::foreign,
};
use weft_core::{address::NetworkKind, tx::StreamName, units::Amount};
use weft_sdk::{Area, Client, Error, OfferSearch, OfferSensor, Profile};
use weft_text::{
    format::{date, grouped, price_unit, quote, span},
    labels::labelled,
};

use crate::{
    args::market::ContextArgs,
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    target::Target,
    time::now_ms,
};

/// Time in which each of several shops must answer.
const SHOP_TIME: Duration = Duration::from_secs(15);

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Words that title, stream, fields or description must have, such as temperature
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Show only offers with a field in this unit, such as Cel or °C
    #[arg(long, value_name = "UNIT")]
    unit: Option<String>,
    /// Show only offers within KM of a place, the nearest first [default KM: 50]
    #[arg(long, value_name = "LAT,LON[,KM]", allow_hyphen_values = true)]
    near: Option<Area>,
    /// Show only offers of the stream with this name
    #[arg(long, value_name = "NAME")]
    stream: Option<String>,
    /// Show only offers of streams with this pattern, such as 'hall/#'
    #[arg(long, value_name = "PATTERN")]
    pattern: Option<StreamFilter>,
    /// Show only offers of this seller: an address or a label
    #[arg(long, value_name = "ADDRESS")]
    seller: Option<String>,
    /// Search these shops in place of --node; can be repeated, or separated by commas
    #[arg(long, value_name = "URL", env = "WEFT_SHOPS", value_delimiter = ',')]
    shop: Vec<String>,
    #[command(flatten)]
    context: ContextArgs,
}

/// The answer of one node or shop.
struct Found {
    offers: Vec<DetailedOffer>,
    currency: Currency,
}

pub(crate) async fn list(args: ListArgs, output: Output) -> Result<(), Failure> {
    let count = if args.shop.is_empty() {
        let Found { offers, currency } = search(&args, &args.context.target, output).await?;
        for offer in &offers {
            output.show(offer, || describe(offer, args.near, &currency))?;
        }
        if !offers.is_empty() {
            note_credit(&args, &currency, output);
        }
        offers.len()
    } else {
        list_shops(&args, output).await?
    };
    let is_search = !args.words.is_empty() || args.unit.is_some() || args.near.is_some();
    match (count, is_search) {
        (0, true) => output.note("no offers match; omit a word, or widen --near"),
        (0, false) => output.note("no offers found; `weft market sell` creates one"),
        _ => {}
    }
    Ok(())
}

async fn search(args: &ListArgs, target: &Target, output: Output) -> Result<Found, Failure> {
    let client = target.library(None, output)?;
    let mut wanted = OfferSearch::default();
    if let Some(text) = &args.seller {
        wanted.seller = Some(client.internal().seller(text).await?);
    }
    wanted.words = args.words.join(" ");
    wanted.unit.clone_from(&args.unit);
    wanted.near = args.near;
    wanted.stream.clone_from(&args.stream);
    wanted.pattern.clone_from(&args.pattern);
    let offers = client.search_offers(&wanted).await?;
    Ok(Found { offers, currency: client.node().currency().await })
}

/// Asks all shops at once, and fails only if none answers. Returns the number of offers.
async fn list_shops(args: &ListArgs, output: Output) -> Result<usize, Failure> {
    let mut urls = Vec::from_iter(args.shop.iter().map(|text| shop_url(text)));
    let mut seen = BTreeSet::new();
    urls.retain(|url| seen.insert(url.clone()));
    let answers = urls.iter().map(async |url| {
        // A token of the own node must not reach strangers.
        let target = Target { node: url.clone(), token: None, ..args.context.target.clone() };
        let silent = |_| Failure::new(Exit::Unreachable, "it does not answer in time");
        timeout(SHOP_TIME, search(args, &target, output)).await.map_err(silent)?
    });
    let mut shops = Vec::new();
    for (url, answer) in urls.iter().zip(join_all(answers).await) {
        match answer {
            Ok(found) => shops.push((url, found)),
            Err(failure) => output.note(&format!("warning: left out {url}: {}", failure.cause())),
        }
    }
    if shops.is_empty() {
        return Err(Failure::new(Exit::Unreachable, "no shop has answered")
            .next("check each --shop; a site's shop is at http://HOST:4885"));
    }
    let mut all = Vec::new();
    for (url, Found { offers, currency }) in &shops {
        all.extend(offers.iter().map(|offer| (url, offer, currency)));
    }
    if let Some(area) = args.near {
        let km = |it: &DetailedOffer| it.described().1.place.map(|it| area.centre.distance_km(it));
        all.sort_by_cached_key(|(_, offer, _)| km(offer).map(f64::to_bits));
    }
    for (node, offer, currency) in &all {
        output.show(&AtShop { offer, node }, || {
            format!("{}\n  buy with --node {}", describe(offer, args.near, currency), quote(node))
        })?;
    }
    Ok(all.len())
}

/// An offer with the URL of its shop.
#[derive(Serialize)]
struct AtShop<'a> {
    #[serde(flatten)]
    offer: &'a DetailedOffer,
    node: &'a str,
}

/// The URL of a shop, also from that of its market page.
fn shop_url(text: &str) -> String {
    let url = text.trim().split('#').next().unwrap_or_default().trim_end_matches('/');
    match url.strip_suffix("/market") {
        Some(shop) if !shop.ends_with('/') => shop.to_owned(),
        _ => url.to_owned(),
    }
}

/// Tells a visitor how to get the credit of the shop.
fn note_credit(args: &ListArgs, currency: &Currency, output: Output) {
    let Some(shop) = &currency.account else { return };
    let kind = if shop.starts_with('t') { NetworkKind::Test } else { NetworkKind::Public };
    let signer = SignerArgs { key: args.context.key.clone(), target: args.context.target.clone() };
    match signer.address() {
        Ok(own) => {
            if let Some(advice) = currency.top_up_advice(&own.text(kind)) {
                output.note(&format!("to top up your balance, {advice}"));
            }
        }
        Err(_) => output.note("prices are in prepaid credit; `weft address` shows how to get it"),
    }
}

fn describe(detailed: &DetailedOffer, near: Option<Area>, currency: &Currency) -> String {
    let ListedOffer { id, seller, offer, .. } = &detailed.listed;
    let (text, profile) = detailed.described();
    let sample = match offer.sample_readings {
        0 => "no sample".to_owned(),
        count => format!("free sample of {count} readings"),
    };
    let title = &offer.title;
    let stream = &offer.stream;
    let price = with_money(currency.amount(offer.price), offer.price, currency);
    let unit = price_unit(&offer.unit);
    let expiry = date(offer.expiry);
    let stream = if title == stream { String::new() } else { format!("  stream {stream:?}") };
    let claims = claims(&profile, near).join("; ");
    let shop = currency.facts(seller, offer.price, None).unwrap_or_default();
    let name = shop.seller.map(|name| format!(", shop {name:?}")).unwrap_or_default();
    let contact = shop.contact.map(|it| format!(", contact {it:?}")).unwrap_or_default();
    let lines = [
        Some(format!("{id}  {title:?}{stream}")),
        (!text.is_empty()).then(|| format!("{text:?}")),
        Some(format!("{price} per {unit}, {sample}, expires {expiry}")),
        detailed.activity.map(|it| activity(it, currency)),
        profile.sensor.as_ref().map(|it| signer(it, detailed.manufacturer.as_deref())),
        (!claims.is_empty()).then(|| format!("claimed by the seller: {claims}")),
        Some(format!("seller {}{name}{contact}", labelled(seller))),
    ];
    Vec::from_iter(lines.into_iter().flatten()).join("\n  ")
}

fn activity(activity: OfferActivity, currency: &Currency) -> String {
    let age = span(now_ms().saturating_sub(activity.committed));
    let per_day = activity
        .price_per_day
        .map(|it| with_money(currency.amount(grouped(Amount(it))), it, currency));
    let per_day = per_day.map(|price| format!(", about {price} per day"));
    let reading = match now_ms().checked_sub(activity.last_reading) {
        Some(age_ms) => format!("of {} ago", span(age_ms)),
        None => format!("dated {}", date(activity.last_reading)),
    };
    let per_day = per_day.unwrap_or_default();
    format!("on the ledger: newest batch {age} ago, with a last reading {reading}{per_day}")
}

fn signer(sensor: &OfferSensor, manufacturer: Option<&str>) -> String {
    let share = if sensor.partial { "some readings are" } else { "each reading is" };
    let voucher = match manufacturer {
        Some(address) => format!("the manufacturer {}", labelled(address)),
        None => "no manufacturer".to_owned(),
    };
    format!(
        "{share} signed by the sensor {}, which buyers verify\n  {voucher} vouches for that key; \
         signatures do not prove completeness",
        labelled(&foreign::line(&sensor.address))
    )
}

pub(super) fn with_money(text: String, amount: u64, currency: &Currency) -> String {
    match currency.in_money(amount) {
        Some(money) => format!("{text} ({money})"),
        None => text,
    }
}

fn claims(profile: &Profile, near: Option<Area>) -> Vec<String> {
    let fields = profile.fields.iter().map(|field| match &field.unit {
        Some(unit) if !field.name.ends_with(&format!("({unit})")) => {
            format!("{:?}", format!("{} ({unit})", field.name))
        }
        _ => format!("{:?}", field.name),
    });
    let interval = |ms| if ms < 1_000 { format!("{ms} ms") } else { span(ms) };
    let place = profile.place.map(|place| match near {
        Some(area) => format!("at {place}, {:.1} km away", area.centre.distance_km(place)),
        None => format!("at {place}"),
    });
    let parts = [
        Some(Vec::from_iter(fields).join(", ")).filter(|fields| !fields.is_empty()),
        profile.interval_ms.map(|ms| format!("every {}", interval(ms))),
        profile.since.map(|since| format!("since {}", date(since))),
        place,
        profile.licence.as_ref().map(|licence| format!("licence {licence:?}")),
    ];
    parts.into_iter().flatten().collect()
}

#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    /// Id of your offer, or the name of a stream for all your offers of that stream. At a site,
    /// also a pattern for the streams that the site sells
    offer: String,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn end(args: EndArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let mut ended = Vec::new();
    let mut result = Ok(());
    match client.internal().end_sales(&args.offer).await? {
        Some((sales, offers)) => {
            let count = sales.streams.len();
            output.note(&format!("your site no longer sells {:?} (streams: {count})", args.offer));
            ended = offers;
        }
        None => result = client.internal().end_offers(&args.offer, &mut ended).await,
    }
    for listed in ended {
        if let Err(error) = record_end(&client, args.context.dir(), &listed).await {
            let cause = error.cause();
            output.note(&format!(
                "warning: cannot record the end in the seller's directory: {cause}; a seller with \
                 a pattern needs --except to leave the stream out for good"
            ));
        }
        let ListedOffer { id, bond, offer, .. } = listed;
        let value =
            json!({ "offer": id.to_string(), "stream": offer.stream, "bond": bond.to_string() });
        output.show(&value, || {
            let stream = &offer.stream;
            let bond = grouped(Amount(bond));
            format!("ended      {id}, the offer of {stream:?}; its bond of {bond} has returned")
        })?;
    }
    Ok(result?)
}

/// Tells the stopped seller of `directory` that its owner has ended `offer`.
async fn record_end(client: &Client, directory: &Path, offer: &ListedOffer) -> Result<(), Error> {
    let stream = StreamName::parse(&offer.offer.stream).map_err(Error::failed)?;
    for market in client.market_of_account(directory).await?.in_each_folder() {
        market.record_end(offer.id, &stream)?;
    }
    Ok(())
}
