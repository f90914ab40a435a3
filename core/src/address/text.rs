//! Text form of addresses: encoding and parsing.

#[cfg(feature = "alloc")]
use alloc::string::String;

use bech32::{Bech32m, Hrp, primitives::decode::CheckedHrpstring};

use super::{Address, NetworkKind};
use crate::digest::{DIGEST_BYTES, KeyId};

impl Address {
    /// The text form.
    #[cfg(feature = "alloc")]
    pub fn text(&self, kind: NetworkKind) -> String {
        bech32::encode::<Bech32m>(kind.hrp(), self.0.as_bytes())
            .expect("a prefix of five letters and 32 bytes stay below the 90 of BIP-350")
    }

    /// Parses an address of a network of `kind`.
    pub fn parse(text: &str, kind: NetworkKind) -> Result<Self, AddressError> {
        let checked = CheckedHrpstring::new::<Bech32m>(text).or(Err(AddressError::Text))?;
        if checked.hrp() != kind.hrp() {
            return Err(AddressError::Network { expected: kind.prefix() });
        }
        let mut bytes = [0; DIGEST_BYTES];
        let actual = checked.byte_iter().count();
        if actual != DIGEST_BYTES {
            return Err(AddressError::Length { actual });
        }
        bytes.iter_mut().zip(checked.byte_iter()).for_each(|(to, byte)| *to = byte);
        Ok(Self(KeyId(bytes)))
    }
}

impl NetworkKind {
    fn hrp(self) -> Hrp {
        Hrp::parse_unchecked(self.prefix())
    }
}

/// Error while parsing an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// Not bech32m: mistyped or truncated.
    #[error("invalid address: the checksum does not match; copy the whole address again")]
    Text,
    /// An address of another kind of network.
    #[error("address of another kind of network: expected an address that starts with {expected}1")]
    Network {
        /// The prefix of this network.
        expected: &'static str,
    },
    /// Valid bech32m with the wrong number of bytes.
    #[error("invalid address: expected 32 bytes, actual {actual}")]
    Length {
        /// Bytes found.
        actual: usize,
    },
}
