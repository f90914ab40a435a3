//! Rights: the content of a Grant, as its giver states it.
//!
//! Invariant: decoded rights have a receiver that fits their actions, and a chain of delegations
//! has at most two Grants.

use alloc::vec::Vec;

use super::{Actions, ManufacturerBatch, NO_ADDRESS, Purpose, Scope};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{BodyId, DIGEST_BYTES},
};

/// An account in one ownership generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountRef {
    /// The account.
    pub address: Address,
    /// The generation of its Device; 0 for an account that was never claimed.
    pub generation: u32,
}

/// The receiver of a Grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Receiver {
    /// Every account.
    Anyone,
    /// One account, until its generation changes.
    Account(AccountRef),
    /// The addresses of a [`ManufacturerBatch`]: devices, or the members of a privacy set.
    Batch {
        /// The Merkle root over the entries.
        root: [u8; DIGEST_BYTES],
        /// The number of entries.
        count: u32,
    },
}

/// The content of a Grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rights {
    /// The receiver.
    pub receiver: Receiver,
    /// The allowed actions.
    pub actions: Actions,
    /// The streams or commands; the role of a member; the model of a batch or release.
    pub scope: Scope,
    /// The device; `None` for all devices of the owner, and for all other actions.
    pub device: Option<AccountRef>,
    /// The purpose.
    pub purpose: Purpose,
    /// The digest of a contract; zero for none.
    pub terms: [u8; DIGEST_BYTES],
    /// Whether the receiver may derive Grants.
    pub may_delegate: bool,
    /// The Grant from which these rights derive.
    pub parent: Option<BodyId>,
}

impl Receiver {
    /// The account, if the receiver is one.
    pub const fn account(&self) -> Option<AccountRef> {
        match self {
            Self::Account(account) => Some(*account),
            Self::Anyone | Self::Batch { .. } => None,
        }
    }
}

impl Rights {
    /// Creates rights for the purpose `service`, without a device, a contract and delegation.
    pub const fn new(receiver: Receiver, actions: Actions, scope: Scope) -> Self {
        let purpose = Purpose::SERVICE;
        let terms = [0; DIGEST_BYTES];
        let device = None;
        let may_delegate = false;
        let parent = None;
        Self { receiver, actions, scope, device, purpose, terms, may_delegate, parent }
    }

    /// Whether these rights allow all that `derived` allows, for the same purpose.
    pub fn includes(&self, derived: &Self) -> bool {
        self.actions.includes(derived.actions)
            && (!derived.actions.are_scoped() || self.scope.includes(&derived.scope))
            && self.device.is_none_or(|device| derived.device == Some(device))
            && self.purpose == derived.purpose
    }

    /// Whether the rights are a privacy set: memberships for the addresses under a Merkle root.
    pub fn is_privacy_set(&self) -> bool {
        self.actions == Actions::MEMBER && matches!(self.receiver, Receiver::Batch { .. })
    }

    fn check_shape(&self) -> Result<(), DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "grant", rule });
        let actions = self.actions;
        let on_devices = self.actions.are_on_devices();
        let receiver_fits = match self.receiver {
            Receiver::Anyone => (on_devices || actions == Actions::INSTALL) && !self.may_delegate,
            Receiver::Account(_) => on_devices || actions == Actions::MEMBER,
            Receiver::Batch { count, .. } => {
                let is_sized = (1..=ManufacturerBatch::DEVICES_MAX).contains(&(count as usize));
                matches!(actions, Actions::MANUFACTURED | Actions::MEMBER) && is_sized
            }
        };
        if !receiver_fits {
            return broken("the receiver fits the actions; a batch or set has 1 to 65,536 entries");
        }
        let is_plain = self.device.is_none() && !self.may_delegate && self.parent.is_none();
        if !on_devices && !is_plain {
            return broken("a membership, batch or release has no device and no delegation");
        }
        if self.may_delegate && self.parent.is_some() {
            return broken("a derived grant cannot be delegated");
        }
        Ok(())
    }
}

impl Encode for Rights {
    fn encode(&self, out: &mut Vec<u8>) {
        self.receiver.encode(out);
        self.actions.encode(out);
        self.scope.encode(out);
        self.device.unwrap_or(AccountRef { address: NO_ADDRESS, generation: 0 }).encode(out);
        self.purpose.encode(out);
        self.terms.encode(out);
        out.push(self.may_delegate.into());
        self.parent.unwrap_or(BodyId::ZERO).encode(out);
    }
}

impl Decode for Rights {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let rights = Self {
            receiver: Receiver::decode(reader)?,
            actions: Actions::decode(reader)?,
            scope: Scope::decode(reader)?,
            device: decode_device(reader)?,
            purpose: Purpose::decode(reader)?,
            terms: reader.array()?,
            may_delegate: reader.flag()?,
            parent: Some(BodyId::decode(reader)?).filter(|parent| !parent.is_zero()),
        };
        rights.check_shape()?;
        Ok(rights)
    }
}

fn decode_device(reader: &mut Reader<'_>) -> Result<Option<AccountRef>, DecodeError> {
    let device = AccountRef::decode(reader)?;
    if (device.address == NO_ADDRESS) != (device.generation == 0) {
        let rule = "address and generation are both zero, or neither is";
        return Err(DecodeError::NotCanonical { field: "device", rule });
    }
    Ok((device.generation > 0).then_some(device))
}

impl Encode for AccountRef {
    fn encode(&self, out: &mut Vec<u8>) {
        self.address.encode(out);
        self.generation.to_le_bytes().encode(out);
    }
}

impl Decode for AccountRef {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { address: Address::decode(reader)?, generation: reader.u32()? })
    }
}

impl Encode for Receiver {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Anyone => out.push(0),
            Self::Account(account) => {
                out.push(1);
                account.encode(out);
            }
            Self::Batch { root, count } => {
                out.push(2);
                root.encode(out);
                count.to_le_bytes().encode(out);
            }
        }
    }
}

impl Decode for Receiver {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Anyone),
            1 => AccountRef::decode(reader).map(Self::Account),
            2 => Ok(Self::Batch { root: reader.array()?, count: reader.u32()? }),
            tag => Err(DecodeError::UnknownTag { field: "receiver", actual: tag.into() }),
        }
    }
}
