//! Digests and identifiers.
//!
//! One hash function for all purposes: BLAKE2s-256 (RFC 7693) with the 8-byte `personal` parameter
//! as domain separator, so a digest of one purpose never equals a digest of another.
//!
//! Invariant: identifiers of different kinds are different types and cannot be confused.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
use core::{cmp::Ordering, fmt};

use blake2::{
    Blake2s256,
    digest::{CustomizedInit as _, FixedOutput as _, Update as _},
};

#[cfg(feature = "alloc")]
use crate::codec::Encode;
use crate::codec::{Decode, DecodeError, Reader};

/// Length of every digest and identifier, in bytes.
pub const DIGEST_BYTES: usize = 32;

/// Length of the salt of a pay chain, in bytes. With an index of 4 bytes and an element of 32 it
/// fills one block of BLAKE2s, so a step is one compression.
pub const SALT_BYTES: usize = 28;

/// Block size of BLAKE2s (RFC 7693 section 2.1), in bytes.
const BLOCK_BYTES: usize = 64;

const _: () = assert!(SALT_BYTES + size_of::<u32>() + DIGEST_BYTES == BLOCK_BYTES);

/// Domain separator: the purpose of a digest and its `personal` parameter of BLAKE2s (RFC 7693
/// section 2.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Domain {
    /// The identifier of a transaction.
    Transaction,
    /// The identifier of a body, which is the message that a device signs.
    Body,
    /// The identifier of a public key, an account or a node.
    Key,
    /// The message that a new key signs in a rotation.
    Rotation,
    /// The identifier of a genesis.
    Genesis,
    /// The identifier of a checkpoint, and of the lists its core names.
    Checkpoint,
    /// The identifier of a commit record.
    Commit,
    /// Leaves and nodes of the Merkle trees in a commit record.
    Tree,
    /// The key of a ledger object in the state trie, and the trie's nodes.
    State,
    /// The leader schedule.
    Leader,
    /// The consensus state at a snapshot, as a commit record contains it.
    Window,
    /// The identifier of a stream name in indexes.
    Stream,
    /// The checksum of a record that the store keeps outside the database.
    Content,
    /// One step down a pay chain (docs/spec/market.md, "The pay chain").
    Pay,
    /// A leaf of the tree over a pay chain.
    PayLeaf,
    /// The key of one chunk of a paid stream.
    ChunkKey,
    /// The commitment to the key of a chunk.
    KeyCommitment,
    /// The ciphertext of a chunk.
    Ciphertext,
    /// The message that a buyer signs at the start of a session.
    MarketHello,
}

impl Domain {
    pub(crate) const fn personal(self) -> &'static [u8; 8] {
        match self {
            Self::Transaction => b"weft.txn",
            Self::Body => b"weft.bdy",
            Self::Key => b"weft.key",
            Self::Rotation => b"weft.rot",
            Self::Genesis => b"weft.gen",
            Self::Checkpoint => b"weft.cpt",
            Self::Commit => b"weft.cmt",
            Self::Tree => b"weft.lef",
            Self::State => b"weft.stt",
            Self::Leader => b"weft.ldr",
            Self::Window => b"weft.win",
            Self::Stream => b"weft.str",
            Self::Content => b"weft.con",
            Self::Pay => b"weft.pay",
            Self::PayLeaf => b"weft.plf",
            Self::ChunkKey => b"weft.chk",
            Self::KeyCommitment => b"weft.kcm",
            Self::Ciphertext => b"weft.cip",
            Self::MarketHello => b"weft.mhl",
        }
    }
}

/// An incremental digest in one domain.
#[derive(Clone)]
pub struct Hasher(Blake2s256);

impl Hasher {
    /// Starts a digest in `domain`.
    pub fn new(domain: Domain) -> Self {
        Self::personal(domain.personal())
    }

    /// Starts a digest in a domain of protocol 2 or later, such as `weft.cfg`. Programs can
    /// match on all variants of [`Domain`], so that type gets no further ones.
    pub fn personal(domain: &[u8; 8]) -> Self {
        Self(Blake2s256::new_customized(domain))
    }

    /// Adds `bytes`.
    #[must_use]
    pub fn chain(mut self, bytes: &[u8]) -> Self {
        self.update(bytes);
        self
    }

    /// Adds `bytes` in place.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The digest of all that was added.
    pub fn finish(self) -> [u8; DIGEST_BYTES] {
        self.0.finalize_fixed().into()
    }
}

