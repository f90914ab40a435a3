//! Device identity and access rights: the objects of protocol 4, and the access check.
//!
//! ```text
//! manufactured --claim--> enabled <--disable, enable--> disabled --retire--> retired
//!                            +------sale without a new key----^
//! ```
//!
//! A [`Device`] records the owner and the key of an account. A [`Grant`] records a right that one
//! account gives to another. docs/spec/devices.md has the rules and their reasons.
//!
//! Invariant: a sale increases the generation of a device, and each Grant names the generations for
//! which it was given. So a sale voids all Grants on and to the device without a write to them.
//!
//! Left out on purpose: execution (`machine/execution/ledger/devices`).

mod access;
mod actions;
mod batch;
mod describe;
mod grant;
mod object;
mod retired;
mod rights;
mod scope;
#[cfg(test)]
mod tests;

pub use self::{
    access::{AccessError, GrantLink, check_access, check_read_all},
    actions::{Actions, Purpose},
    batch::{BatchEntry, BatchProof, ManufacturerBatch},
    grant::{Grant, GrantState},
    object::{Device, DeviceState, DisableReason, Origin, Sale},
    retired::RetiredDevice,
    rights::{AccountRef, Receiver, Rights},
    scope::Scope,
};

use crate::{
    address::Address,
    codec::{Decode as _, DecodeError, Reader},
    digest::KeyId,
};

/// Encodes "no account". No key has this id.
pub(crate) const NO_ADDRESS: Address = Address::of(KeyId::ZERO);

/// Reads an address, or [`NO_ADDRESS`].
pub(crate) fn optional_address(reader: &mut Reader<'_>) -> Result<Option<Address>, DecodeError> {
    Ok(Some(Address::decode(reader)?).filter(|address| *address != NO_ADDRESS))
}
