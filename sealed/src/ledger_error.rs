//! Ledger errors: whether a failed request to the ledger is worth a retry.

use std::{pin::Pin, time::Duration};

use weft_core::outcome::Outcome;

/// Codes by which a node declines a request. They are no outcomes of the ledger.
const NOT_FOUND: &str = "not_found";
const PRUNED: &str = "pruned";
const UNKNOWN_KEY: &str = "unknown_key";

/// Future of a ledger request.
pub type LedgerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, LedgerError>> + Send + 'a>>;

/// Failure of a ledger request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LedgerError {
    /// Transient failure: the same request may succeed later.
    #[error("{cause}")]
    Passing {
        /// Cause of the failure.
        cause: String,
        /// Delay before the next attempt, if the node named one.
        retry_after: Option<Duration>,
    },
    /// Permanent refusal: the same request would be refused again.
    #[error("{cause}")]
    Refused {
        /// Machine-readable code of the node or of the outcome.
        code: String,
        /// Cause of the refusal, and the next step.
        cause: String,
    },
}

impl LedgerError {
    /// Whether the same request may succeed later.
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Passing { .. })
    }

    /// Whether this refusal leaves the result of the body to `Ledger::resume`.
    #[doc(hidden)]
    pub fn is_resumable(&self) -> bool {
        self.is_obstructed() || self.has_outcome(&[Outcome::SeqUsed])
    }

    /// Whether the ledger has refused a body with one of `outcomes`.
    #[doc(hidden)]
    pub fn has_outcome(&self, outcomes: &[Outcome]) -> bool {
        self.outcome().is_some_and(|outcome| outcomes.contains(&outcome))
    }

    /// Whether the node has deleted the history that the request needs.
    #[doc(hidden)]
    pub fn is_pruned(&self) -> bool {
        self.has_code_in(&[PRUNED])
    }

    /// Whether this is a refusal with one of `codes`.
    pub fn has_code_in(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Refused { code, .. } if codes.contains(&code.as_str()))
    }

    /// Whether the refusal lasts while the key or the membership does not count. The body then
    /// stays stored.
    #[doc(hidden)]
    pub fn is_obstructed(&self) -> bool {
        self.outcome().is_some_and(Outcome::is_revocable) || self.has_code_in(&[UNKNOWN_KEY])
    }

    /// Whether the node does not have the body.
    #[doc(hidden)]
    pub fn is_missing(&self) -> bool {
        self.has_code_in(&[NOT_FOUND])
    }

    fn outcome(&self) -> Option<Outcome> {
        match self {
            Self::Refused { code, .. } => Outcome::from_code(code),
            Self::Passing { .. } => None,
        }
    }
}
