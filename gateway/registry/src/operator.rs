//! Operator token: the file `operator.token` beside the registry allows the management of devices.
//!
//! Each user who can change the registry controls its devices already. The gateway reads the file
//! for each request, so a removed file ends the access at once.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    RegistryError, Token, TokenHash,
    owner::{self, Readers},
    registry::lock_in_folder,
};

/// The token file beside a registry.
#[derive(Clone, Debug)]
pub struct OperatorToken {
    registry: PathBuf,
}

impl OperatorToken {
    /// Selects the file beside `registry`.
    pub fn beside(registry: &Path) -> Self {
        Self { registry: registry.into() }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> PathBuf {
        self.registry.with_file_name("operator.token")
    }

    /// Returns the token; `None` if the file is missing or empty.
    pub fn load(&self) -> Result<Option<String>, RegistryError> {
        match weft_durable::read_text(self.path()) {
            Ok(text) => Ok(Some(text.trim().to_owned()).filter(|token| !token.is_empty())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(cause) => Err(RegistryError::Unreadable { path: self.path(), cause }),
        }
    }

    /// Returns the token, and first creates the file with mode 0600 if there is no token.
    pub fn load_or_create(&self) -> Result<String, RegistryError> {
        // A backup can hold the lock for long.
        if let Some(token) = self.load()? {
            return Ok(token);
        }
        let _lock = lock_in_folder(&self.registry)?;
        if let Some(token) = self.load()? {
            return Ok(token);
        }
        let token = Token::generate().ok_or_else(|| RegistryError::Unwritable {
            path: self.path(),
            cause: io::Error::other("no random source"),
        })?;
        let line = format!("{}\n", token.as_str());
        owner::replace(&self.registry, &self.path(), &line, Readers::Owner)?;
        Ok(token.as_str().to_owned())
    }

    /// Whether `token` is the token of the file.
    pub fn matches(&self, token: &[u8]) -> bool {
        let stored = self.load().inspect_err(|error| tracing::warn!(%error, "request refused"));
        stored.ok().flatten().is_some_and(|stored| TokenHash::of(stored.as_bytes()).matches(token))
    }
}
