//! Errors of key back ends, each with its cause and the next step.

use std::{io, path::Path};

use crate::key_file::KeyFileError;

/// Reason why a key cannot be opened or created.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The key file cannot be used.
    #[error(transparent)]
    File(#[from] KeyFileError),
    /// The credential, the agent or the token cannot be used.
    #[error(transparent)]
    Backend(#[from] BackendError),
}

/// Failure of a credential, an agent or a token. Never contains a PIN.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; {next}")]
#[non_exhaustive]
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

impl OpenError {
    /// Converts the error for interfaces that report key files. [`BackendError::within`] is the
    /// inverse.
    pub fn into_file_error(self, uri: &Path) -> KeyFileError {
        match self {
            Self::File(error) => error,
            Self::Backend(error) => {
                // The query of a PKCS #11 URI may contain a PIN.
                let path = uri.to_string_lossy().split('?').next().unwrap_or_default().into();
                KeyFileError::Unreadable { path, cause: io::Error::other(error) }
            }
        }
    }
}

impl BackendError {
    /// The failure of a back end that a node reports as `error`, if there is one.
    pub fn within(error: &KeyFileError) -> Option<&Self> {
        let KeyFileError::Unreadable { cause, .. } = error else { return None };
        cause.get_ref()?.downcast_ref()
    }

    /// An error of a back end outside of this package.
    #[doc(hidden)]
    pub fn new(fault: Fault, cause: &str, next: &str) -> Self {
        Self { fault, cause: cause.to_owned(), next: next.to_owned() }
    }

    pub(super) fn setup(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self { fault: Fault::Setup, cause: cause.into(), next: next.into() }
    }

    pub(super) fn unavailable(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self { fault: Fault::Unavailable, ..Self::setup(cause, next) }
    }
}
