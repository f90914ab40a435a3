//! Result of a check, as JSON: `{"proven": …}`, or `{"refused": REASON, "code": CODE}`.
//!
//! The code is `argument`, `history` for the steps of an agreement, `range` for a range proof, or
//! that of [`OfflineError`].

use serde::Serialize;
use weft_core::agreement::ReplayError;
use weft_device::offline::OfflineError;
#[cfg(feature = "report")]
use weft_report::ReportError;

#[derive(Serialize)]
#[serde(untagged)]
enum Verdict<T> {
    Proven { proven: T },
    Refused(Refusal),
}

/// The reason why a check failed.
#[derive(Serialize)]
pub(crate) struct Refusal {
    refused: String,
    code: &'static str,
}

pub(crate) fn to_json(result: Result<impl Serialize, Refusal>) -> String {
    let verdict = result.map_or_else(Verdict::Refused, |proven| Verdict::Proven { proven });
    serde_json::to_string(&verdict).expect("texts, numbers and flags are JSON")
}

impl Refusal {
    pub(crate) fn argument(cause: impl ToString) -> Self {
        Self { refused: cause.to_string(), code: "argument" }
    }

    pub(crate) fn history(cause: impl ToString) -> Self {
        Self { refused: cause.to_string(), code: "history" }
    }
}

impl From<OfflineError> for Refusal {
    fn from(error: OfflineError) -> Self {
        Self { refused: error.to_string(), code: error.code() }
    }
}

#[cfg(feature = "report")]
impl From<ReportError> for Refusal {
    fn from(error: ReportError) -> Self {
        match error {
            ReportError::Encoding(_) => Self::argument(error),
            _ => Self { refused: error.to_string(), code: "range" },
        }
    }
}

impl From<ReplayError> for Refusal {
    fn from(error: ReplayError) -> Self {
        Self::history(error)
    }
}
