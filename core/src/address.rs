//! Account addresses: the id of an account's first key and its text form.
//!
//! The text form is bech32m (BIP-350) with prefix `weft`, or `tweft` on test networks. It detects
//! mistyped characters and addresses of another kind of network.

#[cfg(feature = "alloc")]
use alloc::string::String;
#[cfg(feature = "alloc")]
use alloc::vec::Vec;

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Hrp};

#[cfg(feature = "alloc")]
use crate::codec::Encode;
use crate::codec::{Decode, DecodeError, Reader};
use crate::digest::{DIGEST_BYTES, KeyId};

/// The address of an account: the [`KeyId`] of its first key. A key rotation does not change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address(KeyId);

impl Address {
    /// The account whose first key is `key`.
    pub const fn of(key: KeyId) -> Self {
        Self(key)
    }

    /// The id of the account's first key.
    pub const fn first_key(&self) -> KeyId {
        self.0
    }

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

#[cfg(feature = "alloc")]
impl Encode for Address {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }
}

impl Decode for Address {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        KeyId::decode(reader).map(Self)
    }
}

/// The kind of a network: production or test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "alloc", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "alloc", serde(rename_all = "lowercase"))]
pub enum NetworkKind {
    /// Real data and real value.
    Public,
    /// Development and tests; addresses start with `tweft`.
    Test,
}

impl NetworkKind {
    /// The prefix of addresses.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Public => "weft",
            Self::Test => "tweft",
        }
    }

    fn hrp(self) -> Hrp {
        Hrp::parse_unchecked(self.prefix())
    }
}

#[cfg(feature = "alloc")]
impl Encode for NetworkKind {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Self::Public => 1,
            Self::Test => 2,
        });
    }
}

impl Decode for NetworkKind {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            1 => Ok(Self::Public),
            2 => Ok(Self::Test),
            tag => Err(DecodeError::UnknownTag { field: "network kind", actual: tag.into() }),
        }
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
