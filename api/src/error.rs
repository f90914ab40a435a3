//! Client errors: cause, whether a retry can help, and the next step.

use std::{error::Error, fmt, time::Duration};

use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use weft_core::digest::BodyId;
use weft_device::DraftError;

use super::{
    certificate::{self, TlsFault},
    http::{DEFAULT_NODES, OLDEST_RELEASE},
};

/// Error of a request to a node.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The node URL is invalid. The caller has to correct it.
    #[error("invalid node URL {url:?}: {reason}")]
    Url {
        /// Given text.
        url: String,
        /// Reason.
        reason: String,
    },
    /// The connection failed. The node may have processed the request.
    #[error("cannot reach the node at {url}: {reason}")]
    Unreachable {
        /// Node URL.
        url: String,
        /// Cause, as the system reports it.
        reason: String,
        /// The class of the cause, if the TLS handshake has failed.
        tls: Option<TlsFault>,
        /// For [`ClientError::absent_site`].
        #[doc(hidden)]
        finder: Option<SiteFinder>,
    },
    /// The node refused the request.
    #[error(transparent)]
    Refused(#[from] Problem),
    /// The response is not one of a Weft node.
    #[error("{url} is not a Weft node API: {reason}")]
    NotANode {
        /// Requested URL.
        url: String,
        /// Reason.
        reason: String,
    },
    /// The node is of a release that this program no longer works with.
    #[error(
        "the node at {url} runs {version}, and this program needs {}.{}.0 or later",
        OLDEST_RELEASE.0,
        OLDEST_RELEASE.1
    )]
    Outdated {
        /// Node URL.
        url: String,
        /// Version that the node states.
        version: String,
    },
    /// The draft is invalid.
    #[error(transparent)]
    Draft(#[from] DraftError),
    /// The outcome was not final before the timeout. It may still become final.
    #[error(
        "transaction {body} is not final after {} s, but it may still become final",
        .waited.as_secs()
    )]
    Late {
        /// Body id.
        body: BodyId,
        /// Time waited.
        waited: Duration,
    },
    /// The network's genesis does not list the scheme of the key.
    #[error("unsupported key scheme {scheme}: this network accepts {admitted}")]
    Scheme {
        /// Scheme of the given key.
        scheme: String,
        /// Schemes in the genesis.
        admitted: String,
    },
}

/// Looks for a site on this machine that should have answered. It reads files, so it runs only when
/// an error is explained to a person.
pub type SiteFinder = fn() -> Option<AbsentSite>;

/// The reason why a command that is meant for the user's site has asked a default node.
#[derive(Debug)]
pub enum AbsentSite {
    /// The site does not run.
    Stopped {
        /// The cause, with the folder of the site.
        cause: String,
        /// The next step.
        next: String,
    },
    /// This user has no login of the site.
    Closed {
        /// The cause, with the folder of the site.
        cause: String,
        /// The next step.
        next: String,
    },
    /// The folder of the site is gone, and the user may have moved it. The text is the next step.
    Moved(String),
}

impl ClientError {
    /// Error of a connection whose failure is none of TLS.
    pub(crate) fn unreachable(url: &str, reason: impl Into<String>) -> Self {
        Self::Unreachable { url: url.to_owned(), reason: reason.into(), tls: None, finder: None }
    }

    /// Error of a connection that could not be opened, broke or timed out.
    pub(crate) fn transport(url: &str, error: &reqwest::Error) -> Self {
        let tls = certificate::diagnose(error).map(|(fault, _)| fault);
        let reason = Self::transport_reason(error);
        Self::Unreachable { url: url.to_owned(), reason, tls, finder: None }
    }

    pub(crate) fn transport_reason(error: &reqwest::Error) -> String {
        match certificate::diagnose(error) {
            Some((_, reason)) => reason,
            None if error.is_timeout() => "timeout: no response".to_owned(),
            None => deepest(error),
        }
    }

