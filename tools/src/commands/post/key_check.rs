//! Check of the signing key: a node acknowledges readings before the ledger refuses their key.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_client::host::NodeClient;
use weft_core::digest::KeyId;

use crate::failure::{Exit, Failure};

/// Time in which a node executes a change of the key that another node has reported.
const PATIENCE: Duration = Duration::from_secs(1);

/// Fails unless `key` is the key in force for `address`.
pub(in crate::commands) async fn require_in_force(
    node: &NodeClient,
    address: &str,
    key: KeyId,
) -> Result<(), Failure> {
    let until = Instant::now() + PATIENCE;
    while node.account(address).await?.ledger.key != key.to_string() {
        if Instant::now() > until {
            let cause = format!(
                "key {key} is not in force for {address}, so its transactions do not count"
            );
            return Err(Failure::new(Exit::Refused, cause)
                .next("select the current key with --key; for a device, see `weft device show`"));
        }
        sleep(PATIENCE / 5).await;
    }
    Ok(())
}
