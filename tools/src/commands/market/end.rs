//! `weft market end`: ends an offer, which returns its bond.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use weft_client::host::{
    ListedOffer, NodeClient,
    market::{HttpLedger, post},
};
use weft_core::{
    market::objects::Listing,
    time::Time,
    tx::{OfferEnd, Payload},
    units::Amount,
};
use weft_market::drive::Ledger as _;
use weft_sdk::{
    devices::{PAGE, for_each},
    ids::{IdKind, ShortId},
    text::grouped,
};

use crate::{
    args::market::ContextArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Pause between two requests of a running seller for its offer.
const POLL_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of your offer, or the name of a stream for all your offers of that stream
    offer: String,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let context = market.open(output.notes()).await?;
    let seller = context.ledger.poster().address();
    for ListedOffer { id, bond, offer, .. } in select(&context.node, &seller, &args.offer).await? {
        post(&context.ledger, Payload::OfferEnd(OfferEnd { offer: id })).await?;
        let value =
            json!({ "offer": id.to_string(), "stream": offer.stream, "bond": bond.to_string() });
        output.show(&value, || {
            let (stream, bond) = (&offer.stream, grouped(Amount(bond)));
            format!("ended      {id}, the offer of {stream:?}; its bond of {bond} has returned")
        })?;
    }
    Ok(())
}

/// Waits until the offer is no longer listed. Returns whether it has expired; otherwise a
/// transaction has ended it.
pub(super) async fn wait_for_end(ledger: &HttpLedger, listing: &Listing) -> bool {
    loop {
        sleep(POLL_PAUSE).await;
        if let Ok(None) = ledger.listing(listing.id).await
            && let Ok(time) = ledger.committed(Time::ZERO).await
        {
            return listing.is_over(time);
        }
    }
}

async fn select(node: &NodeClient, seller: &str, text: &str) -> Result<Vec<ListedOffer>, Failure> {
    let mut offers = Vec::new();
    let own =
        async |after: Option<String>| node.offers(after.as_deref(), PAGE, None, Some(seller)).await;
    for_each(own, |listed| {
        offers.extend((listed.offer.stream == text).then_some(listed));
        Ok(())
    })
    .await?;
    if !offers.is_empty() {
        return Ok(offers);
    }
    let next = "check --key and `weft market list`";
    let id: ShortId = text.parse().map_err(|_| {
        Failure::new(Exit::NotFound, format!("{seller} has no offer of stream {text:?}")).next(next)
    })?;
    let listed = node.offer(id.resolve(node, IdKind::Offer).await?).await?;
    if listed.seller != seller {
        let cause = format!("offer {id} belongs to {}", listed.seller);
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    Ok(vec![listed])
}