    /// Whether the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Late { .. } => true,
            Self::Refused(problem) => problem.is_transient(),
            Self::Url { .. }
            | Self::NotANode { .. }
            | Self::Outdated { .. }
            | Self::Draft(_)
            | Self::Scheme { .. } => false,
        }
    }

    #[doc(hidden)]
    pub fn is_passing(&self) -> bool {
        self.is_transient()
    }

    /// Whether a TLS handshake has failed. [`Self::next_step`] then fits each kind of server.
    #[doc(hidden)]
    pub fn is_tls(&self) -> bool {
        matches!(self, Self::Unreachable { tls: Some(_), .. })
    }

    /// The site of the user that explains why a default node is unreachable.
    #[doc(hidden)]
    pub fn absent_site(&self) -> Option<AbsentSite> {
        match self {
            Self::Unreachable { url, finder: Some(find), .. }
                if DEFAULT_NODES.contains(url.as_str()) =>
            {
                find()
            }
            _ => None,
        }
    }

    /// Refusal of the node, if this error is one.
    pub const fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Refused(problem) => Some(problem),
            _ => None,
        }
    }

    /// Whether this error is a refusal with `code`, such as one of [`codes`](super::codes).
    pub fn has_code(&self, code: &str) -> bool {
        self.problem().is_some_and(|problem| problem.code == code)
    }

    /// Next step, where the message of the error does not contain one.
    pub fn next_step(&self) -> Option<&'static str> {
        match self {
            Self::Url { .. } => Some("write the URL as http://HOST:PORT or https://HOST:PORT"),
            Self::Unreachable { tls: Some(fault), .. } => Some(fault.next_step()),
            Self::Unreachable { .. } => {
                Some("check that the node runs and that the URL is that of its API")
            }
            Self::NotANode { .. } => Some("check the port, which may belong to another program"),
            Self::Outdated { .. } => Some("upgrade that node or site, or select another one"),
            Self::Scheme { .. } => Some("create a key of a supported scheme"),
            Self::Late { .. } => {
                Some("ask again with the body id; /readyz of the node reports stalled finality")
            }
            Self::Refused(_) | Self::Draft(_) => None,
        }
    }
}

/// Returns the innermost cause, which is the message of the operating system.
fn deepest(error: &reqwest::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// Refusal of a node as problem details (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "ProblemAnswer")]
pub struct Problem {
    /// HTTP status code.
    pub status: u16,
    /// Machine-readable code in `snake_case`, such as `unknown_parent`, `quota` or `work`.
    pub code: String,
    /// Cause and next step, for people.
    pub detail: String,
    /// The next step alone, if the server states it apart.
    pub next: Option<Box<str>>,
    /// The case, if several share the code and need different next steps.
    pub reason: Option<ProblemReason>,
    /// Time to wait before a retry, if a retry can help.
    pub retry_after: Option<Duration>,
}

/// A case of a problem that its code does not tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemReason {
    /// With `parameter`: an address has the prefix of the other kind of network.
    OtherNetworkKind,
    /// With `unauthorized`: this port of a site serves only purchases, whatever the token.
    OnlyPurchases,
    /// A case that a later release has added.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}, HTTP {})", self.detail, self.code, self.status)
    }
}

impl Error for Problem {}

#[derive(Deserialize)]
struct ProblemAnswer {
    #[serde(default)]
    status: u16,
    code: String,
    #[serde(default)]
    title: String,
    #[serde(default)]
    detail: String,
    next: Option<Box<str>>,
    reason: Option<ProblemReason>,
    #[serde(default)]
    retry_after_ms: Option<u64>,
}

impl From<ProblemAnswer> for Problem {
    fn from(answer: ProblemAnswer) -> Self {
        let ProblemAnswer { status, code, title, detail, next, reason, retry_after_ms } = answer;
        let detail = if detail.is_empty() { title } else { detail };
        let retry_after = retry_after_ms.map(Duration::from_millis);
        Self { status, code, detail, next, reason, retry_after }
    }
}

