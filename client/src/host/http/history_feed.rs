//! History feed: all commits and transactions in ledger order.

use reqwest::header::ACCEPT;
use weft_core::codec::Decode as _;
use weft_formats::history::{HistoryPage, HistoryPosition};

use super::{NodeClient, OCTETS, SUBMIT_TIMEOUT};
use crate::host::{ClientError, Problem, codes};

impl NodeClient {
    /// Returns the part of the ledger after a position, or from the oldest stored commit on. Waits
    /// about 20 s for a commit. Positions are valid at every node. Fails with the code `pruned` if
    /// the node has deleted the next commit.
    pub async fn history_page(
        &self,
        after: Option<HistoryPosition>,
        proofs: bool,
    ) -> Result<HistoryPage, ClientError> {
        let mut query = vec![("proofs", proofs.to_string())];
        query.extend(after.map(|after| ("after", after.to_string())));
        let answer = self.fetch(|node| {
            node.get(&["v1", "history"], &query).header(ACCEPT, OCTETS).timeout(SUBMIT_TIMEOUT)
        });
        let bytes = answer.await.map_err(|error| match error.problem() {
            Some(problem) if problem.code == codes::NOT_FOUND => self.without_feed(),
            _ => error,
        })?;
        HistoryPage::from_shared(&bytes).map_err(|error| self.invalid(format!("history: {error}")))
    }

    fn without_feed(&self) -> ClientError {
        let detail = format!(
            "the node at {} has no history feed; upgrade the node to the version of this program",
            self.url()
        );
        Problem { status: 400, code: "no_feed".to_owned(), detail, retry_after: None }.into()
    }
}
