//! Bearer token for streams that the node buys.
//!
//! The file `market.token` in the data directory is readable by the user of the node only; a client
//! with the token acts for the operator. A connection from loopback is no proof, since web pages
//! and proxies open such connections too.

use std::{io, path::Path};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::http::HeaderMap;
use data_encoding::HEXLOWER;
use weft_keys::key_file::{KeyFileError, create_new};

use crate::api::http::bearer_token;

/// Size of a new token, in bytes.
const TOKEN_BYTES: usize = 32;

/// Name of the file in the data directory.
const FILE: &str = "market.token";

/// The token, compared in constant time.
pub(crate) struct MarketToken(String);

impl MarketToken {
    /// Reads the token in `data_dir`, or creates one.
    pub(crate) fn open(data_dir: &Path) -> Result<Self, KeyFileError> {
        let path = data_dir.join(FILE);
        let text = match weft_durable::read_text(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Self::make(&path),
            read => read.map_err(|cause| KeyFileError::Unreadable { path: path.clone(), cause })?,
        };
        match text.trim() {
            "" => {
                let cause =
                    "the file is empty; remove it, and the next start creates a new one".to_owned();
                Err(KeyFileError::Malformed { path, cause })
            }
            token => Ok(Self(token.to_owned())),
        }
    }

    fn make(path: &Path) -> Result<Self, KeyFileError> {
        let mut bytes = [0; TOKEN_BYTES];
        getrandom::fill(&mut bytes).map_err(|cause| KeyFileError::NoRandomness { cause })?;
        let token = HEXLOWER.encode(&bytes);
        create_new(path, format!("{token}\n").as_bytes(), 0o600)
            .map_err(|cause| KeyFileError::Unwritable { path: path.into(), cause })?;
        Ok(Self(token))
    }

    /// Whether a request contains the token (RFC 6750 section 2.1).
    pub(crate) fn is_in(&self, headers: &HeaderMap) -> bool {
        bearer_token(headers).is_some_and(|token| {
            verify_slices_are_equal(token.as_bytes(), self.0.as_bytes()).is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use axum::http::header::AUTHORIZATION;

    use super::*;

    fn headers(value: &str) -> HeaderMap {
        HeaderMap::from_iter([(AUTHORIZATION, value.parse().unwrap())])
    }

    #[test]
    fn a_token_outlives_restarts_and_nothing_else_passes() {
        let dir = tempfile::tempdir().unwrap();
        let token = MarketToken::open(dir.path()).unwrap();
        let text = fs::read_to_string(dir.path().join(FILE)).unwrap();
        let text = text.trim();
        assert_eq!(text.len(), 2 * TOKEN_BYTES);
        let again = MarketToken::open(dir.path()).unwrap();
        for good in [format!("Bearer {text}"), format!("bearer  {text}")] {
            assert!(token.is_in(&headers(&good)) && again.is_in(&headers(&good)), "{good}");
        }
        let cut = text.get(1..).unwrap();
        for bad in [text, "Bearer", "Bearer ", &format!("Basic {text}"), &format!("Bearer {cut}")] {
            assert!(!token.is_in(&headers(bad)), "{bad}");
        }
        assert!(!token.is_in(&HeaderMap::new()));
        fs::write(dir.path().join(FILE), "\n").unwrap();
        assert!(MarketToken::open(dir.path()).is_err(), "an empty token would accept every client");
    }

    #[cfg(unix)]
    #[test]
    fn only_the_user_of_the_node_can_read_it() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        MarketToken::open(dir.path()).unwrap();
        let mode = fs::metadata(dir.path().join(FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
