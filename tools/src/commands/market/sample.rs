//! `weft market sample`: shows free sample readings of an offer. Needs no payment channel.

use weft_client::host::market::sample;
use weft_sdk::ids::{IdKind, ShortId};

use super::ReadingRow;
use crate::{args::market::ContextArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of the offer, as shown by `weft market list`
    offer: ShortId,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let offer = market.resolve(&args.offer, IdKind::Offer).await?;
    let context = market.open(output.notes()).await?;
    let stream = context.node.offer(offer).await?.offer.stream;
    context.lock.share().await?;
    let terms = sample(offer, &context.ledger).await?;
    for sample in &terms.chunks {
        let blinding = sample.chunk.readings().get(sample.chunk.without_blinding().len());
        for (place, reading) in sample.chunk.without_blinding().iter().enumerate() {
            let row =
                ReadingRow::new(&stream, sample.sequence, place, reading, sample.batch.to_string());
            output.value(&row.with_blinding(blinding))?;
        }
    }
    let count = terms.chunks.len();
    let quote = terms.quote;
    let price = quote.price;
    let unit = quote.unit.name();
    let chunks = match quote.next.checked_sub(1) {
        Some(last) if quote.first <= last => format!("chunks {} to {last}", quote.first),
        _ => "no chunks yet".to_owned(),
    };
    output.note(&format!("{count} sample chunks; price: {price} per {unit}; for sale: {chunks}"));
    Ok(())
}
