//! Account history: bodies of an account, and transfers to it.

use weft_core::params::LEAVES_MAX;

use super::{NodeClient, paging};
use crate::host::{ClientError, Cursor, HistoryEntry, IncomingTransfer, Page};

impl Cursor {
    /// Returns the cursor of [`NodeClient::received`] before the transfers of the commit `index`.
    pub const fn before_commit(index: u64) -> Self {
        Self(index.saturating_mul(LEAVES_MAX as u64))
    }
}

impl NodeClient {
    /// Returns at most `limit` (1 to 1,000) bodies of the account at `address` that used their
    /// sequences, in ascending order.
    pub async fn history(
        &self,
        address: &str,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<HistoryEntry>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            bodies: Vec<HistoryEntry>,
            next: Cursor,
        }
        let query = paging(after, limit);
        let answer: Answer = self.json(&["v1", "accounts", address, "history"], &query).await?;
        Ok(Page { items: answer.bodies, next: answer.next })
    }

    /// Returns at most `limit` (1 to 1,000) transfers to the account at `address`, in ledger order.
    /// Transfers older than the node's retention period are missing.
    pub async fn received(
        &self,
        address: &str,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<IncomingTransfer>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            transfers: Vec<IncomingTransfer>,
            next: Cursor,
        }
        let query = paging(after, limit);
        let answer: Answer = self.json(&["v1", "accounts", address, "received"], &query).await?;
        Ok(Page { items: answer.transfers, next: answer.next })
    }
}
