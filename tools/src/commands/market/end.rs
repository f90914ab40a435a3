//! `weft market end`: ends an offer, which returns its bond.

use serde_json::json;
use weft_client::host::ListedOffer;
use weft_core::units::Amount;
use weft_sdk::{market::offers::end_offers, text::grouped};

use crate::{args::market::ContextArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of your offer, or the name of a stream for all your offers of that stream
    offer: String,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let mut ended = Vec::new();
    let result = end_offers(&market, &args.offer, &mut ended, output.notes()).await;
    for ListedOffer { id, bond, offer, .. } in ended {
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
