//! Ledger objects: the values under the state root, each at its key.
//!
//! The bytes of an object begin with its kind, so a reader can tell the objects apart. A kind is at
//! least 16, which separates it from the tags that the trie prepends to the bytes that it hashes in
//! the same domain (`trie`): no key can collide with a node.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    account::Account,
    address::Address,
    agreement::{Agreement, ComputeBudget, StoredModule},
    codec::{Decode, DecodeError, Encode, Reader},
    device::{Device, Grant, RetiredDevice},
    digest::{BodyId, DIGEST_BYTES, Domain, Hasher, ModuleId},
    epoch::{NetworkState, OpenProposal},
    market::objects::{Channel, Listing},
    recovery::RecoveryPolicy,
    units::Amount,
};

/// Length limit of an object, in bytes: a pending config with 100 keys of the longest scheme.
pub(crate) const OBJECT_BYTES_MAX: usize = 256 * 1024;

/// One object.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Object {
    /// An account, at its address.
    Account(Account),
    /// The total supply, fixed by the genesis. There is one such object.
    Supply(Amount),
    /// A listed offer, at its id.
    Listing(Listing),
    /// An open channel, at its id.
    Channel(Channel),
    /// A claimed device, at its address.
    Device(Box<Device>),
    /// A Grant or a request, at its id.
    Grant(Box<Grant>),
    /// A recovery policy, at the address of its account.
    RecoveryPolicy(Box<RecoveryPolicy>),
    /// The governance state. There is at most one such object.
    NetworkState(NetworkState),
    /// A proposal that lacks approvals, at its id.
    OpenProposal(OpenProposal),
    /// A module, at its id.
    Module(Box<StoredModule>),
    /// An agreement, at its id.
    Agreement(Box<Agreement>),
    /// The compute budget of all agreements. There is at most one such object.
    ComputeBudget(ComputeBudget),
    /// A retired device, at its address.
    RetiredDevice(RetiredDevice),
}

impl Object {
    const ACCOUNT: u8 = 16;
    const SUPPLY: u8 = 17;
    const LISTING: u8 = 18;
    const CHANNEL: u8 = 19;
    const DEVICE: u8 = 20;
    const GRANT: u8 = 21;
    const RECOVERY_POLICY: u8 = 22;
    const NETWORK_STATE: u8 = 23;
    const OPEN_PROPOSAL: u8 = 24;
    const MODULE: u8 = 25;
    const AGREEMENT: u8 = 26;
    const COMPUTE_BUDGET: u8 = 27;
    const RETIRED_DEVICE: u8 = 28;

    /// Whether `encoded` is the governance state or a proposal.
    #[cfg(feature = "machine")]
    pub(crate) const fn is_governance(encoded: &[u8]) -> bool {
        matches!(encoded, [Self::NETWORK_STATE | Self::OPEN_PROPOSAL, ..])
    }

    /// The part of the supply that the object holds: a balance, a bond, the rest of a deposit.
    pub fn value(&self) -> Amount {
        match self {
            Self::Account(account) => account.balance,
            Self::Supply(_)
            | Self::NetworkState(_)
            | Self::OpenProposal(_)
            | Self::ComputeBudget(_)
            | Self::RetiredDevice(_) => Amount::ZERO,
            Self::Listing(listing) => listing.bond,
            Self::Channel(channel) => channel.rest(),
            Self::Device(device) => device.bond,
            Self::Grant(grant) => grant.bond,
            Self::RecoveryPolicy(policy) => policy.bond,
            Self::Module(module) => module.bond,
            Self::Agreement(agreement) => agreement.value(),
        }
    }
}

impl From<Device> for Object {
    fn from(device: Device) -> Self {
        Self::Device(Box::new(device))
    }
}

impl From<Grant> for Object {
    fn from(grant: Grant) -> Self {
        Self::Grant(Box::new(grant))
    }
}

impl From<RecoveryPolicy> for Object {
    fn from(policy: RecoveryPolicy) -> Self {
        Self::RecoveryPolicy(Box::new(policy))
    }
}

/// The key of an object in the state trie: `H("weft.stt", kind | id)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKey(pub [u8; DIGEST_BYTES]);

impl ObjectKey {
    /// The key of an account.
    pub fn account(address: &Address) -> Self {
        Self::of(Object::ACCOUNT, &address.to_bytes())
    }

    /// The key of the supply.
    pub fn supply() -> Self {
        Self::of(Object::SUPPLY, &[])
    }

    /// The key of an offer.
    pub fn listing(id: &BodyId) -> Self {
        Self::of(Object::LISTING, id.as_bytes())
    }

