//! Bonds and deposits of an account.

use super::NodeClient;
use crate::host::{ClientError, locks::AccountLocks};

impl NodeClient {
    /// Returns the locks of the account at `address`. An older node answers with status 404.
    pub async fn locks(&self, address: &str) -> Result<AccountLocks, ClientError> {
        self.json(&["v1", "accounts", address, "locks"], &[]).await
    }
}
