//! Starts a cold-chain agreement, and plays both parties: `agreement BUYER_KEY SELLER_KEY`.
//!
//! Beside `weft dev`:
//! `cargo run -p weft-sdk --example agreement -- weft-dev/demo0.key weft-dev/demo2.key`

use std::{env::args, error::Error};

use weft_sdk::{AcceptOptions, Client, Proposal, Settings, Terms};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (buyer_key, seller_key) = args().nth(1).zip(args().nth(2)).ok_or("name two key files")?;
    let buyer = Client::new(Settings::default().with_key(buyer_key))?;
    let seller = Client::new(Settings::default().with_key(seller_key))?;

    // The terms have the names and units of the flags of `weft agree new cold-chain`.
    let terms = Terms::new("cold-chain")
        .with("min", 2)
        .with("max", 8)
        .with("pay", 5_000)
        .with("arrival_by", "3d")
        .with("start_at_loading", true);
    let address = seller.address().await?;
    let proposal = Proposal::new(&address, format!("{address}/truck"));
    let id = buyer.propose(&terms, &proposal).await?.agreement.id.to_string();
    println!("proposed {id}");

    // The proposal names no arbiter, which is a warning. Read the warnings before you accept.
    let mut options = AcceptOptions::default();
    if let Err(error) = seller.accept(&id, options).await {
        if error.code() != Some("warnings") {
            return Err(error.into());
        }
        println!("{}", error.cause());
        options.despite_warnings = true;
        seller.accept(&id, options).await?;
    }

    seller.say(&id, "loaded").await?;
    let change = seller.report(&id, "4.1", None).await?;
    println!("reported 4.1 °C; the agreement is {:?}", change.status);
    Ok(())
}
