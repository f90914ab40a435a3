//! Errors as problem documents (RFC 9457), with a code for programs and a next step for people.

use std::{fmt, time::Duration};

use axum::{
    body::Body,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use weft_api::{ProblemReason, codes};
use weft_core::{address::AddressError, admit::Refusal, digest::TxId, machine::SubmitRefusal};

use crate::pipeline::submit::SubmitError;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Problem {
    /// `/problems/` and the code.
    #[serde(rename = "type")]
    kind: Box<str>,
    /// The code in words.
    title: String,
    /// The HTTP status.
    status: u16,
    /// Cause and next step, for people.
    detail: String,
    /// Stable code, for programs.
    code: &'static str,
    /// With the code `parameter`: `other_network_kind` for an address with the prefix of the other
    /// kind of network.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    reason: Option<ProblemReason>,
    /// Time until a retry can succeed, in milliseconds. Missing if a retry cannot help.
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_ms: Option<u64>,
    /// With the code `pruned`: ledger time before which this node has no data, in ms since the Unix
    /// epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pruned_before: Option<u64>,
}

/// Extension of a response with the code `pruned`.
#[derive(Clone, Copy)]
pub(crate) struct PrunedData;

/// Result of a handler.
pub(crate) type ApiResult<T> = Result<T, Problem>;

impl Problem {
    /// Creates a problem; `detail` contains the cause and the next step.
    pub(crate) fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("/problems/{code}").into(),
            title: code.replace('_', " "),
            status: status.as_u16(),
            detail: detail.into(),
            code,
            reason: None,
            retry_after_ms: None,
            pruned_before: None,
        }
    }

    /// Adds the time until a retry can succeed.
    #[must_use]
    pub(crate) fn retry_after(mut self, pause: Duration) -> Self {
        // At least one millisecond, so that clients do not retry in a busy loop.
        let ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX).max(1);
        self.retry_after_ms = Some(ms);
        self
    }

    /// Adds the time before which data is pruned.
    #[must_use]
    pub(crate) fn pruned_before(self, time_ms: Option<u64>) -> Self {
        Self { pruned_before: time_ms, ..self }
    }

    /// An invalid parameter in the path or query.
    pub(crate) fn parameter(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, codes::PARAMETER, detail)
    }

    /// An invalid address in the path or query.
    pub(crate) fn address(error: AddressError) -> Self {
        let is_other_kind = matches!(error, AddressError::Network { .. });
        let reason = is_other_kind.then_some(ProblemReason::OtherNetworkKind);
        Self { reason, ..Self::parameter(error.to_string()) }
    }

    /// A missing resource.
    pub(crate) fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, codes::NOT_FOUND, detail)
    }

    /// A full queue.
    pub(crate) fn busy(what: &str) -> Self {
        let detail = format!("{what}; try again in a moment");
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "busy", detail)
            .retry_after(Duration::from_millis(500))
    }

    /// A connection beyond the limit of open files. `cause` contains the next step.
    pub(crate) fn no_files(cause: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "busy", cause)
            .retry_after(Duration::from_secs(1))
    }

    /// The node is shutting down.
    pub(crate) fn stopping() -> Self {
        let detail = "this node is stopping or has stopped; see /readyz, or use another node";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", detail)
            .retry_after(Duration::from_secs(5))
    }

    /// A timeout.
    pub(crate) fn timeout(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, "timeout", detail)
    }

    /// Whether the node is overloaded, syncing or stopping.
    pub(crate) fn is_temporary(&self) -> bool {
        self.status == 429 || self.status >= 500
    }

    /// Stable code, for programs.
    pub(crate) const fn code(&self) -> &'static str {
        self.code
    }

    pub(super) fn http_status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl Problem {
    /// The error of a submission.
    pub(crate) fn of_submission(error: SubmitError, id: &TxId) -> Self {
        match error {
            SubmitError::Refused(reason) => reason.into(),
            SubmitError::Busy => Self::busy("submission queue full"),
            SubmitError::Stopping => Self::stopping(),
            SubmitError::Late { .. } => {
                let next = format!("{error}; see GET /v1/transactions/{id}");
                Self::new(StatusCode::GATEWAY_TIMEOUT, "timeout", next)
            }
        }
    }
}

/// Writes the cause and the next step.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::TooLong { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::BAD_REQUEST,
        };
        let next = match refusal {
            Refusal::TooLong { .. } => "split the data into several transactions",
            Refusal::Malformed(_) => "send the canonical bytes and nothing else",
            Refusal::Network { .. } => "use the network of GET /v1/tips",
            Refusal::Scheme { .. } => "use a scheme of GET /v1/tips",
            Refusal::Anchor { .. } => "use the anchor of GET /v1/tips",
            Refusal::Work { .. } => {
                "continue the search, or POST /v1/bodies and let this node do the work"
            }
            Refusal::Key { .. } => "sign with the key that the body names",
            Refusal::Seal(_) => "sign the body again with its own key and scheme",
            Refusal::Proof(_) => "sign with that key, for exactly this issuer and sequence",
        };
        Self::new(status, refusal.code(), format!("{refusal}; {next}"))
    }
}

impl From<SubmitRefusal> for Problem {
    fn from(refusal: SubmitRefusal) -> Self {
        let code = refusal.code();
        let detail = refusal.to_string();
        match refusal {
            SubmitRefusal::Refused(refusal) => refusal.into(),
            SubmitRefusal::UnknownKey { .. } => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, code, detail)
            }
            SubmitRefusal::Behind => Self::new(StatusCode::SERVICE_UNAVAILABLE, code, detail)
                .retry_after(Duration::from_secs(5)),
            SubmitRefusal::Crowded { retry_after } => {
                Self::new(StatusCode::TOO_MANY_REQUESTS, code, detail)
                    .retry_after(Duration::from_millis(retry_after.as_millis()))
            }
            SubmitRefusal::UnknownParent { .. }
            | SubmitRefusal::AnchorOrder
            | SubmitRefusal::QuorumNeeded
            | SubmitRefusal::NotGovernor
            | SubmitRefusal::EnoughAttachments { .. } => {
                Self::new(StatusCode::CONFLICT, code, detail)
            }
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let json = serde_json::to_vec(&self).expect("texts and numbers are JSON");
        let mut response = (self.http_status(), Body::from(json)).into_response();
        if self.code == codes::PRUNED {
            response.extensions_mut().insert(PrunedData);
        }
        let headers = response.headers_mut();
        let problem = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, problem);
        if let Some(ms) = self.retry_after_ms {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(ms.div_ceil(1_000)));
        }
        response
    }
}
