//! Text of a reader token: a name and a random secret.
//!
//! The secret cannot be guessed, so a fast hash is sufficient. Invariant: a name is a plain file
//! name on every system.

use std::{fmt, str::FromStr};

use aws_lc_rs::{
    constant_time::verify_slices_are_equal,
    digest::{SHA256, digest},
};
use data_encoding::HEXLOWER;
use weft_keys::key_file::KeyFileError;

const SECRET_BYTES: usize = 20;
const NAME_BYTES_MAX: usize = 48;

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
