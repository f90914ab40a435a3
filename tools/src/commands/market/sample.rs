//! `weft market sample`: shows free sample readings of an offer. Needs no payment channel.

use weft_client::host::market::sample;
use weft_core::digest::BodyId;

use super::{
    ReadingRow,
    context::{ContextArgs, parse_id},
};
use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of the offer, as shown by `weft market list`
    #[arg(value_parser = parse_id)]
    offer: BodyId,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let context = args.context.open(output).await?;
    let stream = context.node.offer(args.offer).await?.offer.stream;
    let ledger = context.close().await?;
    let terms = sample(args.offer, &ledger).await?;
    for sample in &terms.chunks {
        let blinding = sample.chunk.readings().get(sample.chunk.without_blinding().len());
        for (place, reading) in sample.chunk.without_blinding().iter().enumerate() {
            let position = (sample.sequence, place);
            let row = ReadingRow::new(&stream, position, reading, sample.batch.to_string());
            output.value(&row.with_blinding(blinding))?;
        }
    }
    let (count, quote) = (terms.chunks.len(), terms.quote);
    let (price, unit) = (quote.price, quote.unit.name());
    let chunks = match quote.next.checked_sub(1) {
        Some(last) if quote.first <= last => format!("chunks {} to {last}", quote.first),
        _ => "no chunks yet".to_owned(),
    };
    output.note(&format!("{count} sample chunks; price: {price} per {unit}; for sale: {chunks}"));
    Ok(())
}
