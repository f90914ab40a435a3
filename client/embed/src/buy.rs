//! Call `buy`: the program confirms each reading before the purchase continues.

use std::{num::NonZeroU64, path::PathBuf};

use serde::{Deserialize, Serialize};
use weft_sdk::{
    BoughtReading, BuyOptions, Client, Decoded, Error, market::purchase::parse_level,
    text::parse_amount,
};

use crate::caller::Caller;

#[derive(Deserialize)]
pub(crate) struct Args {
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

pub(crate) async fn buy(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let invalid = |name| move |error: String| Error::usage(error).during(name);
    let mut options = BuyOptions::new(parse_amount(&args.max_spend).map_err(invalid("max_spend"))?);
    options.budget.level = parse_level(&args.level).map_err(invalid("level"))?;
    options.budget.from = args.first_chunk;
    options.budget.readings = args.limit.map(NonZeroU64::get);
    options.directory = args.directory;
    options.committee = args.committee;
    let mut purchase = client.buy(&args.offer, &options).await?;
    while let Some(BoughtReading { decoded, ref stream, ref issuer, body, chunk, place, .. }) =
        purchase.next().await?
    {
        for decoded in decoded {
            caller
                .item(Row { decoded, stream, issuer, body: body.to_string(), chunk, place })
                .await?;
        }
        caller.confirm().await?;
    }
    Ok(())
}
