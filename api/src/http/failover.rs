//! Failover: sends a request to the next address if a node is unavailable.
//!
//! A client stays with the node that answered last. Repeating a request at another node is safe,
//! because submissions are idempotent. A wait for a hanging node ends as soon as another node
//! responds to a probe. A shorter timeout would also end long polls, and requests over a slow link.
//!
//! Invariants: all nodes that a client uses have the genesis of the first node that answered. A
//! cursor is sent to one node only.

use std::{
    future::pending,
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::future::{BoxFuture, join_all, select_ok};
use reqwest::Url;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};
use weft_core::digest::GenesisId;

use super::NodeClient;
use crate::{
    Authorities, ClientError, Cursor,
    status::{Health, Status},
    transport::Transport,
};

/// Addresses of a local node: that of `weft dev` and `weft init`, then the default of `api.listen`.
pub const DEFAULT_NODES: &str = "http://127.0.0.1:14265,http://127.0.0.1:4811";

/// Wait after which a node is probed, and the time for which the result holds.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// Time within which a working node answers a probe, and ends a step of its machine.
const RESPONSE_MAX: Duration = Duration::from_millis(1_500);

/// Address of one node, with its connections.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) base: Url,
    pub(super) http: Transport,
    /// Set once the node has reported the genesis of the list.
    is_verified: OnceLock<()>,
    /// Set once the version of the node has passed its check.
    pub(super) is_supported: OnceLock<()>,
    last_probe: LastProbe,
    /// Whether the last response had a warning.
    pub(super) has_warned: AtomicBool,
    /// The epoch of the last trusted recovery that the node has shown.
    pub(super) recovery_epoch: AtomicU32,
}

/// Nodes of a client and its clones; at least one.
#[derive(Debug)]
pub(super) struct NodeList {
    endpoints: Vec<Endpoint>,
    /// Index of the node that answered last.
    current: AtomicUsize,
    /// Index of the node that serves all pages with cursors.
    paging: OnceLock<usize>,
    genesis: OnceLock<GenesisId>,
}

impl NodeList {
    /// Parses addresses that are separated by commas.
    pub(super) fn parse(text: &str, authorities: &Authorities) -> Result<Self, ClientError> {
        let endpoint = |url: &str| {
            let wrong = |reason| ClientError::Url { url: url.to_owned(), reason };
            let base = address(url).map_err(wrong)?;
            let http = Transport::new(&base, authorities.clone());
            let http = http.map_err(|error| ClientError::transport(url, &error))?;
            Ok::<_, ClientError>(Endpoint {
                base,
                http,
                is_verified: OnceLock::new(),
                is_supported: OnceLock::new(),
                last_probe: None.into(),
                has_warned: false.into(),
                recovery_epoch: 0.into(),
            })
        };
        Ok(Self {
            endpoints: split(text).into_iter().map(endpoint).collect::<Result<_, _>>()?,
            current: AtomicUsize::new(0),
            paging: OnceLock::new(),
            genesis: OnceLock::new(),
        })
    }
}

