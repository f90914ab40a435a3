//! Counts of streams, and range proofs.

use std::time::Duration;

use serde::Deserialize;
use weft_core::{codec::Decode as _, count::RangeProof, time::Time};

use super::{NodeClient, market::paging};
use crate::host::{ClientError, MarketPage, StreamCount};

/// Time for the wait of a node, and for 8 MiB over a link of 1 Mbit/s.
const PART_TIMEOUT: Duration = Duration::from_secs(90);

impl NodeClient {
    /// Returns at most `limit` (1 to 1,000) running and ended counts of the account at `issuer`,
    /// after the cursor `after`. A node from before protocol 8 answers with status 404.
    pub async fn counts(
        &self,
        issuer: &str,
        stream: Option<&str>,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<StreamCount>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            counts: Vec<StreamCount>,
            next: String,
        }
        let mut query = paging(after, limit);
        query.push(("issuer", issuer.to_owned()));
        query.extend(stream.map(|stream| ("stream", stream.to_owned())));
        let answer: Answer = self.json(&["v1", "counts"], &query).await?;
        Ok(MarketPage { items: answer.counts, next: answer.next })
    }

    /// Returns the first part of the proof of a span of ledger time, for a verifier that trusts the
    /// committee of the epoch `trust`. The next part begins at the end of its
    /// [`claimed_span`](RangeProof::claimed_span). A missing bound is the widest one that the node
    /// can prove. The part is not verified.
    pub async fn range_part(
        &self,
        issuer: &str,
        stream: &str,
        (since, until): (Option<Time>, Option<Time>),
        trust: u32,
    ) -> Result<RangeProof, ClientError> {
        let mut query = vec![
            ("issuer", issuer.to_owned()),
            ("stream", stream.to_owned()),
            ("trust", trust.to_string()),
        ];
        query.extend(since.map(|time| ("since", time.as_millis().to_string())));
        query.extend(until.map(|time| ("until", time.as_millis().to_string())));
        let bytes =
            self.fetch(|node| node.get(&["v1", "ranges"], &query).timeout(PART_TIMEOUT)).await?;
        RangeProof::from_bytes(&bytes).map_err(|error| self.invalid(format!("proof: {error}")))
    }
}
