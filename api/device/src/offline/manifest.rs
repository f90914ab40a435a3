//! Firmware manifest: the file that proves a release and lists the parts of its image.
//!
//! ```text
//! magic 8 | version 1 | grant 32 | count 4 | digest of each part 32 | handovers | state proof
//! ```
//!
//! A part digest is a leaf of the Merkle tree of docs/spec/ledger.md, and the `terms` of the Grant
//! are the root. The manifest needs no signature of its own: the state proof covers the root.

use alloc::vec::Vec;

use weft_core::{
    codec::{Decode as _, DecodeError, Encode, Reader, encode_list},
    commit::merkle,
    digest::{BodyId, DIGEST_BYTES},
    epoch::Handover,
    state_proof::StateProof,
};

/// Length of each part of an image but the last, in bytes.
pub const PART_BYTES: usize = 64 << 10;
/// Maximum number of parts: an image has at most 4 GiB.
pub const PARTS_MAX: usize = 1 << 16;

const HEADER: [u8; 9] = *b"weft.fwm\x01";

/// The digests of the parts of an image, in order: 1 to [`PARTS_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageParts<'a>(pub(super) &'a [[u8; DIGEST_BYTES]]);

/// The proof of a release. Decoding does not copy the part digests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest<'a> {
    /// The Grant of the release.
    pub grant: BodyId,
    /// The parts of the image.
    pub parts: ImageParts<'a>,
    /// Handovers from the committee that the devices trust to the signers of the proof, ascending.
    pub handovers: Vec<Handover>,
    /// The state proof of the Grant.
    pub proof: StateProof,
}

impl<'a> ImageParts<'a> {
    /// Wraps results of [`Self::digest`]. `None` without digests, or with more than [`PARTS_MAX`].
    pub fn new(digests: &'a [[u8; DIGEST_BYTES]]) -> Option<Self> {
        (1..=PARTS_MAX).contains(&digests.len()).then_some(Self(digests))
    }

    /// The digest of one part.
    pub fn digest(part: &[u8]) -> [u8; DIGEST_BYTES] {
        merkle::leaf(part)
    }

    /// The Merkle root. Allocates nothing, and recurses at most 16 levels.
    pub fn root(&self) -> [u8; DIGEST_BYTES] {
        if let [leaf] = self.0 {
            return *leaf;
        }
        let (left, right) = self.0.split_at(self.0.len().next_power_of_two() / 2);
        merkle::node(&Self(left).root(), &Self(right).root())
    }
}

impl<'a> Manifest<'a> {
    /// Maximum number of handovers. A longer chain needs a newer trusted committee.
    pub const HANDOVERS_MAX: usize = 1_024;

    /// Decodes a manifest.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let broken = |rule| DecodeError::NotCanonical { field: "manifest", rule };
        let mut reader = Reader::new(bytes);
        if reader.array()? != HEADER {
            return Err(broken("starts with its magic and version 1"));
        }
        let grant = BodyId::decode(&mut reader)?;
        let count = reader.u32()? as usize;
        let (digests, _) = reader.take("parts", count.saturating_mul(DIGEST_BYTES))?.as_chunks();
        let parts = ImageParts::new(digests).ok_or_else(|| broken("1 to 65,536 parts"))?;
        let handovers = reader.list("handovers", Self::HANDOVERS_MAX)?;
        Ok(Self { grant, parts, handovers, proof: StateProof::from_reader(reader)? })
    }
}

impl Encode for Manifest<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        HEADER.encode(out);
        self.grant.encode(out);
        u32::try_from(self.parts.0.len()).expect("at most PARTS_MAX").to_le_bytes().encode(out);
        out.extend_from_slice(self.parts.0.as_flattened());
        encode_list(&self.handovers, out);
        self.proof.encode(out);
    }
}
