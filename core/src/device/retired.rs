//! Retired device: the object that remains of a Device, so that later refunds reach its last owner.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    time::Time,
};

/// The last ownership of a device that was retired under protocol 7 or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RetiredDevice {
    /// The last owner, which receives all value that reaches the account of the device.
    pub owner: Address,
    /// The last ownership generation.
    pub generation: u32,
    /// Ledger time at which that generation began.
    pub since: Time,
}

impl Encode for RetiredDevice {
    fn encode(&self, out: &mut Vec<u8>) {
        self.owner.encode(out);
        self.generation.to_le_bytes().encode(out);
        self.since.encode(out);
    }
}

impl Decode for RetiredDevice {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let owner = Address::decode(reader)?;
        let generation = reader.u32()?;
        Ok(Self { owner, generation, since: Time::decode(reader)? })
    }
}
