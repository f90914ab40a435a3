//! Check of the signing key: a node acknowledges readings before the ledger refuses their key.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_api::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    keys::Sign as _,
};
use weft_text::argument::KEY;

use crate::{Error, ErrorKind, account::Account};

/// Time in which a node executes a change of the key that another node has reported.
const PATIENCE: Duration = Duration::from_secs(1);

/// Fails unless `key` is the key in force for `address`.
pub async fn require_in_force(node: &NodeClient, address: &str, key: KeyId) -> Result<(), Error> {
    let until = Instant::now() + PATIENCE;
    while node.account(address).await?.ledger.key != key.to_string() {
        if Instant::now() > until {
            let cause = format!(
                "key {key} is not in force for {address}, so its transactions do not count"
            );
            return Err(Error::new(ErrorKind::Refused, cause).with_code("bad_key").next(format!(
                "select the current key with {KEY}; for a device, see `weft device show`"
            )));
        }
        sleep(PATIENCE / 5).await;
    }
    Ok(())
}

/// Whether the key of `account` is in force for it.
pub async fn is_in_force(
    account: &Account,
    node: &NodeClient,
    kind: NetworkKind,
) -> Result<bool, Error> {
    let known = node.account(&account.address().text(kind)).await?;
    Ok(known.ledger.exists && known.ledger.key == account.key().public_key().id().to_string())
}

/// An account at the own address of a key that is to sign for another account. One key file gives
/// access to one account only.
pub struct OwnAccount {
    address: String,
    /// Only the holder of the key can post. Anybody can open the account by a payment.
    pub has_posted: bool,
}

impl OwnAccount {
    /// Looks up the own account of the key of `next`.
    pub async fn find(
        next: &Account,
        node: &NodeClient,
        kind: NetworkKind,
    ) -> Result<Option<Self>, Error> {
        let own = Address::of(next.key().public_key().id());
        if own == next.address() {
            return Ok(None);
        }
        let known = node.account(&own.text(kind)).await?;
        let has_posted = known.next > 0;
        Ok((has_posted || known.ledger.exists)
            .then_some(Self { address: known.address, has_posted }))
    }

    /// The refusal of a key that can still be exchanged for another one.
    pub fn refusal(&self) -> Error {
        Error::usage(format!("the new key already has its own account {}", self.address))
            .next("keep that key, and create another one with `weft key new FILE`")
    }

    /// The note for a key that is used in spite of this account.
    pub fn note(&self) -> String {
        format!(
            "note: the new key also has its own account {}; a copy of the key file without its \
             .account file signs for that account",
            self.address
        )
    }
}
