//! Node client: one method per route of a node's HTTP API.
//!
//! Invariant: a submission is acknowledged only once it is stored durably on the node. Submitting
//! the same bytes again is idempotent, and is acknowledged too.
//!
//! Left out on purpose: retries, which depend on the caller. See [`Poster`](super::Poster) and
//! [`NodeClient::events`].

mod history;
mod keys;
mod market;
mod streams;

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use reqwest::{
    Method, RequestBuilder, Response, StatusCode, Url,
    header::{ACCEPT, CONTENT_TYPE, DATE, RETRY_AFTER},
};
use serde::de::DeserializeOwned;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    genesis::Genesis,
    time::Time,
    tx::SealedBody,
};

use super::{
    Account, Authorities, ClientError, Commit, Cursor, LogLine, Page, Peer, Problem, Readiness,
    Reading, Status, Submitted, SubmittedBodies, Tips, TxDetails, clock, transport::Transport,
};

/// Timeout of a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of a submission. Longer than the node's own timeout, so that the node's error arrives.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest response, in bytes: a full page of the longest readings, with a margin.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

const OCTETS: &str = "application/octet-stream";

/// HTTP client for one node. Clones share connections.
#[derive(Clone, Debug)]
pub struct NodeClient {
    base: Url,
    http: Transport,
}

impl NodeClient {
    /// Creates a client for the API at `url`, such as `http://127.0.0.1:14265` or
    /// `https://example.org/weft`. `HOST:PORT` means http. Connects with the first request.
    pub fn new(url: &str) -> Result<Self, ClientError> {
        Self::with_authorities(url, Authorities::default())
    }

    /// Creates a client that also trusts certificates of these authorities.
    pub fn with_authorities(url: &str, authorities: Authorities) -> Result<Self, ClientError> {
        let wrong = |reason: String| ClientError::Url { url: url.to_owned(), reason };
        let base = address(url).map_err(wrong)?;
        let http = Transport::new(&base, authorities);
        let http = http.map_err(|error| ClientError::transport(url, &error))?;
        Ok(Self { base, http })
    }

