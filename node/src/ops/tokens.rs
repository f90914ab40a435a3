//! Reader tokens in the data directory of a node: one file per token, with its digest.
//!
//! A token is `NAME.SECRET`, and its file is `tokens/NAME.toml`. The node reads the file for each
//! request, so a change needs no restart, and there is no cache that could be outdated.
//!
//! Invariant: no file contains a secret. A file appears with all its content or not at all.

mod secret;

use std::{
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_client::host::StreamPattern;
use weft_core::time::Time;
use weft_keys::key_file::create_new;

use super::config::Readers;

pub use secret::{ReaderToken, TokenName, TokenNameError};

/// Empty file in the data directory that exists if the last start of the node required tokens.
const MARKER: &str = "tokens.required";

/// Mode of the files. The user of the node can read a file that root has created.
const MODE: u32 = 0o644;

/// Permissions of a token. The default opens nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scope {
    /// Streams whose readings and events the token opens.
    pub read: Vec<StreamPattern>,
    /// Whether the token opens all streams and all other content.
    pub all: bool,
    /// Expiry in ms since the Unix epoch; `None` for a token that is valid until its removal.
    pub until: Option<u64>,
}

impl Scope {
    /// Whether the token has expired at `now`.
    pub fn is_expired(&self, now: Time) -> bool {
        self.until.is_some_and(|until| until <= now.as_millis())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenFile {
    sha256: String,
    scope: Scope,
}

/// Error of a token file. The operator can fix it.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {path}: {cause}")]
pub struct TokenFileError {
    /// The file or its folder.
    pub path: PathBuf,
    /// The error of the operating system, or invalid content.
    pub cause: io::Error,
}

/// The tokens of one node.
#[derive(Clone, Debug)]
pub struct TokenStore {
    dir: PathBuf,
}

impl TokenStore {
    /// Selects the tokens in the data directory of a node.
    pub fn new(data_dir: &Path) -> Self {
        Self { dir: data_dir.join("tokens") }
    }

    /// The file of a token.
    pub fn file(&self, name: &TokenName) -> PathBuf {
        self.dir.join(format!("{name}.toml"))
    }

    /// Stores the digest of a token durably. Fails if the name is in use.
    pub fn add(&self, token: &ReaderToken, scope: &Scope) -> Result<(), TokenFileError> {
        let path = self.file(token.name());
        let file = TokenFile { sha256: token.digest(), scope: scope.clone() };
        let text = toml::to_string(&file).map_err(io::Error::other);
        text.and_then(|text| create_new(&path, text.as_bytes(), MODE)).map_err(at(&path))
    }

    /// Removes a token durably. Returns whether the token existed.
    pub fn remove(&self, name: &TokenName) -> Result<bool, TokenFileError> {
        let path = self.file(name);
        let removed = fs::remove_file(&path).and_then(|()| weft_durable::sync_parent(&path));
        Ok(found(removed).map_err(at(&path))?.is_some())
    }

    /// Returns the names of all tokens, in no particular order.
    pub fn names(&self) -> Result<Vec<TokenName>, TokenFileError> {
        let entries = fs::read_dir(&self.dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = found(entries).map_err(at(&self.dir))?.unwrap_or_default();
        let name =
            |entry: &fs::DirEntry| entry.file_name().to_str()?.strip_suffix(".toml")?.parse().ok();
        Ok(entries.iter().filter_map(name).collect())
    }

    /// Returns the scope of the token with this name.
    pub fn scope(&self, name: &TokenName) -> Result<Option<Scope>, TokenFileError> {
        Ok(self.read(name)?.map(|file| file.scope))
    }

    /// Whether the node required tokens at its last start. Flags and environment variables can
    /// change the setting, so the configuration file does not tell.
    pub fn is_required(&self) -> bool {
        self.dir.with_file_name(MARKER).exists()
    }

    /// Records the setting of a starting node for [`Self::is_required`].
    pub(crate) fn record_setting(&self, readers: Readers) -> Result<(), TokenFileError> {
        let path = self.dir.with_file_name(MARKER);
        let recorded = match readers {
            Readers::Tokens => fs::write(&path, ""),
            Readers::Open => found(fs::remove_file(&path)).map(drop),
        };
        recorded.map_err(at(&path))
    }

    /// Returns the scope of a token with the right secret, expired or not.
    pub(crate) fn verify(&self, token: &ReaderToken) -> Result<Option<Scope>, TokenFileError> {
        let file = self.read(token.name())?;
        Ok(file.filter(|file| token.has_digest(&file.sha256)).map(|file| file.scope))
    }

    fn read(&self, name: &TokenName) -> Result<Option<TokenFile>, TokenFileError> {
        let path = self.file(name);
        let invalid =
            |error: toml::de::Error| io::Error::new(ErrorKind::InvalidData, error.message());
        let file =
            weft_durable::read_text(&path).and_then(|text| toml::from_str(&text).map_err(invalid));
        found(file).map_err(at(&path))
    }
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> TokenFileError {
    move |cause| TokenFileError { path: path.to_owned(), cause }
}
