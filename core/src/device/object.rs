//! Device object: owner, key and state of an account that was claimed.
//!
//! Invariant: a device lacks a key exactly if it was sold without a new one.

use alloc::vec::Vec;
use core::fmt;

use super::{AccountRef, NO_ADDRESS, Scope, optional_address};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    digest::{BodyId, KeyId},
    time::Time,
    units::Amount,
};

/// An account with an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Device {
    /// The account of the device.
    pub id: Address,
    /// The account of the owner.
    pub owner: Address,
    /// Ownership generation: 1 at the claim, plus 1 for each sale.
    pub generation: u32,
    /// Ledger time at which the generation began.
    pub since: Time,
    /// The key that signs for the account while the device is enabled.
    pub key: Option<KeyId>,
    /// Enabled or disabled.
    pub state: DeviceState,
    /// The manufacturer batch that the claim proved.
    pub origin: Option<Origin>,
    /// The last sale that the owner offered. The sale may have expired.
    pub sale: Option<Sale>,
    /// The agreement that prevents sale and retirement until it ends.
    pub lock: Option<BodyId>,
    /// Locked value, which the owner gets at the retirement.
    pub bond: Amount,
}

/// State of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceState {
    /// Bodies of the device take effect.
    Enabled,
    /// Bodies of the device have the outcome `bad_key`.
    Disabled(DisableReason),
}

/// Reason why a device is disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum DisableReason {
    /// No reason was given.
    Unspecified = 0,
    /// The device is in maintenance.
    Maintenance = 1,
    /// The device was stolen.
    Stolen = 2,
    /// Others may know the key.
    Compromised = 3,
    /// The device was sold without a new key. Only the ledger sets this reason.
    Sold = 4,
}

/// Statement of a manufacturer about a device. Verifiers decide which manufacturers they trust.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The account that published the batch.
    pub manufacturer: Address,
    /// The model.
    pub model: Scope,
    /// Ledger time at which the batch was published.
    pub made: Time,
}

/// Offer to sell a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sale {
    /// The only account that may buy; `None` for any account.
    pub buyer: Option<Address>,
    /// The price of the device and its bond.
    pub price: Amount,
    /// Last ledger time of a purchase.
    pub expiry: Time,
}

impl Device {
    /// Creates an enabled device in its first generation.
    pub const fn new(id: Address, owner: Address, key: KeyId, since: Time, bond: Amount) -> Self {
        let key = Some(key);
        let state = DeviceState::Enabled;
        let origin = None;
        let sale = None;
        let lock = None;
        Self { id, owner, generation: 1, since, key, state, origin, sale, lock, bond }
    }

    /// The device in its current generation.
    pub const fn reference(&self) -> AccountRef {
        AccountRef { address: self.id, generation: self.generation }
    }

    /// The sale, unless it has expired at `now`.
    pub fn open_sale(&self, now: Time) -> Option<Sale> {
        self.sale.filter(|sale| now <= sale.expiry)
    }

    /// Whether only a new key enables the device again.
    pub const fn needs_new_key(&self) -> bool {
        use DisableReason::{Compromised, Sold, Stolen};
        matches!(self.state, DeviceState::Disabled(Stolen | Compromised | Sold))
    }
}

impl DisableReason {
    const ALL: [Self; 5] =
        [Self::Unspecified, Self::Maintenance, Self::Stolen, Self::Compromised, Self::Sold];
}

impl fmt::Display for DisableReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Unspecified => "unspecified",
            Self::Maintenance => "maintenance",
            Self::Stolen => "stolen",
            Self::Compromised => "compromised",
            Self::Sold => "sold",
        })
    }
}

impl Decode for DisableReason {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let known = Self::ALL.get(usize::from(tag)).copied();
        known.ok_or(DecodeError::UnknownTag { field: "reason", actual: tag.into() })
    }
}

impl Encode for Device {
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        self.owner.encode(out);
        self.generation.to_le_bytes().encode(out);
        self.since.encode(out);
        self.key.unwrap_or(KeyId::ZERO).encode(out);
        match self.state {
            DeviceState::Enabled => [0, 0].encode(out),
            DeviceState::Disabled(reason) => [1, reason as u8].encode(out),
        }
        let Origin { manufacturer, model, made } = self.origin.clone().unwrap_or_else(no_origin);
        manufacturer.encode(out);
        model.encode(out);
        made.encode(out);
        encode_option(self.sale.as_ref(), out);
        encode_option(self.lock.as_ref(), out);
        self.bond.encode(out);
    }
}

impl Decode for Device {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "device", rule });
        let id = Address::decode(reader)?;
        let owner = Address::decode(reader)?;
        let generation = reader.u32()?;
        let since = Time::decode(reader)?;
        let key = Some(KeyId::decode(reader)?).filter(|key| !key.is_zero());
        let state = match (reader.flag()?, DisableReason::decode(reader)?) {
            (true, reason) => DeviceState::Disabled(reason),
            (false, DisableReason::Unspecified) => DeviceState::Enabled,
            (false, _) => return broken("an enabled device has no reason"),
        };
        let manufacturer = Address::decode(reader)?;
        let model = Scope::decode(reader)?;
        let origin = Origin { manufacturer, model, made: Time::decode(reader)? };
        let origin = Some(origin).filter(|origin| *origin != no_origin());
        let sale = reader.option("sale")?;
        let lock = reader.option("lock")?;
        if generation == 0 || key.is_none() != (state == DeviceState::Disabled(DisableReason::Sold))
        {
            return broken("a generation above 0, and a key unless sold without one");
        }
        let bond = Amount::decode(reader)?;
        Ok(Self { id, owner, generation, since, key, state, origin, sale, lock, bond })
    }
}

/// Encodes "not proved".
fn no_origin() -> Origin {
    Origin { manufacturer: NO_ADDRESS, model: Scope::default(), made: Time::ZERO }
}

impl Encode for Sale {
    fn encode(&self, out: &mut Vec<u8>) {
        self.buyer.unwrap_or(NO_ADDRESS).encode(out);
        self.price.encode(out);
        self.expiry.encode(out);
    }
}

impl Decode for Sale {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let buyer = optional_address(reader)?;
        Ok(Self { buyer, price: Amount::decode(reader)?, expiry: Time::decode(reader)? })
    }
}
