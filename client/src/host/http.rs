//! Node client: one method per route of a node's HTTP API.
//!
//! Invariant: a submission is acknowledged only once it is stored durably on the node. Submitting
//! the same bytes again is idempotent, and is acknowledged too.
//!
//! Left out on purpose: retries, which depend on the caller. See [`Poster`](super::Poster) and
//! [`NodeClient::events`].

mod access;
mod account_state;
mod agreements;
mod batch;
mod counts;
mod devices;
mod epcis;
mod event_source;
mod failover;
mod gateway;
mod history;
mod history_feed;
mod keys;
mod locks;
mod market;
mod names;
mod network;
mod obstacle;
mod opened;
mod outcome_timeout;
mod probes;
mod sequence_restart;
mod series;
mod streams;
mod trust;

use std::{path::Path, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use reqwest::{
    Method, RequestBuilder, Response, Url,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER},
};
use serde::de::DeserializeOwned;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    genesis::Genesis,
    tx::SealedBody,
};

use self::failover::NodeList;
use super::{
    Account, Authorities, ClientError, Commit, Cursor, LogLine, Page, Peer, Problem, Reading,
    Status, Submitted, Tips, TxDetails,
};

pub use access::{Access, Readers};
pub use account_state::AccountState;
pub use epcis::{CaptureJob, EpcisClient, EpcisCompany, EventPreview, EventState};
pub use failover::DEFAULT_NODES;
pub use gateway::{GatewayClient, GatewayLogin, LoginError};
pub use obstacle::Obstacle;
pub use series::{CsvDownload, SeriesFilter, SeriesRequest};

/// Timeout of a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of a submission. Longer than the node's own timeout, so that the node's error arrives.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest response, in bytes: a full page of the longest readings, with a margin.
pub(super) const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

const OCTETS: &str = "application/octet-stream";

/// HTTP client for one node, or for several with failover. Clones share connections.
#[derive(Clone, Debug)]
pub struct NodeClient {
    nodes: Arc<NodeList>,
    /// Index of the only node that this clone uses.
    pinned: Option<usize>,
    authorization: Option<HeaderValue>,
    outcome_timeout: Option<Duration>,
    committee_file: Option<Arc<Path>>,
    warnings: Option<trust::Warnings>,
    recovery: Option<trust::TrustedRecovery>,
}

impl NodeClient {
    /// Creates a client for the API at `url`, such as `http://127.0.0.1:14265` or
    /// `https://example.org/weft`. `HOST:PORT` means http. Connects with the first request.
    ///
    /// Several addresses of one network, separated by commas, are tried in order. Cursors are valid
    /// at one node only, so [`Self::readings`] and [`Self::transactions`] stay with the node of
    /// their first page.
    pub fn new(url: &str) -> Result<Self, ClientError> {
        Self::with_authorities(url, Authorities::default())
    }

    /// Creates a client that also trusts certificates of these authorities.
    pub fn with_authorities(url: &str, authorities: Authorities) -> Result<Self, ClientError> {
        let nodes = Arc::new(NodeList::parse(url, &authorities)?);
        let (pinned, authorization, outcome_timeout) = Default::default();
        let (committee_file, warnings, recovery) = Default::default();
        Ok(Self {
            nodes,
            pinned,
            authorization,
            outcome_timeout,
            committee_file,
            warnings,
            recovery,
        })
    }

    /// URL of the current node.
    pub fn url(&self) -> &str {
        self.endpoint().base.as_str().trim_end_matches('/')
    }

