//! Ledger objects: the values under the state root, each at its key.
//!
//! The bytes of an object begin with its kind, so a reader can tell the objects apart. A kind is at
//! least 16, which separates it from the tags that the trie prepends to the bytes that it hashes in
//! the same domain (`trie`): no key can collide with a node.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    account::Account,
    address::Address,
    agreement::{Agreement, ComputeBudget, StoredModule, StoredSelector},
    codec::{Decode, DecodeError, Encode, Reader},
    count::CountedStream,
    device::{Device, Grant, RetiredDevice},
    digest::{BodyId, DIGEST_BYTES, Domain, Hasher, ModuleId, StreamId},
    epoch::{NetworkState, OpenProposal},
    halt::Halts,
    market::{
        details::OfferDetails,
        objects::{Channel, Listing},
    },
    recovery::RecoveryPolicy,
    replay::SequenceRestart,
    time::Time,
    tx::StreamName,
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
    /// The details of an offer, at its id.
    OfferDetails(OfferDetails),
    /// A count: at issuer and stream while it runs, and at its id after its end.
    CountedStream(Box<CountedStream>),
    /// The last halts. There is at most one such object.
    Halts(Halts),
    /// The reopened sequences of an account, at its address.
    SequenceRestart(SequenceRestart),
    /// A refused registration that must not take effect later, at the id of its body.
    RefusedBody {
        /// The body.
        id: BodyId,
        /// Last ledger time of the object.
        until: Time,
    },
    /// A selector, at its stream name.
    Selector(Box<StoredSelector>),
    /// The time at which the account in the terms of a Grant confirmed it, at the Grant's id.
    Confirmation(Time),
    /// The delay of a pending recovery, by which a halt finds the policy. At the account's address.
    RecoveryDelay {
        /// The account.
        account: Address,
        /// The end of the delay.
        until: Time,
    },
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
    const OFFER_DETAILS: u8 = 29;
    const COUNTED_STREAM: u8 = 30;
    const HALTS: u8 = 31;
    const SEQUENCE_RESTART: u8 = 32;
    const REFUSED_BODY: u8 = 33;
    const SELECTOR: u8 = 34;
    const CONFIRMATION: u8 = 35;
    const RECOVERY_DELAY: u8 = 36;

    /// The part of the supply that the object holds: a balance, a bond, the rest of a deposit.
    pub fn value(&self) -> Amount {
        match self {
            Self::Account(account) => account.balance,
            Self::Supply(_)
            | Self::NetworkState(_)
            | Self::OpenProposal(_)
            | Self::ComputeBudget(_)
            | Self::RetiredDevice(_)
            | Self::OfferDetails(_)
            | Self::Halts(_)
            | Self::SequenceRestart(_)
            | Self::RefusedBody { .. }
            | Self::Confirmation(_)
            | Self::RecoveryDelay { .. } => Amount::ZERO,
            Self::CountedStream(count) => count.bond,
            Self::Selector(selector) => selector.bond,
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

impl From<CountedStream> for Object {
    fn from(count: CountedStream) -> Self {
        Self::CountedStream(Box::new(count))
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

    /// The key of the details of an offer.
    pub fn offer_details(id: &BodyId) -> Self {
        Self::of(Object::OFFER_DETAILS, id.as_bytes())
    }

    /// The key of a running count.
    pub fn counted_stream(issuer: &Address, stream: &StreamId) -> Self {
        Self::of(Object::COUNTED_STREAM, &[issuer.to_bytes(), stream.to_bytes()].concat())
    }

    /// The key of an ended count.
    pub fn ended_count(id: &BodyId) -> Self {
        Self::of(Object::COUNTED_STREAM, id.as_bytes())
    }

    /// The key of the halts.
    pub fn halts() -> Self {
        Self::of(Object::HALTS, &[])
    }

    /// The key of the reopened sequences of an account.
    pub fn sequence_restart(account: &Address) -> Self {
        Self::of(Object::SEQUENCE_RESTART, &account.to_bytes())
    }

    /// The key of a refused registration.
    pub fn refused_body(id: &BodyId) -> Self {
        Self::of(Object::REFUSED_BODY, id.as_bytes())
    }

    /// The key of the selector that has this [stream name](crate::agreement::Selector::stream).
    pub fn selector(stream: &StreamName) -> Self {
        Self::of(Object::SELECTOR, &stream.to_bytes())
    }

    /// The key of the confirmation of a Grant.
    pub fn confirmation(grant: &BodyId) -> Self {
        Self::of(Object::CONFIRMATION, grant.as_bytes())
    }

    /// The key of the delay of a pending recovery.
    pub fn recovery_delay(account: &Address) -> Self {
        Self::of(Object::RECOVERY_DELAY, &account.to_bytes())
    }

    fn of(kind: u8, id: &[u8]) -> Self {
        Self(Hasher::new(Domain::State).chain(&[kind]).chain(id).finish())
    }
}

impl Encode for Object {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut tagged = |kind: u8, fields: &[&dyn Encode]| {
            out.push(kind);
            fields.iter().for_each(|field| field.encode(out));
        };
        match self {
            Self::Account(account) => tagged(Self::ACCOUNT, &[account]),
            Self::Supply(amount) => tagged(Self::SUPPLY, &[amount]),
            Self::Listing(listing) => tagged(Self::LISTING, &[listing]),
            Self::Channel(channel) => tagged(Self::CHANNEL, &[channel]),
            Self::Device(device) => tagged(Self::DEVICE, &[&**device]),
            Self::Grant(grant) => tagged(Self::GRANT, &[&**grant]),
            Self::RecoveryPolicy(policy) => tagged(Self::RECOVERY_POLICY, &[&**policy]),
            Self::NetworkState(state) => tagged(Self::NETWORK_STATE, &[state]),
            Self::OpenProposal(proposal) => tagged(Self::OPEN_PROPOSAL, &[proposal]),
            Self::Module(module) => tagged(Self::MODULE, &[&**module]),
            Self::Agreement(agreement) => tagged(Self::AGREEMENT, &[&**agreement]),
            Self::ComputeBudget(budget) => tagged(Self::COMPUTE_BUDGET, &[budget]),
            Self::RetiredDevice(device) => tagged(Self::RETIRED_DEVICE, &[device]),
            Self::OfferDetails(details) => tagged(Self::OFFER_DETAILS, &[details]),
            Self::CountedStream(count) => tagged(Self::COUNTED_STREAM, &[&**count]),
            Self::Halts(halts) => tagged(Self::HALTS, &[halts]),
            Self::SequenceRestart(restart) => tagged(Self::SEQUENCE_RESTART, &[restart]),
            Self::RefusedBody { id, until } => tagged(Self::REFUSED_BODY, &[id, until]),
            Self::Selector(selector) => tagged(Self::SELECTOR, &[&**selector]),
            Self::Confirmation(time) => tagged(Self::CONFIRMATION, &[time]),
            Self::RecoveryDelay { account, until } => {
                tagged(Self::RECOVERY_DELAY, &[account, until])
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
            Self::OFFER_DETAILS => OfferDetails::decode(reader).map(Self::OfferDetails),
            Self::COUNTED_STREAM => CountedStream::decode(reader).map(Self::from),
            Self::HALTS => Halts::decode(reader).map(Self::Halts),
            Self::SEQUENCE_RESTART => SequenceRestart::decode(reader).map(Self::SequenceRestart),
            Self::REFUSED_BODY => {
                Ok(Self::RefusedBody { id: BodyId::decode(reader)?, until: Time::decode(reader)? })
            }
            Self::SELECTOR => StoredSelector::decode(reader).map(Box::new).map(Self::Selector),
            Self::CONFIRMATION => Time::decode(reader).map(Self::Confirmation),
            Self::RECOVERY_DELAY => Ok(Self::RecoveryDelay {
                account: Address::decode(reader)?,
                until: Time::decode(reader)?,
            }),
            kind => Err(DecodeError::UnknownTag { field: "object kind", actual: kind.into() }),
        }
    }
}
