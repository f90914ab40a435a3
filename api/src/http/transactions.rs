//! Transactions: submissions, their outcomes, and the commits that order them.
//!
//! Invariant: a submission is acknowledged only once it is stored durably on the node. Submitting
//! the same bytes again is idempotent, and is acknowledged too.

use std::collections::BTreeSet;

use bytes::Bytes;
use reqwest::header::ACCEPT;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    tx::SealedBody,
};
use weft_formats::history::{HistoryPage, HistoryPosition};

use super::{NodeClient, OCTETS, SUBMIT_TIMEOUT, paging};
use crate::{
    ClientError, Commit, Cursor, LogLine, LogPage, Page, Submitted, SubmittedBodies, Tips,
    TipsAnswer, TxDetails, lookups::IdPage,
};

impl NodeClient {
    /// Returns tips, and the requirements of the network for new transactions. Fails for a node
    /// that is too old.
    pub async fn tips(&self) -> Result<Tips, ClientError> {
        let answer = self.fail_over(|node| async move {
            let tips = node.exchange(node.get(&["v1", "tips"], &[])).await?;
            node.check_version_of_tips(&tips).await?;
            Ok(tips)
        });
        let tips = self.parsed(&answer.await?)?;
        self.keep_constants(&tips);
        Ok(tips)
    }

    /// Returns whether the node belongs to a site.
    #[doc(hidden)]
    pub async fn is_site(&self) -> Result<bool, ClientError> {
        let answer: TipsAnswer = self.json(&["v1", "tips"], &[]).await?;
        Ok(answer.site)
    }

    /// Submits a transaction that the caller attached.
    pub async fn submit_transaction(&self, bytes: Vec<u8>) -> Result<Submitted, ClientError> {
        self.submit(&["v1", "transactions"], bytes).await
    }

    /// Submits a sealed body, which the node attaches. The node limits this work per client and may
    /// refuse with code `quota`.
    pub async fn submit_body(&self, sealed: &SealedBody) -> Result<Submitted, ClientError> {
        self.submit(&["v1", "bodies"], sealed.to_bytes()).await
    }

    /// Submits bodies in order, as [`Self::submit_body`] does with one. The response contains those
    /// before the first refusal, and the reason of that refusal.
    pub async fn submit_bodies(
        &self,
        bodies: &[SealedBody],
    ) -> Result<SubmittedBodies, ClientError> {
        let bytes = bodies.iter().flat_map(|sealed| sealed.to_bytes()).collect();
        self.submit(&["v1", "bodies", "batch"], bytes).await
    }

    /// Submits the concatenated bytes of transactions that the caller attached. The response is
    /// that of [`Self::submit_bodies`].
    pub async fn submit_transactions(
        &self,
        bytes: Vec<u8>,
    ) -> Result<SubmittedBodies, ClientError> {
        self.submit(&["v1", "transactions", "batch"], bytes).await
    }

    /// Returns a transaction. Fails with status 404 if the node does not know it.
    pub async fn transaction(&self, id: TxId) -> Result<TxDetails, ClientError> {
        self.json(&["v1", "transactions", &id.to_string()], &[]).await
    }

    /// Returns the first attachment of a body, with the ids of all attachments.
    pub async fn body(&self, id: BodyId) -> Result<TxDetails, ClientError> {
        self.json(&["v1", "bodies", &id.to_string()], &[]).await
    }

    /// Returns the encoded transaction; for a member of a bundle, the whole bundle.
    pub async fn transaction_bytes(&self, id: TxId) -> Result<Bytes, ClientError> {
        let path = ["v1", "transactions", &id.to_string()];
        self.fetch(|node| node.get(&path, &[]).header(ACCEPT, OCTETS)).await
    }

    /// Returns a body once it has an outcome or must be attached again, or after about 20 s.
    pub async fn settled(&self, id: BodyId) -> Result<TxDetails, ClientError> {
        let path = ["v1", "bodies", &id.to_string()];
        let query = [("wait", "committed".to_owned())];
        self.parsed(&self.fetch(|node| node.get(&path, &query).timeout(SUBMIT_TIMEOUT)).await?)
    }

    /// Returns the encoded proof of a transaction or a body. Fails with status 404 until the commit
    /// is certified. After committee changes the proof can have version 2: see
    /// [`Self::epoch_proof`].
    pub async fn proof(&self, id: TxId) -> Result<Bytes, ClientError> {
        self.fetch(|node| node.get(&["v1", "proofs", &id.to_string()], &[])).await
    }

    /// Returns at most `limit` (1 to 1,000) entries of the node's transaction log after the cursor
    /// `after`.
    pub async fn transactions(
        &self,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<LogLine>, ClientError> {
        let query = paging(after, limit);
        let node = self.pin_for_paging(after).await?;
        let answer: LogPage = node.json(&["v1", "transactions"], &query).await?;
        Ok(Page { items: answer.transactions, next: answer.next })
    }

    /// Returns ids that begin with the hexadecimal digits `prefix`: none, the only one, or at least
    /// two. `kind` is `agreement`, `grant`, `offer`, `channel` or `transaction`.
    pub async fn ids(&self, kind: &str, prefix: &str) -> Result<BTreeSet<String>, ClientError> {
        let mut found = BTreeSet::new();
        let mut after = None;
        loop {
            let mut query = vec![("kind", kind.to_owned()), ("prefix", prefix.to_owned())];
            query.extend(after.map(|after| ("after", after)));
            let IdPage { ids, next, more } = self.json(&["v1", "ids"], &query).await?;
            found.extend(ids.into_iter().map(|one| one.id));
            if !more || found.len() > 1 {
                return Ok(found);
            }
            after = Some(next);
        }
    }

    /// Returns a commit with its transactions; the last commit if `index` is `None`.
    pub async fn commit(&self, index: Option<u64>) -> Result<Commit, ClientError> {
        let index = index.map_or("latest".to_owned(), |index| index.to_string());
        self.json(&["v1", "commits", &index], &[]).await
    }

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
        let bytes = answer.await?;
        HistoryPage::from_shared(&bytes).map_err(|error| self.invalid(format!("history: {error}")))
    }
}
