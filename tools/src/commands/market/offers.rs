//! `weft market list` and `end`: search the offers by words, unit and area, and end an own one.

use serde_json::json;
use weft_client::host::{
    Currency, DetailedOffer, ListedOffer, OfferActivity, StreamFilter, content::foreign,
};
use weft_core::units::Amount;
use weft_sdk::{Area, OfferSearch, OfferSensor, Profile};
use weft_text::{
    format::{date, grouped, price_unit, span},
    labels::labelled,
};

use crate::{args::market::ContextArgs, failure::Failure, output::Output, time::now_ms};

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
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn list(args: ListArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.target.library(None, output)?;
    let mut wanted = OfferSearch::default();
    if let Some(text) = &args.seller {
        wanted.seller = Some(client.internal().account(text).await?);
    }
    wanted.words = args.words.join(" ");
    let is_search = !args.words.is_empty() || args.unit.is_some() || args.near.is_some();
    wanted.unit = args.unit;
    wanted.near = args.near;
    wanted.stream = args.stream;
    wanted.pattern = args.pattern;
    let offers = client.search_offers(&wanted).await?;
    let currency = client.node().currency().await;
    for offer in &offers {
        output.show(offer, || describe(offer, args.near, &currency))?;
    }
    match (offers.is_empty(), is_search) {
        (true, true) => output.note("no offers match; omit a word, or widen --near"),
        (true, false) => output.note("no offers found; `weft market sell` creates one"),
        (false, _) => {}
    }
    Ok(())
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
    let price = currency.amount(offer.price);
    let unit = price_unit(&offer.unit);
    let expiry = date(offer.expiry);
    let stream = if title == stream { String::new() } else { format!("  stream {stream:?}") };
    let claims = claims(&profile, near).join("; ");
    let lines = [
        Some(format!("{id}  {title:?}{stream}")),
        (!text.is_empty()).then(|| format!("{text:?}")),
        Some(format!("{price} per {unit}, {sample}, expires {expiry}")),
        detailed.activity.map(|it| activity(it, currency)),
        profile.sensor.as_ref().map(|it| signer(it, detailed.manufacturer.as_deref())),
        (!claims.is_empty()).then(|| format!("claimed by the seller: {claims}")),
        Some(format!("seller {}", labelled(seller))),
    ];
    Vec::from_iter(lines.into_iter().flatten()).join("\n  ")
}

fn activity(activity: OfferActivity, currency: &Currency) -> String {
    let age = span(now_ms().saturating_sub(activity.committed));
    let per_day = activity.price_per_day.map(|it| currency.amount(grouped(Amount(it))));
    let per_day = per_day.map(|price| format!(", about {price} per day"));
    format!("on the ledger: newest batch {age} ago{}", per_day.unwrap_or_default())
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
        if let Err(error) = client.internal().record_end(&args.context.dir, &listed) {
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
