//! Network config: protocol version, parameters, committee and governors of one epoch.
//!
//! ```text
//! number 3 | round_ms 1 | protocol 2 | parameters | committee | governors
//! | members 1 or 33 | nodes 1
//! ```
//!
//! `round_ms`, `members` and `nodes` are zero unless a proposal has set them. Older programs thus
//! compute the same bytes for the config that starts protocol 3 or 4.

use alloc::vec::Vec;

use super::{PROTOCOL_EPOCHS, PROTOCOL_GENESIS, ProtocolRules};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    committee::Committee,
    digest::{ConfigId, Hasher},
    genesis::Genesis,
    params::{Params, RoundTime},
    tx::NetworkId,
};

/// Maximum number of governor accounts.
pub const GOVERNORS_MAX: usize = 16;

/// The relation of the fields `nodes` and `members`.
pub(super) const NODES_RULE: &str = "nodes is `all` unless members names an organisation";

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
    /// The round time that a proposal has set. [`Self::round_time`] is the one in force.
    pub fixed_round_time: Option<RoundTime>,
    /// The organisation whose members may issue bodies; `None` if every account may.
    pub members: Option<Address>,
    /// The nodes that may connect.
    pub nodes: NodePolicy,
}

/// The nodes that may connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum NodePolicy {
    /// Every node.
    All = 0,
    /// The nodes whose accounts [`NetworkConfig::members`] admits.
    Members = 1,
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
            fixed_round_time: None,
            members: None,
            nodes: NodePolicy::All,
        }
    }

    /// The rules of the protocol version.
    #[inline]
    pub const fn rules(&self) -> ProtocolRules {
        ProtocolRules::of(self.protocol)
    }

    /// The round time in force.
    pub fn round_time(&self) -> RoundTime {
        if !self.rules().round_time {
            return RoundTime::MAX;
        }
        self.fixed_round_time.unwrap_or_else(|| RoundTime::default_for(self.committee.len()))
    }

    /// Interval of snapshots in commits: the parameter, scaled by the round time.
    pub fn snapshot_every(&self) -> u64 {
        self.round_time().scale(self.params.snapshot_every.into())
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
        let [number @ .., _] = self.number.to_le_bytes();
        out.extend_from_slice(&number);
        encode_round_time(self.fixed_round_time, out);
        out.extend_from_slice(&self.protocol.to_le_bytes());
        self.params.encode(out);
        self.committee.encode(out);
        self.governors.encode(out);
        encode_option(self.members.as_ref(), out);
        self.nodes.encode(out);
    }
}

impl Decode for NetworkConfig {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "network config", rule });
        let [low, middle, high] = reader.array()?;
        let config = Self {
            number: u32::from_le_bytes([low, middle, high, 0]),
            fixed_round_time: decode_round_time(reader)?,
            protocol: reader.u16()?,
            params: Params::decode(reader)?,
            committee: Committee::decode(reader)?,
            governors: Governors::decode(reader)?,
            members: reader.option("members")?,
            nodes: NodePolicy::decode(reader)?,
        };
        if config.fixed_round_time.is_some() && !config.rules().round_time {
            return broken("round_ms is zero before protocol 3");
        }
        if config.members.is_some() && !config.rules().members {
            return broken("members is zero before protocol 4");
        }
        if config.nodes == NodePolicy::Members && config.members.is_none() {
            return broken(NODES_RULE);
        }
        Ok(config)
    }
}

/// Writes a round time in ms, or zero for the default.
pub(super) fn encode_round_time(time: Option<RoundTime>, out: &mut Vec<u8>) {
    out.push(time.map_or(0, RoundTime::as_millis));
}

/// Reads the byte of [`encode_round_time`].
pub(super) fn decode_round_time(reader: &mut Reader<'_>) -> Result<Option<RoundTime>, DecodeError> {
    let invalid = DecodeError::NotCanonical { field: "round_ms", rule: "zero, or 5 to 50" };
    match reader.u8()? {
        0 => Ok(None),
        millis => RoundTime::from_millis(millis).map(Some).ok_or(invalid),
    }
}

impl Encode for NodePolicy {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl Decode for NodePolicy {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(if reader.flag()? { Self::Members } else { Self::All })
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
