//! Reader tokens in the data directory of a node: one file per token, with its digest.
//!
//! A token is `NAME.SECRET`, and its file is `tokens/NAME.toml`. The node reads the file for each
//! request, so a change needs no restart, and there is no cache that could be outdated.
//!
//! Invariant: no file contains a secret. A file appears with all its content or not at all.
//!
//! The secret is random and cannot be guessed, so a fast hash is sufficient. Invariant: a name is a
//! plain file name on every system.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{fmt, fs};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_api::StreamPattern;
use weft_core::time::Time;
use weft_keys::key_file::{KeyFileError, create_new};

use super::config::Readers;

/// Empty file in the data directory that exists if the last start of the node required tokens.
const MARKER: &str = "tokens.required";

/// Mode of the files. The user of the node can read a file that root has created.
const MODE: u32 = 0o644;

const SECRET_BYTES: usize = 20;
const NAME_BYTES_MAX: usize = 48;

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

/// Name of a token.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenName(String);

/// Error of an invalid token name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a token name has 1 to {NAME_BYTES_MAX} characters of a-z, A-Z, 0-9 and ._-@, and begins with \
     a letter or digit"
)]
pub struct TokenNameError;

impl FromStr for TokenName {
    type Err = TokenNameError;

    fn from_str(text: &str) -> Result<Self, TokenNameError> {
        let is_valid = text.len() <= NAME_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte));
        is_valid.then(|| Self(text.to_owned())).ok_or(TokenNameError)
    }
}

impl fmt::Display for TokenName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// A token with its secret. Debug output shows the name only.
#[derive(Clone)]
pub struct ReaderToken {
    name: TokenName,
    text: String,
}

impl ReaderToken {
    /// Creates a token with a random secret.
    pub fn generate(name: TokenName) -> Result<Self, KeyFileError> {
        let mut secret = [0; SECRET_BYTES];
        getrandom::fill(&mut secret).map_err(|cause| KeyFileError::NoRandomness { cause })?;
        Ok(Self { text: format!("{name}.{}", HEXLOWER.encode(&secret)), name })
    }

    /// The name.
    pub const fn name(&self) -> &TokenName {
        &self.name
    }

    /// The secret text that clients send.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Parses the text of a client, without verifying the secret.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Some(Self { name: text.rsplit_once('.')?.0.parse().ok()?, text: text.to_owned() })
    }

    /// SHA-256 of the text, in hexadecimal.
    pub(crate) fn digest(&self) -> String {
        HEXLOWER.encode(digest(&SHA256, self.text.as_bytes()).as_ref())
    }

    /// Compares the digest in constant time.
    pub(crate) fn has_digest(&self, expected: &str) -> bool {
        verify_slices_are_equal(self.digest().as_bytes(), expected.as_bytes()).is_ok()
    }
}

impl fmt::Debug for ReaderToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReaderToken").field("name", &self.name).finish_non_exhaustive()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_plain_file_names_and_debug_output_has_no_secret() {
        for name in ["", ".", "..", "../a", "a/b", "a\\b", "a b", "-a", "é", &"a".repeat(49)] {
            assert!(ReaderToken::parse(&format!("{name}.00")).is_none(), "{name:?}");
        }
        let token = ReaderToken::generate("ann@example.org".parse().unwrap()).unwrap();
        assert_eq!(ReaderToken::parse(token.as_str()).unwrap().name(), token.name());
        assert!(!format!("{token:?}").contains(token.as_str().rsplit_once('.').unwrap().1));
    }
}
