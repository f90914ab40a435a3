//! `weft market sales`: lists the streams that a site sells, and confirms them after a restore.

use serde_json::json;
use weft_sdk::Settings;
use weft_text::{format::price_unit, ids::short};

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// After a restore: let the site serve all suspended sales again
    #[arg(long)]
    confirm: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = open_client(Settings::default(), output)?;
    let sales = match args.confirm {
        true => client.internal().confirm_sales().await?,
        false => client.internal().sales().await?,
    };
    if sales.is_empty() {
        output.note("note: no sales; add one with `weft market sell STREAM --price AMOUNT --site`");
    }
    if sales.iter().any(|sale| sale.suspended) {
        output.note("note: end unwanted sales, then run `weft market sales --confirm`");
    }
    let currency = client.node().currency().await;
    let mut list = List::new(["STREAM", "SALE", "PRICE", "OFFER", "STATE"], output);
    for sale in &sales {
        let pattern = &sale.terms.stream;
        let price = sale.terms.price.unwrap_or_default().to_string();
        let amount = currency.amount(&price);
        for sold in &sale.streams {
            let (state, detail) = match (&sold.offer, &sold.problem) {
                _ if sale.suspended => ("suspended", String::new()),
                (None, None) => ("starting", String::new()),
                (None, Some(problem)) => ("failing", format!(": {problem}")),
                (Some(_), None) => ("selling", format!(", buyers now: {}", sold.buyers)),
                (Some(_), Some(problem)) => ("selling", format!(", but {problem}")),
            };
            let value = json!({ "stream": sold.stream, "sale": pattern, "state": state,
                "price": price, "unit": sold.unit, "offer": sold.offer, "buyers": sold.buyers,
                "problem": sold.problem });
            list.add(&value, || {
                let price = match &sold.unit {
                    Some(unit) => format!("{amount} per {}", price_unit(unit)),
                    None => amount.clone(),
                };
                let offer = sold.offer.as_ref().map(short).unwrap_or_default();
                [sold.stream.clone(), pattern.clone(), price, offer, format!("{state}{detail}")]
            })?;
        }
        let idle = if sale.suspended { "suspended" } else { "waiting" };
        let mut others = Vec::from_iter(sale.streams.is_empty().then_some((pattern, idle)));
        others.extend(sale.ended.iter().map(|stream| (stream, "ended")));
        others.extend(sale.terms.except.iter().map(|stream| (stream, "excluded")));
        let withheld = Vec::from_iter(sale.withheld.iter().map(|device| format!("{device}/#")));
        others.extend(withheld.iter().map(|streams| (streams, "withheld")));
        for (stream, state) in others {
            let value =
                json!({ "stream": stream, "sale": pattern, "state": state, "price": price });
            let cells = [stream.as_str(), pattern, &amount, "", state];
            list.add(&value, || cells.map(str::to_owned))?;
        }
    }
    list.finish()
}
