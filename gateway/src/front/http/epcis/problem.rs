//! Problem documents (RFC 9457) with the exception types of EPCIS.

use std::{fmt::Display, time::Duration};

use axum::{
    body::to_bytes,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};
use weft_trace::{Invalid, QueryError, TraceError};

use crate::{
    epcis::EpcisError,
    front::http::{HEAD_BYTES, problem_response},
    upload::Refusal,
};

/// Refusal of a request.
#[derive(Debug)]
pub(super) struct Problem {
    kind: ProblemKind,
    /// `detail`, and members for programs.
    members: Map<String, Value>,
    retry_after: Option<Duration>,
}

/// Kind of a refusal, which decides status, code and exception.
#[derive(Clone, Copy, Debug)]
pub(super) enum ProblemKind {
    Invalid,
    Query,
    Ambiguous,
    Login,
    NotPrivate,
    NotFound,
    UnknownPartner,
    Method,
    Timeout,
    CaptureTooLarge,
    TraceTooLarge,
    MediaType,
    Quota,
    Storage,
    Full,
}

impl ProblemKind {
    const fn describe(self) -> (u16, &'static str, &'static str) {
        match self {
            Self::Invalid => (400, "invalid", "Validation"),
            Self::Query => (400, "query", "QueryParameter"),
            Self::Ambiguous => (400, "ambiguous", "QueryParameter"),
            Self::Login => (401, "login", "Security"),
            Self::NotPrivate => (403, "not_private", "Security"),
            Self::NotFound => (404, "not_found", "NoSuchResource"),
            Self::UnknownPartner => (404, "unknown_partner", "NoSuchResource"),
            Self::Method => (405, "method", "Implementation"),
            Self::Timeout => (408, "timeout", "Implementation"),
            Self::CaptureTooLarge => (413, "too_large", "CaptureLimitExceeded"),
            Self::TraceTooLarge => (413, "too_large", "QueryTooLarge"),
            Self::MediaType => (415, "media_type", "UnsupportedMediaType"),
            Self::Quota => (429, "quota", "CaptureLimitExceeded"),
            Self::Storage => (500, "storage", "Implementation"),
            Self::Full => (503, "full", "Implementation"),
        }
    }
}

impl Problem {
    pub(super) fn new(kind: ProblemKind, detail: impl Display) -> Self {
        Self { kind, members: Map::new(), retry_after: None }.with("detail", detail.to_string())
    }

    /// Converts a refusal of the body reader that all routes share.
    pub(super) async fn of_body(refusal: Response) -> Self {
        let kind = match refusal.status() {
            StatusCode::REQUEST_TIMEOUT => ProblemKind::Timeout,
            StatusCode::PAYLOAD_TOO_LARGE => ProblemKind::CaptureTooLarge,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => ProblemKind::MediaType,
            _ => ProblemKind::Invalid,
        };
        let body = to_bytes(refusal.into_body(), HEAD_BYTES).await.unwrap_or_default();
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        Self::new(kind, body.get("detail").and_then(Value::as_str).unwrap_or("invalid body"))
    }

    fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.members.insert(name.to_owned(), value.into());
        self
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let (status, code, exception) = self.kind.describe();
        let Self { members, retry_after, .. } = self
            .with("type", format!("epcisException:{exception}Exception"))
            .with("title", code.replace('_', " "))
            .with("status", status)
            .with("code", code);
        let status = StatusCode::from_u16(status).expect("the table has valid statuses");
        problem_response(status, &members.into(), retry_after)
    }
}

impl From<EpcisError> for Problem {
    fn from(error: EpcisError) -> Self {
        let refused = |kind, refusal: &Refusal| Self {
            retry_after: refusal.retry_after(),
            ..Self::new(kind, refusal)
        };
        match &error {
            EpcisError::Refused(it @ (Refusal::Login | Refusal::Insecure)) => {
                refused(ProblemKind::Login, it)
            }
            EpcisError::Refused(it @ Refusal::Quota { .. }) => refused(ProblemKind::Quota, it),
            EpcisError::Refused(it @ Refusal::Full { .. }) => refused(ProblemKind::Full, it),
            EpcisError::FormerToken(_) => Self::new(ProblemKind::Login, error),
            EpcisError::NotPrivate(_) | EpcisError::NotClaimed(_) => {
                Self::new(ProblemKind::NotPrivate, error)
            }
            EpcisError::Conflict(id) => {
                Self::new(ProblemKind::Invalid, &error).with("eventID", id.as_str())
            }
            EpcisError::Refused(_) | EpcisError::Storage(_) => {
                tracing::error!(%error, "cannot answer an EPCIS request");
                let detail = "storage error: the gateway cannot use its store; check its log";
                Self::new(ProblemKind::Storage, detail)
            }
        }
    }
}

impl From<Invalid> for Problem {
    fn from(error: Invalid) -> Self {
        let kind =
            if error.is_too_large { ProblemKind::CaptureTooLarge } else { ProblemKind::Invalid };
        let pointer = error.faults.first().map(|fault| fault.pointer.clone());
        Self::new(kind, error).with("pointer", pointer)
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Self {
        Self::new(ProblemKind::Query, error)
    }
}

impl From<TraceError<EpcisError>> for Problem {
    fn from(error: TraceError<EpcisError>) -> Self {
        match error {
            TraceError::Store(error) => error.into(),
            TraceError::Unknown(_) => Self::new(ProblemKind::NotFound, error),
            TraceError::Ambiguous { ref candidates, .. } => {
                Self::new(ProblemKind::Ambiguous, &error).with("candidates", json!(candidates))
            }
            TraceError::TooLarge | TraceError::TooDeep => {
                Self::new(ProblemKind::TraceTooLarge, error)
            }
            _ => Self::new(ProblemKind::Query, error),
        }
    }
}
