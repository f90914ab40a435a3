//! Check of the signing key: a node acknowledges readings before the ledger refuses their key.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_client::host::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    keys::Sign as _,
};

use crate::{Error, ErrorKind, account::Account, argument::KEY};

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

/// Refuses a new key that already has an account: one key file gives access to one account only.
pub async fn must_be_unused(
    next: &Account,
    node: &NodeClient,
    kind: NetworkKind,
) -> Result<(), Error> {
    let own = Address::of(next.key().public_key().id());
    if own == next.address() {
        return Ok(());
    }
    let known = node.account(&own.text(kind)).await?;
    if !known.registered && !known.ledger.exists {
        return Ok(());
    }
    let cause = format!("the new key already has its own account {}", known.address);
    Err(Error::usage(cause).next("create a key with `weft key new FILE`"))
}
