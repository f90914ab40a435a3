//! Device tokens, and the hashes by which the gateway verifies them.
//!
//! A token consists of 20 random bytes and cannot be guessed, so a fast hash is sufficient. A slow
//! hash would allow strangers to overload the gateway.
//!
//! Invariant: tokens are compared in constant time.

use std::{fmt, str::FromStr};

use aws_lc_rs::{
    constant_time::verify_slices_are_equal,
    digest::{SHA256, digest},
    rand,
};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};

const TOKEN_BYTES: usize = 20;

/// Maximum length of a submitted token, in bytes.
const TOKEN_TEXT_MAX: usize = 256;

/// Secret token of a device: 40 hexadecimal digits. Shown once and never stored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(try_from = "String")]
pub struct Token(String);

impl Token {
    /// Creates a random token; `None` if the system has no random source.
    pub fn generate() -> Option<Self> {
        let mut bytes = [0; TOKEN_BYTES];
        rand::fill(&mut bytes).ok()?;
        Some(Self(HEXLOWER.encode(&bytes)))
    }

    /// Returns the secret text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the hash for the registry.
    pub fn hash(&self) -> TokenHash {
        TokenHash::of(self.0.as_bytes())
    }
}

impl TryFrom<String> for Token {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if HEXLOWER.decode(text.as_bytes()).is_ok_and(|bytes| bytes.len() == TOKEN_BYTES) {
            return Ok(Self(text));
        }
        Err("invalid device token: expected 20 random bytes, as `openssl rand -hex 20` prints them")
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// SHA-256 of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TokenHash(pub [u8; 32]);

impl TokenHash {
    /// Placeholder hash of unknown devices and of ended tokens. No known token has this hash.
    pub const UNKNOWN: Self = Self([0; 32]);

    /// Computes the hash of a submitted token.
    pub fn of(token: &[u8]) -> Self {
        let mut hash = [0; 32];
        let token = token.get(..TOKEN_TEXT_MAX).unwrap_or(token);
        hash.copy_from_slice(digest(&SHA256, token).as_ref());
        Self(hash)
    }

    /// Whether `token` has this hash.
    pub fn matches(&self, token: &[u8]) -> bool {
        self.equals(&Self::of(token))
    }

    /// Compares in constant time.
    pub fn equals(&self, other: &Self) -> bool {
        verify_slices_are_equal(&self.0, &other.0).is_ok()
    }
}

impl FromStr for TokenHash {
    type Err = TokenHashError;

    fn from_str(text: &str) -> Result<Self, TokenHashError> {
        let hash = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
        let hash = hash.and_then(|hash| hash.try_into().ok());
        hash.map(Self).ok_or(TokenHashError)
    }
}

impl TryFrom<String> for TokenHash {
    type Error = TokenHashError;

    fn try_from(text: String) -> Result<Self, TokenHashError> {
        text.parse()
    }
}

impl From<TokenHash> for String {
    fn from(hash: TokenHash) -> Self {
        HEXLOWER.encode(&hash.0)
    }
}

/// Error of an invalid token hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid token hash: expected 64 hexadecimal digits; `weft device token NAME` creates a new one"
)]
pub struct TokenHashError;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_matches_only_its_token() {
        let (token, other) = (Token::generate().unwrap(), Token::generate().unwrap());
        assert_eq!(token.as_str().len(), 2 * TOKEN_BYTES);
        assert!(token.hash().matches(token.as_str().as_bytes()));
        assert!(!token.hash().matches(other.as_str().as_bytes()));
        assert!(!token.hash().matches(b"") && !TokenHash::UNKNOWN.matches(b""));
        assert!(!token.hash().matches(&[b'x'; 10_000]));
    }

    #[test]
    fn hashes_are_parsed_as_displayed_and_debug_output_hides_tokens() {
        let token = Token::generate().unwrap();
        let text = String::from(token.hash());
        assert_eq!(text.parse(), Ok(token.hash()));
        assert!(!format!("{token:?}").contains(token.as_str()));
        for wrong in ["", "00", &"g".repeat(64), &"é".repeat(32), &format!("{text}0")] {
            assert_eq!(wrong.parse::<TokenHash>(), Err(TokenHashError), "{wrong:?}");
        }
    }
}
