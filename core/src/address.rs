//! Account addresses: the id of an account's first key and its text form.
//!
//! The text form is bech32m (BIP-350) with prefix `weft`, or `tweft` on test networks. It detects
//! mistyped characters and addresses of another kind of network.

mod text;

#[cfg(feature = "alloc")]
use alloc::vec::Vec;

#[cfg(feature = "alloc")]
use crate::codec::Encode;
use crate::{
    codec::{Decode, DecodeError, Reader},
    digest::KeyId,
};

pub use text::AddressError;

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
