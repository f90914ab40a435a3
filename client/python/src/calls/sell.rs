//! Calls of a seller. During `sell`, the program sends messages, and each gets one item.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use serde::Deserialize;
use serde_json::{Value, json};
use weft_sdk::{ClaimResult, Client, Error, ErrorKind, Sale, SaleSummary, SellOptions};
use weft_site_api::sales::SaleTerms;

use super::{
    caller::{Caller, parse_some},
    post::GivenReading,
};

#[derive(Deserialize)]
pub(crate) struct Args {
    stream: String,
    price: u64,
    reset: bool,
    per: Option<String>,
    title: Option<String>,
    description: Option<String>,
    from_stream: Option<String>,
    gateway: Option<String>,
    count: Option<u16>,
    every: Option<u32>,
    sample: Option<u16>,
    sample_delay: Option<u32>,
    listen: Option<SocketAddr>,
    advertise: Vec<SocketAddr>,
    days: Option<u16>,
    keep: Option<u32>,
    directory: Option<PathBuf>,
    place: Option<String>,
    licence: Option<String>,
    describe: Option<bool>,
    http: bool,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    url: Option<String>,
    sold_until: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Message {
    Publish(GivenReading),
    Stop { end_offer: bool },
}

/// The first item is the offer, and the last one the summary. A reading gets `null`, or the text
/// of an error that does not end the sale.
pub(crate) async fn sell(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let sale = client.sell(&args.stream, &args.options()?).await?;
    caller.item(json!({ "offer": sale.offer().to_string() })).await?;
    let served = tokio::select! {
        served = sale.serve(|_| Ok(())) => served,
        answered = answer_messages(&sale, caller) => answered,
    };
    let SaleSummary { channels, ticks, .. } = sale.stop().await?;
    served?;
    caller.item(json!({ "channels": channels, "ticks": ticks })).await
}

pub(crate) async fn claim(client: &Client, directory: &Path) -> Result<Value, Error> {
    let item = |ClaimResult { channel, index, paid_out }| {
        let paid_out = paid_out.map(|amount| amount.0);
        json!({ "channel": channel.to_string(), "ticks": index, "paid_out": paid_out })
    };
    Ok(client.claim(directory).await?.into_iter().map(item).collect())
}

async fn answer_messages(sale: &Sale, caller: &Caller) -> Result<(), Error> {
    loop {
        let reading = match caller.message().await? {
            Message::Publish(reading) => reading,
            Message::Stop { end_offer: true } => return sale.end_offer().await,
            Message::Stop { end_offer: false } => return Ok(()),
        };
        match async { sale.publish(reading.parse()?).await }.await {
            Err(error) if error.kind() != ErrorKind::Usage => return Err(error),
            published => caller.item(published.err().map(|error| error.to_string())).await?,
        }
    }
}

impl Args {
    fn options(&self) -> Result<SellOptions, Error> {
        let terms = SaleTerms {
            reset: self.reset,
            per: self.per.clone(),
            title: self.title.clone(),
            description: self.description.clone(),
            place: parse_some("place", self.place.as_deref())?,
            licence: self.licence.clone(),
            describe: self.describe,
            count: self.count,
            every_s: self.every,
            sample: self.sample,
            sample_delay_s: self.sample_delay,
            days: self.days,
            keep_mib: self.keep,
            ..SaleTerms::default()
        };
        let mut options = SellOptions::new(self.price).with_terms(&terms)?;
        if self.tls_cert.is_some() != self.tls_key.is_some() {
            return Err(Error::usage("tls_cert and tls_key belong together").next("pass both"));
        }
        options.tls = self.tls_cert.clone().zip(self.tls_key.clone());
        options.http = self.http;
        options.url.clone_from(&self.url);
        options.from_stream.clone_from(&self.from_stream);
        options.gateway = parse_some("gateway", self.gateway.as_deref())?;
        options.listen = self.listen;
        options.advertise.clone_from(&self.advertise);
        self.sold_until.iter().try_for_each(|time| options.set_sold_until(time))?;
        options.directory = self.directory.clone().unwrap_or_default();
        Ok(options)
    }
}