/// The digest of `bytes` in `domain`.
pub fn digest(domain: Domain, bytes: &[u8]) -> [u8; DIGEST_BYTES] {
    Hasher::new(domain).chain(bytes).finish()
}

macro_rules! identifiers {
    ($bytes:expr; $($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
        pub struct $name(pub [u8; $bytes]);

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                compare(&self.0, &other.0)
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $name {
            /// All zero bytes; means "none" where a field allows that.
            pub const ZERO: Self = Self([0; $bytes]);

            /// The bytes.
            pub const fn as_bytes(&self) -> &[u8; $bytes] {
                &self.0
            }

            /// Whether this is [`Self::ZERO`].
            pub fn is_zero(&self) -> bool {
                *self == Self::ZERO
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_hex(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl core::str::FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                parse_hex(text).map(Self)
            }
        }

        #[cfg(feature = "alloc")]
        impl Encode for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.0);
            }
        }

        impl Decode for $name {
            fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                reader.array().map(Self)
            }
        }
    )*};
}

identifiers! {
    DIGEST_BYTES;
    /// Identifies a transaction: one attachment of one body.
    TxId;
    /// Identifies a body, the signed content of a device.
    BodyId;
    /// Identifies a public key together with its scheme. The address of an account is the id of its
    /// first key. The id of a node is the id of its certificate's key.
    KeyId;
    /// Identifies a node: the id of the key in its certificate.
    NodeId;
    /// Identifies a genesis, and thereby a network.
    GenesisId;
    /// Identifies a checkpoint, the signed vertex of a validator for one round.
    CheckpointId;
    /// Identifies a commit record.
    CommitId;
    /// Identifies a network config.
    ConfigId;
    /// Identifies a stream in indexes: the digest of its name.
    StreamId;
    /// An element of a pay chain. Possession of the element at an index proves the payment of that
    /// many ticks.
    PayWord;
    /// The commitment to a pay chain on the ledger: the root over every 256th element.
    PayRoot;
    /// Identifies a module: the digest of its published code.
    ModuleId;
}

identifiers! {
    SALT_BYTES;
    /// Separates the hashes of one pay chain from those of others.
    Salt;
}

impl From<KeyId> for NodeId {
    fn from(key: KeyId) -> Self {
        Self(key.0)
    }
}

/// Error while parsing an identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid id: expected {digits} hexadecimal digits in lower case")]
pub struct ParseIdError {
    /// Number of digits of this kind of id.
    digits: usize,
}

/// The order of the bytes. The first four decide for most ids, which saves a call of `memcmp`.
#[inline]
fn compare<const BYTES: usize>(left: &[u8; BYTES], right: &[u8; BYTES]) -> Ordering {
    let head = |id: &[u8; BYTES]| id.first_chunk().copied().map(u32::from_be_bytes);
    head(left).cmp(&head(right)).then_with(|| left.cmp(right))
}

/// Writes two lowercase digits per byte in one call. Events and pages contain thousands of ids.
fn write_hex<const BYTES: usize>(bytes: &[u8; BYTES], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let digit = |nibble: u8| if nibble < 10 { b'0' + nibble } else { b'a' - 10 + nibble };
    let pairs = bytes.map(|byte| [digit(byte >> 4), digit(byte & 15)]);
    f.write_str(core::str::from_utf8(pairs.as_flattened()).map_err(|_| fmt::Error)?)
}

fn parse_hex<const BYTES: usize>(text: &str) -> Result<[u8; BYTES], ParseIdError> {
    let wrong = ParseIdError { digits: 2 * BYTES };
    let nibble = |digit: u8| match digit {
        b'0'..=b'9' => Ok(digit - b'0'),
        b'a'..=b'f' => Ok(digit - b'a' + 10),
        _ => Err(wrong),
    };
    let mut bytes = [0; BYTES];
    let (pairs, rest) = text.as_bytes().as_chunks::<2>();
    if pairs.len() != BYTES || !rest.is_empty() {
        return Err(wrong);
    }
    for (byte, [high, low]) in bytes.iter_mut().zip(pairs) {
        *byte = nibble(*high)? << 4 | nibble(*low)?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ids_are_ordered_by_their_bytes(
            (left, mut right) in any::<([u8; 32], [u8; 32])>(),
            common in 0..=32_usize,
        ) {
            right[..common].copy_from_slice(&left[..common]);
            prop_assert_eq!(TxId(left).cmp(&TxId(right)), left.cmp(&right));
        }
    }
}