    /// URL of the node.
    pub fn url(&self) -> &str {
        self.base.as_str().trim_end_matches('/')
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

    /// Submits bodies in order, as [`Self::submit_body`] does with one. The response contains those
    /// before the first refusal, and the reason of that refusal. Nodes without this route answer
    /// with status 404 or 405.
    pub async fn submit_bodies(
        &self,
        bodies: &[SealedBody],
    ) -> Result<SubmittedBodies, ClientError> {
        let bytes = bodies.iter().flat_map(|sealed| sealed.to_bytes()).collect();
        self.submit(&["v1", "bodies", "batch"], bytes).await
    }

    /// Returns a transaction. Fails with status 404 if the node does not know it.
    pub async fn transaction(&self, id: TxId) -> Result<TxDetails, ClientError> {
        self.json(&["v1", "transactions", &id.to_string()], &[]).await
    }

    /// Returns the first attachment of a body, with the ids of all attachments.
    pub async fn body(&self, id: BodyId) -> Result<TxDetails, ClientError> {
        self.json(&["v1", "bodies", &id.to_string()], &[]).await
    }

    /// Returns the encoded transaction.
    pub async fn transaction_bytes(&self, id: TxId) -> Result<Bytes, ClientError> {
        let url = self.route(&["v1", "transactions", &id.to_string()], &[]);
        let request = self.get(url).header(ACCEPT, OCTETS).timeout(ANSWER_TIMEOUT);
        let response = self.accepted(self.answer(request).await?).await?;
        self.read(response).await
    }

    /// Returns the state of the account at `address`.
    pub async fn account(&self, address: &str) -> Result<Account, ClientError> {
        self.json(&["v1", "accounts", address], &[]).await
    }

    /// Returns a body once it has an outcome or must be attached again, or after about 20 s.
    pub async fn settled(&self, id: BodyId) -> Result<TxDetails, ClientError> {
        let url = self.route(&["v1", "bodies", &id.to_string()], &[("wait", "committed".into())]);
        let response = self.answer(self.get(url).timeout(SUBMIT_TIMEOUT)).await?;
        let response = self.accepted(response).await?;
        self.parsed(&self.read(response).await?)
    }

    /// Returns a commit with its transactions; the last commit if `index` is `None`.
    pub async fn commit(&self, index: Option<u64>) -> Result<Commit, ClientError> {
        let index = index.map_or("latest".to_owned(), |index| index.to_string());
        self.json(&["v1", "commits", &index], &[]).await
    }

    /// Returns the genesis of the network. A caller that knows the genesis id can verify it without
    /// trusting the node.
    pub async fn genesis(&self) -> Result<Genesis, ClientError> {
        let url = self.route(&["v1", "genesis"], &[]);
        let response = self.answer(self.get(url).timeout(ANSWER_TIMEOUT)).await?;
        let bytes = self.read(self.accepted(response).await?).await?;
        Genesis::from_bytes(&bytes).map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: format!("invalid genesis: {error}"),
        })
    }

    /// Returns the encoded proof of a transaction or a body. Fails with status 404 until the commit
    /// is certified.
    pub async fn proof(&self, id: TxId) -> Result<Bytes, ClientError> {
        let url = self.route(&["v1", "proofs", &id.to_string()], &[]);
        let response = self.answer(self.get(url).timeout(ANSWER_TIMEOUT)).await?;
        let response = self.accepted(response).await?;
        self.read(response).await
    }

    /// Returns at most `limit` (1 to 1,000) readings of `stream` after the cursor `after`, of one
    /// issuer or of all.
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
        let answer: Answer = match self.json(&["v1", "readings"], &named).await {
            // Nodes of older versions take the stream name only in the path.
            Err(ClientError::Refused(problem)) if problem.status == 404 => {
                self.json(&["v1", "streams", stream, "readings"], &query).await?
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
        let answer: Answer = self.json(&["v1", "transactions"], &query).await?;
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
        let request = self.get(self.route(&["metrics"], &[])).timeout(ANSWER_TIMEOUT);
        let response = self.accepted(self.answer(request).await?).await?;
        let text = String::from_utf8(self.read(response).await?.into());
        text.map_err(|error| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: error.to_string(),
        })
    }

    /// Returns the readiness of the node, with the result of each check.
    pub async fn readiness(&self) -> Result<Readiness, ClientError> {
        let request = self.get(self.route(&["readyz"], &[])).timeout(ANSWER_TIMEOUT);
        let response = self.answer(request).await?;
        // A node that is not ready answers with status 503 and a normal body.
        let response = match response.status() {
            StatusCode::SERVICE_UNAVAILABLE => response,
            _ => self.accepted(response).await?,
        };
        self.parsed(&self.read(response).await?)
    }

    /// Returns the clock of the node's machine, rounded down to seconds; `None` if the response has
    /// no date.
    pub async fn clock(&self) -> Result<Option<Time>, ClientError> {
        let request = self.get(self.route(&["healthz"], &[])).timeout(ANSWER_TIMEOUT);
        let response = self.answer(request).await?;
        let date = response.headers().get(DATE).and_then(|date| date.to_str().ok());
        let date = date.and_then(|date| httpdate::parse_http_date(date).ok());
        Ok(date.map(clock::to_time))
    }

    /// Opens an event stream. There is no timeout, because the stream does not end.
    pub(super) async fn open_events(
        &self,
        query: &[(&'static str, String)],
        last: Option<&str>,
    ) -> Result<Response, ClientError> {
        let mut request = self.get(self.route(&["v1", "events"], query));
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
        let url = self.route(path, &[]);
        let request = self.http.request(Method::POST, url).header(CONTENT_TYPE, OCTETS).body(bytes);
        let response = self.answer(request.timeout(SUBMIT_TIMEOUT)).await?;
        let response = self.accepted(response).await?;
        self.parsed(&self.read(response).await?)
    }

    async fn json<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, ClientError> {
        let request = self.get(self.route(path, query)).timeout(ANSWER_TIMEOUT);
        let response = self.accepted(self.answer(request).await?).await?;
        self.parsed(&self.read(response).await?)
    }

    /// Escapes each path segment, because a stream may be called `a/b` or `50 %`.
    fn route(&self, path: &[&str], query: &[(&'static str, String)]) -> Url {
        let mut url = self.base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        url
    }

    fn get(&self, url: Url) -> RequestBuilder {
        self.http.request(Method::GET, url)
    }

    async fn answer(&self, request: RequestBuilder) -> Result<Response, ClientError> {
        self.http.send(request, self.url()).await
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

    async fn read(&self, mut response: Response) -> Result<Bytes, ClientError> {
        let mut body = BytesMut::new();
        loop {
            let chunk = response.chunk().await;
            match chunk.map_err(|error| ClientError::transport(self.url(), &error))? {
                None => return Ok(body.freeze()),
                Some(chunk) if body.len() + chunk.len() <= ANSWER_BYTES_MAX => {
                    body.extend_from_slice(&chunk);
                }
                Some(_) => {
                    let reason = format!("the response exceeds {ANSWER_BYTES_MAX} bytes");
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

/// Parses the URL of an API. Removes query and fragment, which a browser's address bar adds.
fn address(text: &str) -> Result<Url, String> {
    let is_http = |url: &Url| matches!(url.scheme(), "http" | "https");
    let mut url = match Url::parse(text) {
        Ok(url) if is_http(&url) => url,
        Ok(url) if text.contains("://") => {
            return Err(format!("unsupported scheme {:?}: use http or https", url.scheme()));
        }
        Err(error) if text.contains("://") => return Err(error.to_string()),
        _ if !text.contains(':') => {
            return Err("the scheme http:// and the port are missing".to_owned());
        }
        _ => Url::parse(&format!("http://{}", text.trim())).map_err(|error| error.to_string())?,
    };
    url.set_query(None);
    url.set_fragment(None);
    Ok(url)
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

    #[test]
    fn common_spellings_of_addresses_are_accepted() {
        for (text, url) in [
            ("127.0.0.1:14265", "http://127.0.0.1:14265"),
            ("localhost:1", "http://localhost:1"),
            (" HTTP://Node:80/ ", "http://node"),
            ("http://127.0.0.1:1/?x=1#/stream/a", "http://127.0.0.1:1"),
            ("https://example.org/weft/", "https://example.org/weft"),
        ] {
            assert_eq!(address(text).unwrap().as_str().trim_end_matches('/'), url, "{text:?}");
        }
        for text in ["", "node", "ftp://host", "http://", "https://:1", "a b", "mailto:x", "host:x"]
        {
            assert!(matches!(NodeClient::new(text), Err(ClientError::Url { .. })), "{text:?}");
        }
    }
}
