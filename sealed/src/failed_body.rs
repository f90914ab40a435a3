//! Failed bodies: the typed result of the body that a [`LedgerError`] is about.
//!
//! [`LedgerError`] and the errors that wrap it are released and exhaustive, so they have no room
//! for a result. The result therefore stays here while the error passes the drivers, which can move
//! it to another task. The whole cause is only the key of the lookup: no code reads its words.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use weft_core::digest::BodyId;

use crate::ledger_error::LedgerError;

/// Number of bodies whose last failure is kept. Beyond, the oldest failure loses its result.
const BODIES_MAX: usize = 4_096;

/// The last failure of each body, the newest first.
static FAILURES: Mutex<VecDeque<(String, FailedBody)>> = Mutex::new(VecDeque::new());

/// A signed body that has not taken effect as far as its sender knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedBody {
    /// The body may have taken effect, or still can.
    Open(BodyId),
    /// The body can never take effect.
    Refused(BodyId),
}

impl FailedBody {
    const fn id(self) -> BodyId {
        match self {
            Self::Open(id) | Self::Refused(id) => id,
        }
    }
}

impl LedgerError {
    /// Marks this error and its clones as a failure of `body`.
    #[doc(hidden)]
    #[must_use]
    pub fn about(self, body: FailedBody) -> Self {
        let mut failures = failures();
        failures.retain(|(_, known)| known.id() != body.id());
        failures.truncate(BODIES_MAX - 1);
        failures.push_front((self.to_string(), body));
        self
    }

    /// The body of [`Self::about`].
    #[doc(hidden)]
    pub fn failed_body(&self) -> Option<FailedBody> {
        let cause = self.to_string();
        failures().iter().find(|(known, _)| *known == cause).map(|(_, body)| *body)
    }
}

fn failures() -> MutexGuard<'static, VecDeque<(String, FailedBody)>> {
    FAILURES.lock().unwrap_or_else(PoisonError::into_inner)
}
