//! Module object: checked WebAssembly code with its counters, as the ledger stores it.
//!
//! Invariant: a module stays until 30 days after the `end` of each agreement that uses it.

use alloc::vec::Vec;

use bytes::Bytes;

use super::LONG_STORED_CODE_BYTES_MAX;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{Hasher, ModuleId},
    time::Time,
    units::Amount,
};

/// A module on the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredModule {
    /// Id of the published code.
    pub id: ModuleId,
    /// The account that needs the module longest, and paid the bond.
    pub holder: Address,
    /// Locked value, which returns at the expiry or when another account needs the module longer.
    pub bond: Amount,
    /// Last ledger time of the object.
    pub expiry: Time,
    /// The code with the counters for fuel and stack.
    pub code: Bytes,
}

impl ModuleId {
    /// The id of published code: `H("weft.mod", code)`.
    pub fn of(code: &[u8]) -> Self {
        Self(Hasher::personal(b"weft.mod").chain(code).finish())
    }
}

impl Encode for StoredModule {
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        self.holder.encode(out);
        self.bond.encode(out);
        self.expiry.encode(out);
        self.code.encode(out);
    }
}

impl Decode for StoredModule {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: ModuleId::decode(reader)?,
            holder: Address::decode(reader)?,
            bond: Amount::decode(reader)?,
            expiry: Time::decode(reader)?,
            code: Bytes::copy_from_slice(reader.blob("code", LONG_STORED_CODE_BYTES_MAX)?),
        })
    }
}
