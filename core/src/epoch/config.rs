//! Network config: protocol version, parameters, committee and governors of one epoch.
//!
//! ```text
//! number 4 | protocol 2 | parameters | committee | governors | members 1 | nodes 1
//! ```
//!
//! Left out on purpose: the policies `members` and `nodes`. Both bytes are zero in protocol 2.

use alloc::vec::Vec;

use super::{PROTOCOL_EPOCHS, PROTOCOL_GENESIS};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::Committee,
    digest::{ConfigId, Hasher},
    genesis::Genesis,
    params::Params,
    tx::NetworkId,
    units::Round,
};

/// Maximum number of governor accounts.
pub const GOVERNORS_MAX: usize = 16;

/// The policies `members` and `nodes` of a network that admits every account and node.
const OPEN_POLICY: [u8; 2] = [0; 2];

/// The rules of one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NetworkConfig {
    /// Number of the config and of its epoch. Numbers ascend and can have gaps.
    pub number: u32,
    /// The protocol version.
    pub protocol: u16,
    /// The network parameters.
    pub params: Params,
    /// The validators.
    pub committee: Committee,
    /// The accounts that decide about the next config.
    pub governors: Governors,
}

/// The accounts that approve proposals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Governors {
    /// The accounts of the validators' keys. A proposal needs the weight of a quorum.
    Validators,
    /// Listed accounts with one vote each.
    Accounts {
        /// Approvals that a proposal needs.
        required: u8,
        /// The accounts, ascending; at most [`GOVERNORS_MAX`].
        accounts: Vec<Address>,
    },
}

impl NetworkConfig {
    /// Config 0 of a network.
    pub fn genesis(genesis: &Genesis) -> Self {
        Self {
            number: 0,
            protocol: PROTOCOL_GENESIS,
            params: genesis.params.clone(),
            committee: genesis.committee.clone(),
            governors: Governors::Validators,
        }
    }

    /// The same rules under a later number.
    #[must_use]
    pub fn successor(&self, number: u32) -> Self {
        Self { number, protocol: self.protocol.max(PROTOCOL_EPOCHS), ..self.clone() }
    }

    /// The id: `H("weft.cfg", network | config)`.
    pub fn id(&self, network: NetworkId) -> ConfigId {
        ConfigId(Hasher::personal(b"weft.cfg").chain(&network.0).chain(&self.to_bytes()).finish())
    }

    /// All governors, each with the weight of its approval.
    pub fn governor_weights(&self) -> Vec<(Address, u64)> {
        match &self.governors {
            Governors::Validators => {
                let validators = self.committee.validators().iter();
                validators.map(|one| (Address::of(one.key.id()), one.weight.into())).collect()
            }
            Governors::Accounts { accounts, .. } => accounts.iter().map(|one| (*one, 1)).collect(),
        }
    }

    /// The weight of the governors among `accounts`.
    pub fn approval_weight(&self, accounts: &[Address]) -> u64 {
        let governors = self.governor_weights().into_iter();
        governors.filter(|(one, _)| accounts.contains(one)).map(|(_, weight)| weight).sum()
    }

    /// The weight of approvals that a proposal needs.
    pub fn required_weight(&self) -> u64 {
        match &self.governors {
            Governors::Validators => self.committee.quorum(),
            Governors::Accounts { required, .. } => u64::from(*required),
        }
    }
}

impl Encode for NetworkConfig {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.number.to_le_bytes());
        out.extend_from_slice(&self.protocol.to_le_bytes());
        self.params.encode(out);
        self.committee.encode(out);
        self.governors.encode(out);
        out.extend_from_slice(&OPEN_POLICY);
    }
}

impl Decode for NetworkConfig {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "network config", rule });
        let config = Self {
            number: reader.u32()?,
            protocol: reader.u16()?,
            params: Params::decode(reader)?,
            committee: Committee::decode(reader)?,
            governors: Governors::decode(reader)?,
        };
        if config.number > Round::EPOCH_MAX {
            return broken("a number below 2^24");
        }
        if reader.array()? != OPEN_POLICY {
            return broken("members and nodes are zero");
        }
        Ok(config)
    }
}

impl Encode for Governors {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Validators => out.push(0),
            Self::Accounts { required, accounts } => {
                out.extend_from_slice(&[1, *required]);
                encode_list(accounts, out);
            }
        }
    }
}

impl Decode for Governors {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Validators),
            1 => {
                let required = reader.u8()?;
                Ok(Self::Accounts { required, accounts: reader.list("governors", GOVERNORS_MAX)? })
            }
            tag => Err(DecodeError::UnknownTag { field: "governors", actual: tag.into() }),
        }
    }
}
