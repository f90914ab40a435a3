//! Specification of an agreement: the part that the proposal fixes and that never changes.
//!
//! Invariant: a decoded specification passes [`Spec::check`].

use alloc::{collections::BTreeSet, vec::Vec};

use bytes::Bytes;

use super::{
    ARBITERS_MAX, DEVICES_MAX, Member, PARTIES_MAX, SOURCES_MAX, STATE_BYTES_MAX, TERMS_BYTES_MAX,
    TIMERS_MAX, decode_short, encode_short, index_of,
};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::ModuleId,
    time::Time,
    tx::StreamName,
    units::Amount,
};

/// Parties, rules and limits of an agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The module that decides.
    pub module: ModuleId,
    /// The parties. Party 0 proposes, and pays the bond.
    pub parties: Vec<Party>,
    /// The devices that parties pledge.
    pub devices: Vec<Pledge>,
    /// The streams whose readings are events.
    pub sources: Vec<Source>,
    /// The accounts that can settle without the parties.
    pub arbiters: Vec<Address>,
    /// Number of arbiters that a settlement needs; 0 without arbiters.
    pub arbiters_required: u8,
    /// The parameters of the module.
    pub terms: Bytes,
    /// Maximum length of the state, in bytes.
    pub state_limit: u16,
    /// Maximum number of timer events.
    pub timers: u8,
    /// Last ledger time of the start.
    pub deadline: Time,
    /// Last ledger time of a body. Afterwards, a late timer runs, and all remainders return.
    pub end: Time,
}

/// A party of an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Party {
    /// The account.
    pub address: Address,
    /// Whether the agreement starts only after the acceptance by this party.
    pub must_accept: bool,
    /// The amount that the acceptance locks.
    pub deposit: Amount,
}

/// A device that the acceptance of a party locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pledge {
    /// The device.
    pub device: Address,
    /// Index of the party that owns the device at its acceptance.
    pub party: u8,
}

/// A stream of one account.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// The account that posts the readings.
    pub account: Address,
    /// The stream.
    pub stream: StreamName,
}

impl Spec {
    /// Rejects specifications that no node accepts.
    pub fn check(&self) -> Result<(), DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "agreement", rule });
        let Self { parties, devices, sources, arbiters, .. } = self;
        if parties.len() > PARTIES_MAX || !parties.first().is_some_and(|one| one.must_accept) {
            return broken("1 to 8 parties, of which the first must accept");
        }
        if devices.len() > DEVICES_MAX || sources.len() > SOURCES_MAX {
            return broken("at most 4 devices and 4 sources");
        }
        let required = usize::from(self.arbiters_required);
        if arbiters.len() > ARBITERS_MAX || required > arbiters.len() {
            return broken("at most 5 arbiters, and at least as many as a settlement needs");
        }
        if required == 0 && !arbiters.is_empty() {
            return broken("a settlement needs at least one of the arbiters");
        }
        let accounts = parties.iter().map(|one| &one.address).chain(arbiters);
        let accounts = BTreeSet::from_iter(accounts.chain(devices.iter().map(|one| &one.device)));
        if accounts.len() != parties.len() + arbiters.len() + devices.len()
            || BTreeSet::from_iter(sources).len() != sources.len()
        {
            return broken("parties, arbiters and devices differ, and sources differ");
        }
        if devices.iter().any(|one| usize::from(one.party) >= parties.len()) {
            return broken("each device belongs to a party");
        }
        if self.terms.len() > TERMS_BYTES_MAX || usize::from(self.state_limit) > STATE_BYTES_MAX {
            return broken("terms of at most 1,024 bytes, and a state of at most 4,096 bytes");
        }
        if self.timers > TIMERS_MAX || self.deadline > self.end {
            return broken("at most 32 timers, and a deadline that is not after the end");
        }
        Ok(())
    }

    /// The bond of the agreement, for the minimum balance `dust`.
    pub fn bond(&self, dust: Amount) -> Amount {
        super::bond(dust, self.terms.len() + usize::from(self.state_limit))
    }

    /// The role of an account.
    pub fn member(&self, account: &Address) -> Member {
        let party = index_of(&self.parties, |one| one.address == *account).map(Member::Party);
        let arbiter = || index_of(&self.arbiters, |one| one == account).map(Member::Arbiter);
        party.or_else(arbiter).unwrap_or(Member::Other)
    }

    /// The index of a source.
    pub fn source(&self, account: &Address, stream: &StreamName) -> Option<u8> {
        index_of(&self.sources, |one| one.account == *account && one.stream == *stream)
    }

    /// The account of party `index`.
    pub fn party(&self, index: u8) -> Option<Address> {
        self.parties.get(usize::from(index)).map(|party| party.address)
    }

    /// The account of a party or an arbiter.
    pub fn account(&self, member: Member) -> Option<Address> {
        match member {
            Member::Party(index) => self.party(index),
            Member::Arbiter(index) => self.arbiters.get(usize::from(index)).copied(),
            Member::Other => None,
        }
    }

    /// All parties, arbiters, devices and accounts of sources.
    pub fn accounts(&self) -> BTreeSet<Address> {
        let parties = self.parties.iter().map(|one| one.address);
        let devices = self.devices.iter().map(|one| one.device);
        let sources = self.sources.iter().map(|one| one.account);
        parties.chain(self.arbiters.iter().copied()).chain(devices).chain(sources).collect()
    }
}

impl Encode for Spec {
    fn encode(&self, out: &mut Vec<u8>) {
        self.module.encode(out);
        encode_list(&self.parties, out);
        encode_list(&self.devices, out);
        encode_list(&self.sources, out);
        encode_list(&self.arbiters, out);
        out.push(self.arbiters_required);
        encode_short(&self.terms, out);
        self.state_limit.to_le_bytes().encode(out);
        out.push(self.timers);
        self.deadline.encode(out);
        self.end.encode(out);
    }
}

impl Decode for Spec {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let spec = Self {
            module: ModuleId::decode(reader)?,
            parties: reader.list("parties", PARTIES_MAX)?,
            devices: reader.list("devices", DEVICES_MAX)?,
            sources: reader.list("sources", SOURCES_MAX)?,
            arbiters: reader.list("arbiters", ARBITERS_MAX)?,
            arbiters_required: reader.u8()?,
            terms: decode_short(reader, "terms", TERMS_BYTES_MAX)?,
            state_limit: reader.u16()?,
            timers: reader.u8()?,
            deadline: Time::decode(reader)?,
            end: Time::decode(reader)?,
        };
        spec.check().map(|()| spec)
    }
}

impl Encode for Party {
    fn encode(&self, out: &mut Vec<u8>) {
        self.address.encode(out);
        out.push(self.must_accept.into());
        self.deposit.encode(out);
    }
}

impl Decode for Party {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let address = Address::decode(reader)?;
        let must_accept = reader.flag()?;
        Ok(Self { address, must_accept, deposit: Amount::decode(reader)? })
    }
}

impl Encode for Pledge {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        out.push(self.party);
    }
}

impl Decode for Pledge {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { device: Address::decode(reader)?, party: reader.u8()? })
    }
}

impl Encode for Source {
    fn encode(&self, out: &mut Vec<u8>) {
        self.account.encode(out);
        self.stream.encode(out);
    }
}

impl Decode for Source {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let account = Address::decode(reader)?;
        Ok(Self { account, stream: StreamName::decode(reader)? })
    }
}
