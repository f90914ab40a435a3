//! `weft market list`: lists all offers.

use weft_client::host::{DetailedOffer, ListedOffer};
use weft_sdk::{devices::resolver, files::labels::labelled, text::date};

use crate::{args::market::ContextArgs, failure::Failure, output::Output};

/// Number of offers per request.
const PAGE: u16 = 200;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show only offers of the stream with this name
    #[arg(long, value_name = "NAME")]
    stream: Option<String>,
    /// Show only offers of this seller: an address or a label
    #[arg(long, value_name = "ADDRESS")]
    seller: Option<String>,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let node = market.node.clone();
    let seller = match &args.seller {
        Some(text) => Some(resolver::account(&node, text, None).await?),
        None => None,
    };
    let (stream, seller) = (args.stream.as_deref(), seller.as_deref());
    let (mut after, mut count) = (None, 0_u64);
    loop {
        let page = node.detailed_offers(after.as_deref(), PAGE, stream, seller).await?;
        for offer in &page.items {
            output.show(offer, || describe(offer))?;
            count += 1;
        }
        if after.as_ref() == Some(&page.next) || (after.is_none() && page.next == "0") {
            break;
        }
        after = Some(page.next);
    }
    if count == 0 {
        output.note("no offers found; `weft market sell` creates one");
    }
    Ok(())
}

fn describe(DetailedOffer { listed, description, .. }: &DetailedOffer) -> String {
    let ListedOffer { id, seller, offer, .. } = listed;
    let seller = labelled(seller);
    let sample = match offer.sample_readings {
        0 => "no sample".to_owned(),
        count => format!("free sample of {count} readings"),
    };
    let (title, stream, price) = (&offer.title, &offer.stream, offer.price);
    let (unit, expiry) = (&offer.unit, date(offer.expiry));
    let stream = if title == stream { String::new() } else { format!("  stream {stream:?}") };
    let description =
        if description.is_empty() { String::new() } else { format!("\n  {description:?}") };
    format!(
        "{id}  {title:?}{stream}{description}\n  {price} per {unit}, {sample}, expires \
         {expiry}\n  seller {seller}"
    )
}
