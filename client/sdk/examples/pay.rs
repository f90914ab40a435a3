//! Pays an invoice at most once, however often the program runs: `pay RECEIVER AMOUNT INVOICE`.
//!
//! Beside `weft dev`: `WEFT_KEY=weft-dev/demo0.key cargo run -p weft-sdk --example pay -- ..`

use std::{env, error::Error};

use weft_sdk::{ChangeResult, Client, Settings, Transfer, once};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [receiver, amount, invoice] = arguments.as_slice() else {
        return Err("pass a receiver, an amount and the number of an invoice".into());
    };
    let client = Client::new(Settings::default())?;
    let transfer = Transfer::new(receiver, amount.parse()?).with_reference(invoice);

    // The signed payment is stored under the id before it is sent, so a repeat signs no other.
    match once(invoice, client.send(&transfer)).await {
        Ok(paid) if paid.is_repeat => println!("already paid in commit {}", paid.commit),
        Ok(paid) => println!("paid in commit {}", paid.commit),
        Err(error) => {
            let advice = match error.result() {
                Some(ChangeResult::Refused) => "not paid, and a new try needs a new id",
                Some(_) => "possibly paid, so run this program again with the same id",
                None => "this run sent nothing",
            };
            return Err(format!("{advice}: {error}").into());
        }
    }
    Ok(())
}
