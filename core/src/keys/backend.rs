//! Failures of key back ends: credentials, agents, tokens and sites, which keep a secret elsewhere.

use alloc::string::String;

/// Failure of a key back end. Never contains a PIN.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; {next}")]
pub struct BackendError {
    /// The class of the failure.
    pub fault: Fault,
    /// The cause.
    pub cause: String,
    /// The next step for the operator.
    pub next: String,
}

/// The class of a [`BackendError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The URI, the PIN or the module is wrong. A restart does not help.
    Setup,
    /// The back end is down or faulty. A later attempt may succeed.
    Unavailable,
    /// The limits of the agent exclude the request.
    Refused,
}

impl BackendError {
    /// Creates an error of the class `fault`.
    pub fn new(fault: Fault, cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self { fault, cause: cause.into(), next: next.into() }
    }

    /// Creates an error of the class [`Fault::Setup`].
    pub fn setup(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Fault::Setup, cause, next)
    }

    /// Creates an error of the class [`Fault::Unavailable`].
    pub fn unavailable(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Fault::Unavailable, cause, next)
    }
}
