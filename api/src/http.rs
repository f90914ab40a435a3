//! Node client: its settings, and the exchange of a request and its response.
//!
//! The modules below have one method per route of a node's HTTP API, grouped by subject.
//!
//! Left out on purpose: retries, which depend on the caller. See [`Poster`](super::Poster) and
//! [`NodeClient::events`].

mod accounts;
mod agreements;
mod constants;
mod devices;
mod epcis;
mod event_source;
mod failover;
mod gateway;
mod market;
mod network;
mod readings;
mod status;
mod transactions;
mod version;

use std::{fmt::Display, path::Path, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use reqwest::{
    Method, RequestBuilder, Response, Url,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER},
};
use serde::de::DeserializeOwned;
use weft_core::time::Time;

use self::failover::NodeList;
use super::{
    Authorities, ClientError, Cursor, Problem, SiteFinder,
    time_text::{self, TimeZone},
};

pub use accounts::Obstacle;
pub use constants::NetworkConstants;
pub use epcis::EpcisClient;
pub use failover::DEFAULT_NODES;
pub use gateway::{
    GatewayClient, GatewayDescription, GatewayLogin, LoginError, SiteAnswer, SiteRequest,
};
pub use readings::{CsvDownload, SeriesFilter, SeriesRequest};
pub use status::{Access, Readers};
pub(crate) use version::OLDEST_RELEASE;

/// Timeout of a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of a submission. Longer than the node's own timeout, so that the node's error arrives.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest outcome timeout, so that no deadline overflows. A longer one is cut.
const OUTCOME_TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// Longest response, in bytes: a full page of the longest readings, with a margin.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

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
    warnings: Option<network::Warnings>,
    recovery: Option<network::TrustedRecovery>,
    constants: Option<constants::KeptConstants>,
    site_finder: Option<SiteFinder>,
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
        Ok(Self {
            nodes: Arc::new(NodeList::parse(url, &authorities)?),
            pinned: None,
            authorization: None,
            outcome_timeout: None,
            committee_file: None,
            warnings: None,
            recovery: None,
            constants: None,
            site_finder: None,
        })
    }

    /// Sends a reader token with each request, to the addresses of this client only.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        // Text that no header can contain is sent as an empty token, which nodes refuse.
        let header = HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let mut header = header.unwrap_or(HeaderValue::from_static("Bearer"));
        header.set_sensitive(true);
        Self { authorization: Some(header), ..self }
    }

    /// Sets the time after which `weft-sdk` reports a signed body as open. `None` selects the
    /// default of each operation. Single requests keep their own timeouts.
    #[must_use]
    pub fn with_outcome_timeout(self, timeout: Option<Duration>) -> Self {
        Self { outcome_timeout: timeout.map(|timeout| timeout.min(OUTCOME_TIMEOUT_MAX)), ..self }
    }

    /// Returns the time of [`Self::with_outcome_timeout`].
    pub const fn outcome_timeout(&self) -> Option<Duration> {
        self.outcome_timeout
    }

    /// Lets `finder` explain why a default node is unreachable.
    #[doc(hidden)]
    #[must_use]
    pub fn with_site_finder(self, finder: SiteFinder) -> Self {
        Self { site_finder: Some(finder), ..self }
    }

    /// URL of the current node.
    pub fn url(&self) -> &str {
        self.endpoint().base.as_str().trim_end_matches('/')
    }

    /// Opens an event stream at a pinned node. The stream does not end, so it has no timeout.
    pub(crate) async fn open_events(
        &self,
        query: &[(&'static str, String)],
        last: Option<&str>,
    ) -> Result<Response, ClientError> {
        let others = query.iter().filter(|(name, value)| *name != "issuer" || value != "all");
        let others = Vec::from_iter(others.cloned());
        match self.request_events(query, last).await {
            // Nodes before 0.5.0 send all issuers by default, and refuse that word.
            Err(error) if error.has_code(super::codes::PARAMETER) && others.len() < query.len() => {
                self.request_events(&others, last).await
            }
            opened => opened,
        }
    }

    async fn request_events(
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

    pub(crate) fn unreachable(&self, reason: impl Into<String>) -> ClientError {
        self.add_site_finder(ClientError::unreachable(self.url(), reason))
    }

    /// The error of a response that broke off or timed out.
    pub(crate) fn broken(&self, error: &reqwest::Error) -> ClientError {
        self.add_site_finder(ClientError::transport(self.url(), error))
    }

    fn add_site_finder(&self, mut error: ClientError) -> ClientError {
        if let ClientError::Unreachable { finder, .. } = &mut error {
            *finder = self.site_finder;
        }
        error
    }

    pub(crate) fn invalid(&self, what: impl Display) -> ClientError {
        ClientError::NotANode { url: self.url().to_owned(), reason: format!("invalid {what}") }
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
        let response = response.map_err(|error| self.add_site_finder(error))?;
        self.note_warning(&response);
        Ok(response)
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
            match chunk.map_err(|error| self.broken(&error))? {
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

/// The page of a list that is ordered by id. Such a list begins after the cursor `0`.
fn id_paging(after: Option<&str>, limit: u16) -> Vec<(&'static str, String)> {
    vec![("after", after.unwrap_or("0").to_owned()), ("limit", limit.to_string())]
}

fn time_parameter(time: Option<Time>) -> Option<String> {
    time.map(|time| time_text::format(time, &TimeZone::UTC))
}

/// Omits the parameters without a value.
fn present<const N: usize>(
    parameters: [(&'static str, Option<String>); N],
) -> Vec<(&'static str, String)> {
    parameters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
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
