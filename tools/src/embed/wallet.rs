//! Calls for keys and money: `create_key`, `address`, `balance` and `send`.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;
use weft_core::keys::{Scheme, Sign as _};
use weft_sdk::{
    account::{Account, open_unlocked},
    devices::resolver,
    session::payment::Payment,
};

use super::{caller::NOTES, client::Client};
use crate::{args::parse_amount, failure::Failure};

#[derive(Deserialize)]
pub(super) struct Transfer {
    to: String,
    amount: String,
    reference: String,
}

/// Returns the id of the new key.
pub(super) fn create_key(path: &Path) -> Result<String, Failure> {
    Ok(weft_keys::create(path, Scheme::MlDsa44)?.public_key().id().to_string())
}

impl Client {
    pub(super) async fn address(&self) -> Result<String, Failure> {
        let kind = self.node.tips().await?.kind;
        // Two calls must not both create the default key.
        let _turn = self.posts.lock().await;
        Ok(open_unlocked(self.key.as_deref(), NOTES.notes())?.0.text(kind))
    }

    pub(super) async fn balance(&self, account: Option<String>) -> Result<String, Failure> {
        let address = match account {
            Some(name) => resolver::account(&self.node, &name, self.key.as_deref()).await?,
            None => self.address().await?,
        };
        Ok(self.node.account(&address).await?.ledger.balance)
    }

    /// Returns once the transfer took effect.
    pub(super) async fn send(&self, transfer: Transfer) -> Result<Value, Failure> {
        let Transfer { to, amount, reference } = &transfer;
        let amount = parse_amount(amount)
            .map_err(|error| Failure::usage(error).during(format!("amount {amount}")))?;
        let to = &resolver::account(&self.node, to, self.key.as_deref()).await?;
        let _turn = self.posts.lock().await;
        let mut account = Account::open(self.key.as_deref(), NOTES.notes())?;
        Ok(Payment { to, amount, reference }
            .pay(&mut account, self.node.clone(), true)
            .await?
            .value)
    }
}
