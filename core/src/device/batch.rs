//! Manufacturer batch: a Merkle tree over the addresses of devices, with one proof per device.
//!
//! The ledger stores the root alone. Each leaf has a salt, so the root and the proofs of other
//! devices do not reveal whether an address is in the batch. A privacy set uses the same tree.

use alloc::vec::Vec;

use super::Receiver;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    commit::{Path, merkle},
    digest::BodyId,
};

/// Maximum number of digests in the path of a batch proof.
const PATH_MAX: usize = 16;

/// A device in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchEntry {
    /// The account of the device.
    pub device: Address,
    /// Random bytes.
    pub salt: [u8; 16],
}

/// The devices that a manufacturer publishes with one Grant.
#[derive(Clone, Debug)]
pub struct ManufacturerBatch {
    entries: Vec<BatchEntry>,
    count: u32,
}

/// Proof that a device is in a batch. At most 565 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchProof {
    /// The Grant of the batch.
    pub grant: BodyId,
    index: u32,
    salt: [u8; 16],
    path: Path,
}

impl ManufacturerBatch {
    /// Maximum number of devices in a batch.
    pub const DEVICES_MAX: usize = 1 << PATH_MAX;

    /// Creates a batch. `None` without entries, or with more than [`Self::DEVICES_MAX`].
    pub fn new(entries: Vec<BatchEntry>) -> Option<Self> {
        let count = u32::try_from(entries.len()).ok()?;
        (1..=Self::DEVICES_MAX).contains(&entries.len()).then_some(Self { entries, count })
    }

    /// The receiver of the Grant that publishes the batch.
    pub fn receiver(&self) -> Receiver {
        Receiver::Batch { root: merkle::root(&self.entries), count: self.count }
    }

    /// Each device with its proof, if `grant` publishes the batch.
    pub fn proofs(&self, grant: BodyId) -> impl Iterator<Item = (Address, BatchProof)> {
        let entries = self.entries.iter().zip(Path::all(&self.entries)).zip(0..);
        entries.map(move |((entry, path), index)| {
            (entry.device, BatchProof { grant, index, salt: entry.salt, path })
        })
    }
}

impl BatchProof {
    /// Whether the proof shows `device` in the batch `receiver`.
    pub fn proves(&self, device: &Address, receiver: &Receiver) -> bool {
        let Receiver::Batch { root, count } = *receiver else { return false };
        let leaf = merkle::leaf(&BatchEntry { device: *device, salt: self.salt }.to_bytes());
        self.path.root(leaf, self.index.into(), count.into()) == Some(root)
    }
}

impl Encode for BatchEntry {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        self.salt.encode(out);
    }
}

impl Encode for BatchProof {
    fn encode(&self, out: &mut Vec<u8>) {
        self.grant.encode(out);
        self.index.to_le_bytes().encode(out);
        self.salt.encode(out);
        self.path.encode(out);
    }
}

impl Decode for BatchProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let grant = BodyId::decode(reader)?;
        let index = reader.u32()?;
        let salt = reader.array()?;
        let path = Path::decode(reader)?;
        let actual = path.digests().len();
        if actual > PATH_MAX {
            return Err(DecodeError::TooLong { field: "batch path", limit: PATH_MAX, actual });
        }
        Ok(Self { grant, index, salt, path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::KeyId;

    fn batch(count: usize) -> Option<ManufacturerBatch> {
        let entry = |number: usize| {
            let device = Address::of(KeyId(merkle::leaf(&number.to_le_bytes())));
            BatchEntry { device, salt: [7; 16] }
        };
        ManufacturerBatch::new((0..count).map(entry).collect())
    }

    #[test]
    fn a_proof_is_valid_for_one_device() {
        for count in 1..=9 {
            let batch = batch(count).unwrap();
            assert_eq!(batch.proofs(BodyId::ZERO).count(), count);
            for (device, proof) in batch.proofs(BodyId::ZERO) {
                for other in batch.entries.iter().map(|entry| entry.device) {
                    assert_eq!(proof.proves(&other, &batch.receiver()), other == device);
                }
                assert!(!proof.proves(&device, &Receiver::Anyone));
            }
        }
    }

    #[test]
    fn the_largest_batch_has_proofs_of_565_bytes() {
        let largest = batch(ManufacturerBatch::DEVICES_MAX).unwrap();
        let (device, proof) = largest.proofs(BodyId::ZERO).last().unwrap();
        assert!(proof.proves(&device, &largest.receiver()));
        assert_eq!(proof.to_bytes().len(), 565);
        assert_eq!(BatchProof::from_bytes(&proof.to_bytes()), Ok(proof));
        assert!(batch(0).is_none() && batch(ManufacturerBatch::DEVICES_MAX + 1).is_none());
    }
}
