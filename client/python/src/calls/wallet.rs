//! Calls for keys and money: `create_key`, `balance` and `send`.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;
use weft_core::keys::{Scheme, Sign as _};
use weft_sdk::{Client, Error, Transfer};
use weft_text::parse::parse_amount;

#[derive(Deserialize)]
pub(crate) struct SendArgs {
    to: String,
    amount: String,
    reference: String,
}

/// Returns the id of the new key.
pub(crate) fn create_key(path: &Path) -> Result<String, Error> {
    Ok(weft_keys::create(path, Scheme::MlDsa44)?.public_key().id().to_string())
}

pub(crate) async fn balance(client: &Client, account: Option<String>) -> Result<u64, Error> {
    match account {
        Some(account) => client.balance_of(&account).await,
        None => client.balance().await,
    }
}

pub(crate) async fn send(client: &Client, args: SendArgs) -> Result<Value, Error> {
    let SendArgs { to, amount, reference } = args;
    let amount = parse_amount(&amount)
        .map_err(|error| Error::usage(error).during(format!("amount {amount}")))?;
    Ok(client.send(&Transfer::new(to, amount).with_reference(reference)).await?.value)
}
