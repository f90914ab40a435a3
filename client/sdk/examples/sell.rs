//! Sells a counter as a stream, one reading a second: `sell KEYFILE`.

use std::{error::Error, path::Path, time::Duration};

use weft_sdk::{Client, SellOptions, Settings};

type Outcome = Result<(), Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let key = std::env::args().nth(1).ok_or("name a key file")?;
    // The empty path selects the folder of the account.
    let dir = Path::new("");
    let report = |offer: &str| println!("weft market buy {offer} --max 1000");
    sell("http://127.0.0.1:14265", &key, "127.0.0.1:4820", dir, report).await
}

/// Offers a stream, reports the id of the offer, and serves buyers.
pub async fn sell(url: &str, key: &str, at: &str, dir: &Path, report: impl Fn(&str)) -> Outcome {
    let client = Client::new(Settings::default().with_nodes(url).with_key(key))?;
    let mut options = SellOptions::new(1);
    options.listen = Some(at.parse()?);
    options.directory = dir.to_owned();
    let sale = client.sell("example/counter", &options).await?;
    report(&sale.offer().to_string());
    for number in 0_u64.. {
        sale.publish(number.to_string()).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}
