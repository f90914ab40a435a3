//! Buys an offer and prints ten readings: `buy KEYFILE OFFER`.

use std::{env::args, error::Error, path::Path};

use weft_sdk::{BuyOptions, Client, Settings};

type Outcome = Result<(), Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let (key, offer) = args().nth(1).zip(args().nth(2)).ok_or("name a key file and an offer")?;
    // The empty path selects the folder of the account.
    let dir = Path::new("");
    buy("http://127.0.0.1:14265", &key, &offer, dir, |text| println!("{text}")).await
}

/// Buys readings of one offer and reports each.
pub async fn buy(url: &str, key: &str, offer: &str, dir: &Path, report: impl Fn(&str)) -> Outcome {
    let client = Client::new(Settings::default().with_nodes(url).with_key(key))?;
    let mut options = BuyOptions::new(1_000);
    options.budget.from = Some(0);
    options.budget.readings = Some(10);
    options.directory = dir.to_owned();
    let mut purchase = client.buy(offer, &options).await?;
    while let Some(bought) = purchase.next().await? {
        bought.decoded.iter().filter_map(|row| row.text.as_deref()).for_each(&report);
    }
    Ok(())
}