    /// The key of a channel.
    pub fn channel(id: &BodyId) -> Self {
        Self::of(Object::CHANNEL, id.as_bytes())
    }

    /// The key of a Device.
    pub fn device(address: &Address) -> Self {
        Self::of(Object::DEVICE, &address.to_bytes())
    }

    /// The key of a retired device.
    pub fn retired_device(address: &Address) -> Self {
        Self::of(Object::RETIRED_DEVICE, &address.to_bytes())
    }

    /// The key of a Grant.
    pub fn grant(id: &BodyId) -> Self {
        Self::of(Object::GRANT, id.as_bytes())
    }

    /// The key of the recovery policy of an account.
    pub fn recovery(account: &Address) -> Self {
        Self::of(Object::RECOVERY_POLICY, &account.to_bytes())
    }

    /// The key of the governance state.
    pub fn network_state() -> Self {
        Self::of(Object::NETWORK_STATE, &[])
    }

    /// The key of a proposal.
    pub fn proposal(id: &BodyId) -> Self {
        Self::of(Object::OPEN_PROPOSAL, id.as_bytes())
    }

    /// The key of a module.
    pub fn module(id: &ModuleId) -> Self {
        Self::of(Object::MODULE, id.as_bytes())
    }

    /// The key of an agreement.
    pub fn agreement(id: &BodyId) -> Self {
        Self::of(Object::AGREEMENT, id.as_bytes())
    }

    /// The key of the compute budget.
    pub fn compute_budget() -> Self {
        Self::of(Object::COMPUTE_BUDGET, &[])
    }

    fn of(kind: u8, id: &[u8]) -> Self {
        Self(Hasher::new(Domain::State).chain(&[kind]).chain(id).finish())
    }
}

impl Encode for Object {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Account(account) => {
                out.push(Self::ACCOUNT);
                account.encode(out);
            }
            Self::Supply(amount) => {
                out.push(Self::SUPPLY);
                amount.encode(out);
            }
            Self::Listing(listing) => {
                out.push(Self::LISTING);
                listing.encode(out);
            }
            Self::Channel(channel) => {
                out.push(Self::CHANNEL);
                channel.encode(out);
            }
            Self::Device(device) => {
                out.push(Self::DEVICE);
                device.encode(out);
            }
            Self::Grant(grant) => {
                out.push(Self::GRANT);
                grant.encode(out);
            }
            Self::RecoveryPolicy(policy) => {
                out.push(Self::RECOVERY_POLICY);
                policy.encode(out);
            }
            Self::NetworkState(state) => {
                out.push(Self::NETWORK_STATE);
                state.encode(out);
            }
            Self::OpenProposal(proposal) => {
                out.push(Self::OPEN_PROPOSAL);
                proposal.encode(out);
            }
            Self::Module(module) => {
                out.push(Self::MODULE);
                module.encode(out);
            }
            Self::Agreement(agreement) => {
                out.push(Self::AGREEMENT);
                agreement.encode(out);
            }
            Self::ComputeBudget(budget) => {
                out.push(Self::COMPUTE_BUDGET);
                budget.encode(out);
            }
            Self::RetiredDevice(device) => {
                out.push(Self::RETIRED_DEVICE);
                device.encode(out);
            }
        }
    }
}

impl Decode for Object {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            Self::ACCOUNT => Account::decode(reader).map(Self::Account),
            Self::SUPPLY => Amount::decode(reader).map(Self::Supply),
            Self::LISTING => Listing::decode(reader).map(Self::Listing),
            Self::CHANNEL => Channel::decode(reader).map(Self::Channel),
            Self::DEVICE => Device::decode(reader).map(Self::from),
            Self::GRANT => Grant::decode(reader).map(Self::from),
            Self::RECOVERY_POLICY => RecoveryPolicy::decode(reader).map(Self::from),
            Self::NETWORK_STATE => NetworkState::decode(reader).map(Self::NetworkState),
            Self::OPEN_PROPOSAL => OpenProposal::decode(reader).map(Self::OpenProposal),
            Self::MODULE => StoredModule::decode(reader).map(Box::new).map(Self::Module),
            Self::AGREEMENT => Agreement::decode(reader).map(Box::new).map(Self::Agreement),
            Self::COMPUTE_BUDGET => ComputeBudget::decode(reader).map(Self::ComputeBudget),
            Self::RETIRED_DEVICE => RetiredDevice::decode(reader).map(Self::RetiredDevice),
            kind => Err(DecodeError::UnknownTag { field: "object kind", actual: kind.into() }),
        }
    }
}
