//! Calls for paid streams: `offers` and `buy`.
//!
//! Invariant: a chunk counts as received only after the program has processed its last reading.

use std::{
    num::NonZeroU64,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use weft_client::host::{
    ListedOffer,
    content::{Decoded, decode},
    market::{Budget, PurchasedReading},
};
use weft_sdk::{
    devices::{PAGE, for_each},
    market::{
        DIRECTORY_LOCKED, SPENDING_LIMIT,
        context::MarketContext,
        purchase::{Purchase, parse_level},
        trust::BatchTrust,
    },
};

use super::{
    caller::{Caller, NOTES},
    client::Client,
};
use crate::{args::parse_amount, failure::Failure};

/// Time in which a cancelled purchase releases its directory.
const RELEASE_TIME: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
pub(super) struct Args {
    offer: String,
    max_spend: String,
    directory: PathBuf,
    first_chunk: Option<u64>,
    limit: Option<NonZeroU64>,
    level: String,
    committee: Option<PathBuf>,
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
}

impl Client {
    pub(super) async fn offers(&self, stream: Option<String>) -> Result<Vec<ListedOffer>, Failure> {
        let (mut offers, stream) = (Vec::new(), stream.as_deref());
        let page = async |after: Option<&str>| self.node.offers(after, PAGE, stream, None).await;
        for_each(page, |offer| {
            offers.push(offer);
            Ok(())
        })
        .await?;
        Ok(offers)
    }

    /// The spending limit is the regular end, also of a run that can buy nothing.
    pub(super) async fn buy(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        match self.deliver(args, caller).await {
            Err(failure) if failure.code() == Some(SPENDING_LIMIT) => {
                NOTES.note(failure.cause());
                Ok(())
            }
            result => result,
        }
    }

    async fn deliver(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        let mut purchase = self.open_purchase(args).await?;
        purchase.ends_at_limit = true;
        let offer = purchase.stream.listing().offer.clone();
        let (stream, issuer) =
            (offer.stream.as_str(), &offer.source.text(self.node.tips().await?.kind));
        while let Some(PurchasedReading { chunk, place, batch, reading, .. }) =
            purchase.next().await?
        {
            let time_ms = reading.time.as_millis();
            for decoded in decode(stream, reading.content_type, &reading.bytes, time_ms) {
                caller
                    .item(Row { decoded, stream, issuer, body: batch.to_string(), chunk, place })
                    .await?;
            }
            caller.confirm().await?;
        }
        Ok(())
    }

    async fn open_purchase(&self, args: Args) -> Result<Purchase, Failure> {
        let invalid = |name| move |error: String| Failure::usage(error).during(name);
        let offer = args.offer.parse().map_err(invalid("offer"))?;
        let budget = Budget {
            level: parse_level(&args.level).map_err(invalid("level"))?,
            from: args.first_chunk,
            readings: args.limit.map(NonZeroU64::get),
            ..Budget::of(parse_amount(&args.max_spend).map_err(invalid("max_spend"))?)
        };
        let context =
            MarketContext { dir: args.directory, key: self.key.clone(), node: self.node.clone() };
        let trust = BatchTrust { committee: args.committee, trust_node: false };
        let (_turn, start) = (self.posts.lock().await, Instant::now());
        loop {
            match Purchase::open(&offer, budget, &context, &trust, NOTES.notes()).await {
                Err(failure)
                    if failure.code() == Some(DIRECTORY_LOCKED)
                        && start.elapsed() < RELEASE_TIME =>
                {
                    sleep(RELEASE_TIME / 30).await;
                }
                opened => return Ok(opened?),
            }
        }
    }
}