/// Splits a list. A single URL may contain commas in its password or path.
fn split(text: &str) -> Vec<&str> {
    let is_single = text.split(',').any(|part| address(part).is_err())
        && text.matches("://").count() == 1
        && address(text).is_ok_and(|url| url.host_str().is_some_and(|host| !host.contains(',')));
    if is_single { vec![text] } else { text.split(',').collect() }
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

/// Time and result of the last probe of a node, which all waiting requests share.
type LastProbe = Mutex<Option<(Instant, bool)>>;

impl NodeClient {
    /// Whether the client has several nodes to choose from.
    pub fn can_fail_over(&self) -> bool {
        self.pinned.is_none() && self.nodes.endpoints.len() > 1
    }

    /// Restricts the failover of this client and its clones to nodes with `genesis`. Call it before
    /// the first request, which otherwise selects the network. A single address is always used.
    pub fn select_network(&self, genesis: GenesisId) {
        self.nodes.genesis.get_or_init(|| genesis);
    }

    /// Returns the URL of each node, with its genesis if the node answers within `timeout`.
    pub async fn genesis_of_each(&self, timeout: Duration) -> Vec<(String, Option<GenesisId>)> {
        let ask = |index| async move {
            let node = self.pin_to(index);
            let answer = node.exchange(node.get(&["v1", "status"], &[]).timeout(timeout)).await;
            let status = answer.and_then(|answer| node.parsed::<Status>(&answer));
            (node.url().to_owned(), status.ok().map(|status| status.genesis))
        };
        join_all((0..self.nodes.endpoints.len()).map(ask)).await
    }

    /// Returns a client that uses the current node only.
    #[must_use]
    pub fn pin(&self) -> Self {
        self.pin_to(self.index())
    }

    /// Returns a client for the page after a cursor. The first page selects the node of all pages.
    pub(super) async fn pin_for_paging(&self, after: Cursor) -> Result<Self, ClientError> {
        if self.can_fail_over() && after == Cursor::START && self.nodes.paging.get().is_none() {
            self.status().await?;
        }
        Ok(self.pin_to(*self.nodes.paging.get_or_init(|| self.index())))
    }

    /// Runs `attempt` with a pinned client for each node, from the current one on, until a node is
    /// available. Otherwise returns the error of the current node.
    pub(crate) async fn fail_over<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        attempt: impl Fn(Self) -> F,
    ) -> Result<T, ClientError> {
        let first = self.index();
        let count = self.nodes.endpoints.len();
        let tries = if self.can_fail_over() { count } else { 1 };
        let mut errors = Vec::new();
        for index in (first..count).chain(0..first).take(tries) {
            let node = self.pin_to(index);
            if let Err(error) = node.unless_hanging(node.verify_network()).await {
                errors.push(error);
                continue;
            }
            let attempt = Box::pin(attempt(node.clone()));
            let answer = if tries > 1 { node.unless_hanging(attempt).await } else { attempt.await };
            match answer {
                Err(error) if is_unavailable(&error) => {
                    // This node may have processed the request, which `Outdated` would hide.
                    let follows_outdated =
                        matches!(errors.first(), Some(ClientError::Outdated { .. }));
                    errors.insert(if follows_outdated { 0 } else { errors.len() }, error);
                }
                answer => {
                    if index != first {
                        self.nodes.current.store(index, Ordering::Relaxed);
                    }
                    return answer;
                }
            }
        }
        Err(errors.into_iter().reduce(combine).expect("a list has at least one node"))
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.nodes.endpoints.get(self.index()).expect("indexes come from the list")
    }

    /// Waits for `work` at the current node, unless that node hangs and another one does not.
    pub(crate) async fn unless_hanging<T>(
        &self,
        work: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        tokio::select! {
            biased;
            done = work => done,
            error = self.hanging() => Err(error),
        }
    }

    fn index(&self) -> usize {
        self.pinned.unwrap_or_else(|| self.nodes.current.load(Ordering::Relaxed))
    }

    fn pin_to(&self, index: usize) -> Self {
        Self { pinned: Some(index), ..self.clone() }
    }

    /// Checks the version and the genesis of a pinned node of a list, before its first use.
    async fn verify_network(&self) -> Result<(), ClientError> {
        let is_verified = &self.endpoint().is_verified;
        if self.nodes.endpoints.len() == 1 || is_verified.get().is_some() {
            return Ok(());
        }
        let status = self.exchange(self.get(&["v1", "status"], &[])).await?;
        self.check_version(&status)?;
        let Status { genesis, .. } = self.parsed(&status)?;
        let expected = *self.nodes.genesis.get_or_init(|| genesis);
        if genesis != expected {
            let reason = format!("node of another network: genesis {genesis}, expected {expected}");
            return Err(self.unreachable(reason));
        }
        is_verified.get_or_init(|| ());
        Ok(())
    }

    /// Boxed, so that the future of each request does not contain it.
    fn hanging(&self) -> BoxFuture<'_, ClientError> {
        Box::pin(async move {
            let count = self.nodes.endpoints.len();
            if count == 1 {
                return pending().await;
            }
            let other = |index| {
                Box::pin(async move { self.pin_to(index).responds().await.then_some(()).ok_or(()) })
            };
            // A node that has just failed a probe gets no second wait.
            let has_failed = self
                .endpoint()
                .last_probe
                .try_lock()
                .is_ok_and(|last| matches!(*last, Some((_, false))));
            if !has_failed {
                sleep(PROBE_EVERY).await;
            }
            while self.responds().await || select_ok((0..count).map(other)).await.is_err() {
                sleep(PROBE_EVERY).await;
            }
            let reason = "timeout: the node hangs".to_owned();
            self.unreachable(reason)
        })
    }

    async fn responds(&self) -> bool {
        let mut last = self.endpoint().last_probe.lock().await;
        if let Some((_, responds)) = last.filter(|(at, _)| at.elapsed() < PROBE_EVERY) {
            return responds;
        }
        let probe = async {
            self.verify_network().await?;
            self.parsed::<Health>(&self.exchange(self.get(&["healthz"], &[])).await?)
        };
        let responds = match timeout(RESPONSE_MAX, probe).await {
            Ok(Ok(health)) => Duration::from_millis(health.busy_ms) < RESPONSE_MAX,
            Ok(Err(ClientError::Outdated { .. })) | Err(_) => false,
            Ok(Err(error)) => !is_unavailable(&error),
        };
        *last = Some((Instant::now(), responds));
        responds
    }
}

/// Whether another node may answer. Quotas (429) are not evaded.
const fn is_unavailable(error: &ClientError) -> bool {
    match error {
        ClientError::Unreachable { .. } => true,
        ClientError::Refused(problem) => matches!(problem.status, 502..=504),
        _ => false,
    }
}

/// Adds the error of a further node to a connection error.
fn combine(mut first: ClientError, further: ClientError) -> ClientError {
    if let ClientError::Unreachable { reason, .. } = &mut first {
        *reason = format!("{reason}; {further}");
    }
    first
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn lists_are_split_and_single_urls_keep_their_commas() {
        for text in [DEFAULT_NODES, "a:1, b:2", "http://a/x,b:2", "http://a,b", "http://a/,ftp://b"]
        {
            assert_eq!(split(text).len(), 2, "{text}");
        }
        for text in ["a:1", "https://user:pass,word@a", "http://a/x,y"] {
            assert_eq!(split(text), [text]);
        }
        for text in ["a:1,", ",", "http://a,b"] {
            assert_matches!(NodeClient::new(text), Err(ClientError::Url { .. }), "{text}");
        }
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
            assert_matches!(NodeClient::new(text), Err(ClientError::Url { .. }), "{text:?}");
        }
    }
}
