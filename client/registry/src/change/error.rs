//! Errors of changes, with the codes that the management routes send.

use std::path::{Path, PathBuf};

use crate::{DeviceName, RegistryError};

/// Error of a change of a device.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// The name has an entry with another token.
    #[error("device {0} already exists")]
    Exists(DeviceName),
    /// The name has no entry.
    #[error("{registry} does not contain device {name}")]
    Unknown {
        /// Path of the registry.
        registry: PathBuf,
        /// The name.
        name: DeviceName,
    },
    /// The name stands for another Device on the ledger.
    #[error("{name} is the name of device {address} in claimed.toml")]
    NameTaken {
        /// The name.
        name: DeviceName,
        /// Address of the other Device.
        address: String,
    },
    /// The change would publish readings of a private device.
    #[error("device {0} is private, and a report would publish its readings")]
    Private(DeviceName),
    /// A value is invalid.
    #[error("{0}")]
    Invalid(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Files(#[from] RegistryError),
}

impl ChangeError {
    /// Code of [`Self::Exists`].
    pub const EXISTS: &str = "device_exists";
    /// Code of [`Self::Unknown`].
    pub const UNKNOWN: &str = "unknown_device";
    /// Code of [`Self::NameTaken`].
    pub const NAME_TAKEN: &str = "name_taken";
    /// Code of [`Self::Private`].
    pub const PRIVATE: &str = "private_device";
    /// Code of [`Self::Invalid`].
    pub const INVALID: &str = "invalid_change";
    /// Code of a file that is missing, unreadable or invalid.
    pub const UNREADABLE: &str = "unreadable_file";
    /// Code of a file that cannot be written.
    pub const UNWRITABLE: &str = "unwritable_file";

    /// Creates the error of a name that `registry` lacks.
    pub fn unknown(registry: &Path, name: &DeviceName) -> Self {
        Self::Unknown { registry: registry.into(), name: name.clone() }
    }

    /// Returns the code for programs.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Exists(_) => Self::EXISTS,
            Self::Unknown { .. } => Self::UNKNOWN,
            Self::NameTaken { .. } => Self::NAME_TAKEN,
            Self::Private(_) => Self::PRIVATE,
            Self::Invalid(_) | Self::Files(RegistryError::TooMany { .. }) => Self::INVALID,
            Self::Files(RegistryError::Unwritable { .. }) => Self::UNWRITABLE,
            Self::Files(_) => Self::UNREADABLE,
        }
    }
}
