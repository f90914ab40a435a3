//! Ledger errors: whether a failed request is worth a retry, and what has become of its body.

use std::{pin::Pin, time::Duration};

use weft_core::{digest::BodyId, keys::KeyError, outcome::Outcome};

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
        /// The signed body that the failure is about.
        body: Option<FailedBody>,
    },
    /// Permanent refusal: the same request would be refused again.
    #[error("{cause}")]
    Refused {
        /// Machine-readable code of the node or of the outcome.
        code: String,
        /// Cause of the refusal, and the next step.
        cause: String,
        /// The signed body that the failure is about.
        body: Option<FailedBody>,
    },
    /// The account's key gave no signature.
    #[error(transparent)]
    Key(KeyError),
}

/// A signed body that has not taken effect as far as its sender knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedBody {
    /// The body may have taken effect, or still can.
    Open(BodyId),
    /// The body can never take effect.
    Refused(BodyId),
}

impl LedgerError {
    /// Creates a transient failure that is about no signed body.
    pub fn passing(cause: impl Into<String>) -> Self {
        Self::Passing { cause: cause.into(), retry_after: None, body: None }
    }

    /// Creates a refusal that is about no signed body.
    pub fn refused(code: &str, cause: impl Into<String>) -> Self {
        Self::Refused { code: code.to_owned(), cause: cause.into(), body: None }
    }

    /// Whether the same request may succeed later.
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Passing { .. })
    }

    /// Whether this refusal leaves the result of the body to `Ledger::resume`.
    pub fn is_resumable(&self) -> bool {
        self.is_obstructed() || self.has_outcome(&[Outcome::SeqUsed])
    }

    /// Whether the ledger has refused a body with one of `outcomes`.
    pub fn has_outcome(&self, outcomes: &[Outcome]) -> bool {
        self.outcome().is_some_and(|outcome| outcomes.contains(&outcome))
    }

    /// Whether the node has deleted the history that the request needs.
    pub fn is_pruned(&self) -> bool {
        self.has_code_in(&[PRUNED])
    }

    /// Whether this is a refusal with one of `codes`.
    pub fn has_code_in(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Refused { code, .. } if codes.contains(&code.as_str()))
    }

    /// Whether the refusal lasts while the key or the membership does not count. The body then
    /// stays stored.
    pub fn is_obstructed(&self) -> bool {
        self.outcome().is_some_and(Outcome::is_revocable) || self.has_code_in(&[UNKNOWN_KEY])
    }

    /// Whether the node does not have the body.
    pub fn is_missing(&self) -> bool {
        self.has_code_in(&[NOT_FOUND])
    }

    fn outcome(&self) -> Option<Outcome> {
        match self {
            Self::Refused { code, .. } => Outcome::from_code(code),
            Self::Passing { .. } | Self::Key(_) => None,
        }
    }
}
