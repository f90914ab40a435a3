//! Bundle payload: readings of many streams under one signature (docs/spec/transactions.md).
//!
//! ```text
//! bundle   seed 16 | count 2 | members
//! member   time 8 | length 2 | stream | content type 2 | content
//! ```
//!
//! Invariant: each member fits into the evidence of an agreement, so padding hides no reading.

use alloc::vec::Vec;

use super::Data;
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    params::PAYLOAD_BYTES_MAX,
    time::Time,
};

/// Readings of one issuer. The ledger treats each member like a plain reading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    seed: [u8; Self::SEED_BYTES],
    members: Vec<BundleMember>,
}

/// One reading of a bundle. The reading can be a batch or a sealed batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundleMember {
    /// The device's clock; informative. [`Time::ZERO`] = no clock.
    pub time: Time,
    /// The reading.
    pub data: Data,
}

impl Bundle {
    /// Length of the seed, in bytes.
    pub const SEED_BYTES: usize = 16;
    /// Maximum number of members.
    pub const MEMBERS_MAX: usize = 512;
    /// Maximum sum of [`BundleMember::encoded_bytes`] over all members.
    pub const MEMBERS_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - Self::SEED_BYTES - 2;

    /// Creates a bundle. `seed` must be secret and new, or a proof of one member lets its holder
    /// guess the others.
    pub fn new(
        seed: [u8; Self::SEED_BYTES],
        members: Vec<BundleMember>,
    ) -> Result<Self, DecodeError> {
        let within = |field, limit, actual| {
            if actual > limit { Err(DecodeError::TooLong { field, limit, actual }) } else { Ok(()) }
        };
        let lengths = || members.iter().map(BundleMember::encoded_bytes);
        let empty = DecodeError::NotCanonical { field: "bundle", rule: "at least one member" };
        within("members", Self::MEMBERS_MAX, members.len())?;
        within("member", BundleMember::BYTES_MAX, lengths().max().ok_or(empty)?)?;
        within("bundle", Self::MEMBERS_BYTES_MAX, lengths().sum())?;
        Ok(Self { seed, members })
    }

    /// The members, in order.
    pub fn members(&self) -> &[BundleMember] {
        &self.members
    }

    pub(in crate::tx) const fn seed(&self) -> &[u8; Self::SEED_BYTES] {
        &self.seed
    }

    pub(super) fn encoded_bytes(&self) -> usize {
        Self::SEED_BYTES + 2 + self.members.iter().map(BundleMember::encoded_bytes).sum::<usize>()
    }
}

impl BundleMember {
    /// Maximum of [`Self::encoded_bytes`].
    pub const BYTES_MAX: usize = 16 * 1024;

    /// Length in a bundle, in bytes.
    pub fn encoded_bytes(&self) -> usize {
        8 + 2 + self.data.reading().content_bytes()
    }
}

impl Encode for Bundle {
    fn encode(&self, out: &mut Vec<u8>) {
        self.seed.encode(out);
        encode_list(&self.members, out);
    }
}

impl Decode for Bundle {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::new(reader.array()?, reader.list("members", Self::MEMBERS_MAX)?)
    }
}

impl Encode for BundleMember {
    fn encode(&self, out: &mut Vec<u8>) {
        self.time.encode(out);
        // Every decoder rejects the length of a longer member.
        let length = u16::try_from(self.data.reading().content_bytes()).unwrap_or(u16::MAX);
        length.to_le_bytes().encode(out);
        self.data.encode(out);
    }
}

impl Decode for BundleMember {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let time = Time::decode(reader)?;
        let length = reader.u16()?.into();
        Ok(Self { time, data: Data::from_reader(reader.part("member", length)?)? })
    }
}