impl Problem {
    /// A refusal that the client words itself.
    pub(crate) const fn new(status: u16, code: String, detail: String) -> Self {
        Self { status, code, detail, next: None, reason: None, retry_after: None }
    }

    /// Whether the same request may succeed later.
    pub const fn is_transient(&self) -> bool {
        // The failure of a proxy is no refusal: the node may have accepted the request.
        let is_of_proxy = matches!(self.code.as_bytes(), [] | [b'h', b't', b't', b'p', b'_', ..]);
        matches!(self.status, 429 | 502..=504)
            || (is_of_proxy && matches!(self.status, 500 | 506..))
    }

    #[doc(hidden)]
    pub const fn is_passing(&self) -> bool {
        self.is_transient()
    }

    /// Parses an error response. A response without problem details comes from a proxy or router
    /// and is described by its status alone.
    pub(crate) fn read(status: StatusCode, retry_after: Option<&str>, body: &[u8]) -> Self {
        let header = retry_after.and_then(|text| text.trim().parse().ok()).map(Duration::from_secs);
        let reason = status.canonical_reason().unwrap_or("unknown status");
        match serde_json::from_slice::<Self>(body) {
            Ok(problem) => Self {
                status: status.as_u16(),
                detail: if problem.detail.is_empty() { reason.into() } else { problem.detail },
                retry_after: problem.retry_after.or(header),
                ..problem
            },
            Err(_) => {
                let code = format!("http_{}", status.as_u16());
                Self { retry_after: header, ..Self::new(status.as_u16(), code, reason.to_owned()) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_keeps_detail_and_retry_time_of_the_node() {
        let body = br#"{"type":"/problems/quota","title":"quota","status":429,
            "detail":"work quota used up; retry later","code":"quota","retry_after_ms":250}"#;
        let problem = Problem::read(StatusCode::TOO_MANY_REQUESTS, Some("1"), body);
        assert_eq!(problem.retry_after, Some(Duration::from_millis(250)), "the finer one wins");
        assert_eq!(problem.to_string(), "work quota used up; retry later (quota, HTTP 429)");
        assert!(ClientError::from(problem).is_transient());
    }

    #[test]
    fn an_unknown_reason_leaves_the_problem_readable() {
        let reason = |name: &str| {
            let body = format!(r#"{{"code": "unauthorized", "reason": "{name}"}}"#);
            Problem::read(StatusCode::UNAUTHORIZED, None, body.as_bytes()).reason
        };
        assert_eq!(reason("only_purchases"), Some(ProblemReason::OnlyPurchases));
        assert_eq!(reason("later"), Some(ProblemReason::Unknown));
    }

    #[test]
    fn an_error_response_without_a_problem_is_described_by_its_status() {
        let problem = Problem::read(StatusCode::BAD_GATEWAY, Some("3"), b"<html>");
        assert_eq!((problem.code.as_str(), problem.detail.as_str()), ("http_502", "Bad Gateway"));
        assert_eq!(problem.retry_after, Some(Duration::from_secs(3)));
        let problem = Problem::read(StatusCode::NOT_FOUND, Some("soon"), b"");
        assert_eq!(problem.retry_after, None);
        assert!(!ClientError::from(problem).is_transient());
    }

    #[test]
    fn the_failure_of_a_proxy_is_no_refusal() {
        let is_transient = |status, body: &str| {
            Problem::read(StatusCode::from_u16(status).unwrap(), None, body.as_bytes())
                .is_transient()
        };
        for body in ["", "<h1>Error</h1>", r#"{"message": "error"}"#] {
            assert!([500, 502, 520, 524].iter().all(|status| is_transient(*status, body)));
            assert!(!is_transient(403, body) && !is_transient(501, body));
        }
        assert!(!is_transient(500, r#"{"status": 500, "code": "store", "detail": "damaged"}"#));
    }
}