    /// Returns tips, and the requirements of the network for new transactions.
    pub async fn tips(&self) -> Result<Tips, ClientError> {
        self.json(&["v1", "tips"], &[]).await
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

    /// Returns the state of the account at `address`.
    pub async fn account(&self, address: &str) -> Result<Account, ClientError> {
        self.json(&["v1", "accounts", address], &[]).await
    }

    /// Returns a body once it has an outcome or must be attached again, or after about 20 s.
    pub async fn settled(&self, id: BodyId) -> Result<TxDetails, ClientError> {
        let path = ["v1", "bodies", &id.to_string()];
        let query = [("wait", "committed".to_owned())];
        self.parsed(&self.fetch(|node| node.get(&path, &query).timeout(SUBMIT_TIMEOUT)).await?)
    }

    /// Returns a commit with its transactions; the last commit if `index` is `None`.
    pub async fn commit(&self, index: Option<u64>) -> Result<Commit, ClientError> {
        let index = index.map_or("latest".to_owned(), |index| index.to_string());
        self.json(&["v1", "commits", &index], &[]).await
    }

    /// Returns the genesis of the network. A caller that knows the genesis id can verify it without
    /// trusting the node.
    pub async fn genesis(&self) -> Result<Genesis, ClientError> {
        let bytes = self.fetch(|node| node.get(&["v1", "genesis"], &[])).await?;
        Genesis::from_bytes(&bytes).map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: format!("invalid genesis: {error}"),
        })
    }

    /// Returns the encoded proof of a transaction or a body. Fails with status 404 until the commit
    /// is certified. After committee changes the proof can have version 2: see
    /// [`Self::epoch_proof`].
    pub async fn proof(&self, id: TxId) -> Result<Bytes, ClientError> {
        self.fetch(|node| node.get(&["v1", "proofs", &id.to_string()], &[])).await
    }

    /// Returns at most `limit` (1 to 1,000) readings of `stream` after the cursor `after`, of one
    /// issuer or of all. Further members of the last bundle can exceed the limit.
    pub async fn readings(
        &self,
        stream: &str,
        after: Cursor,
        limit: u16,
        issuer: Option<&str>,
    ) -> Result<Page<Reading>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            readings: Vec<Reading>,
            next: Cursor,
        }
        let mut query = paging(after, limit);
        query.extend(issuer.map(|issuer| ("issuer", issuer.to_owned())));
        let named = [&[("stream", stream.to_owned())], &*query].concat();
        let node = self.pin_for_paging(after).await?;
        let answer: Answer = match node.json(&["v1", "readings"], &named).await {
            // Nodes of older versions take the stream name only in the path.
            Err(ClientError::Refused(problem)) if problem.status == 404 => {
                node.json(&["v1", "streams", stream, "readings"], &query).await?
            }
            answer => answer?,
        };
        Ok(Page { items: answer.readings, next: answer.next })
    }

    /// Returns at most `limit` (1 to 1,000) entries of the node's transaction log after the cursor
    /// `after`.
    pub async fn transactions(
        &self,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<LogLine>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            transactions: Vec<LogLine>,
            next: Cursor,
        }
        let query = paging(after, limit);
        let node = self.pin_for_paging(after).await?;
        let answer: Answer = node.json(&["v1", "transactions"], &query).await?;
        Ok(Page { items: answer.transactions, next: answer.next })
    }

    /// Returns the node status.
    pub async fn status(&self) -> Result<Status, ClientError> {
        self.json(&["v1", "status"], &[]).await
    }

    /// Returns the connected peers.
    pub async fn peers(&self) -> Result<Vec<Peer>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            peers: Vec<Peer>,
        }
        let answer: Answer = self.json(&["v1", "peers"], &[]).await?;
        Ok(answer.peers)
    }

    /// Returns the metrics in OpenMetrics format.
    pub async fn metrics(&self) -> Result<String, ClientError> {
        let text = String::from_utf8(self.fetch(|node| node.get(&["metrics"], &[])).await?.into());
        text.map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: error.to_string(),
        })
    }

    /// Opens an event stream at a pinned node. The stream does not end, so it has no timeout.
    pub(super) async fn open_events(
        &self,
        query: &[(&'static str, String)],
        last: Option<&str>,
    ) -> Result<Response, ClientError> {
        let mut request = self.request(Method::GET, self.route(&["v1", "events"], query));
        request = request.header(ACCEPT, "text/event-stream");
        if let Some(last) = last {
            request = request.header("last-event-id", last);
        }
        self.accepted(self.answer(request).await?).await
    }

    async fn submit<T: DeserializeOwned>(
        &self,
        path: &[&str],
        bytes: Vec<u8>,
    ) -> Result<T, ClientError> {
        let bytes = Bytes::from(bytes);
        let bytes = &bytes;
        let is_for_ledger = matches!(path, [_, "transactions" | "bodies", ..]);
        let answer = self.fail_over(|node| async move {
            if is_for_ledger {
                node.check_recovery().await?;
            }
            let request = node.request(Method::POST, node.route(path, &[]));
            let request = request.header(CONTENT_TYPE, OCTETS).body(bytes.clone());
            node.exchange(request.timeout(SUBMIT_TIMEOUT)).await
        });
        self.parsed(&answer.await?)
    }

    async fn json<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, ClientError> {
        self.parsed(&self.fetch(|node| node.get(path, query)).await?)
    }

    /// Escapes each path segment, because a stream may be called `a/b` or `50 %`.
    fn route(&self, path: &[&str], query: &[(&'static str, String)]) -> Url {
        let mut url = self.endpoint().base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        url
    }

    fn get(&self, path: &[&str], query: &[(&'static str, String)]) -> RequestBuilder {
        self.request(Method::GET, self.route(path, query)).timeout(ANSWER_TIMEOUT)
    }

    fn request(&self, method: Method, url: Url) -> RequestBuilder {
        let token = self.authorization.clone().map(|value| (AUTHORIZATION, value));
        self.endpoint().http.request(method, url).headers(HeaderMap::from_iter(token))
    }

    /// Returns the body of a successful response of the first available node.
    async fn fetch(&self, request: impl Fn(&Self) -> RequestBuilder) -> Result<Bytes, ClientError> {
        let request = &request;
        self.fail_over(|node| async move { node.exchange(request(&node)).await }).await
    }

    async fn exchange(&self, request: RequestBuilder) -> Result<Bytes, ClientError> {
        self.read(self.accepted(self.answer(request).await?).await?).await
    }

    async fn answer(&self, request: RequestBuilder) -> Result<Response, ClientError> {
        let response = self.endpoint().http.send(request, self.url()).await;
        response.inspect(|response| self.note_warning(response))
    }

    async fn accepted(&self, response: Response) -> Result<Response, ClientError> {
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let retry_after = response.headers().get(RETRY_AFTER).cloned();
        let body = self.read(response).await?;
        let retry_after = retry_after.as_ref().and_then(|value| value.to_str().ok());
        Err(Problem::read(status, retry_after, &body).into())
    }

    async fn read(&self, response: Response) -> Result<Bytes, ClientError> {
        self.read_up_to(response, ANSWER_BYTES_MAX).await
    }

    async fn read_up_to(&self, mut response: Response, bytes: usize) -> Result<Bytes, ClientError> {
        let mut body = BytesMut::new();
        loop {
            let chunk = response.chunk().await;
            match chunk.map_err(|error| ClientError::transport(self.url(), &error))? {
                None => return Ok(body.freeze()),
                Some(chunk) if body.len() + chunk.len() <= bytes => {
                    body.extend_from_slice(&chunk);
                }
                Some(_) => {
                    let reason = format!("the response exceeds {bytes} bytes");
                    return Err(ClientError::NotANode { url: self.url().to_owned(), reason });
                }
            }
        }
    }

    fn parsed<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, ClientError> {
        serde_json::from_slice(body).map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: error.to_string(),
        })
    }
}

fn paging(after: Cursor, limit: u16) -> Vec<(&'static str, String)> {
    vec![("after", after.to_string()), ("limit", limit.to_string())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_escape_names() {
        let node = NodeClient::new("http://127.0.0.1:1/").unwrap();
        assert_eq!(node.url(), "http://127.0.0.1:1");
        let url = node.route(&["v1", "streams", "a/b 50%", "readings"], &paging(Cursor(7), 5));
        assert_eq!(
            url.as_str(),
            "http://127.0.0.1:1/v1/streams/a%2Fb%2050%25/readings?after=7&limit=5"
        );
        let query = [("stream", "a&b".to_owned())];
        let url = NodeClient::new("http://host/base").unwrap().route(&["v1", "tips"], &query);
        assert_eq!(url.as_str(), "http://host/base/v1/tips?stream=a%26b");
    }
}
