//! Errors of key back ends, each with its cause and the next step.

use std::{io, path::Path};

use weft_core::keys::BackendError;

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

impl OpenError {
    /// Converts the error for interfaces that report key files. [`KeyFileError::backend`] is the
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

impl KeyFileError {
    /// The failure of a back end that a node reports as this error, if there is one.
    pub fn backend(&self) -> Option<&BackendError> {
        let Self::Unreadable { cause, .. } = self else { return None };
        cause.get_ref()?.downcast_ref()
    }
}
