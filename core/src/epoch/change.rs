//! Config changes: the content of a proposal, and the config that results from it.
//!
//! Invariant: a validator that stays keeps its place, unless the committee becomes too short for
//! that place. Signatures of such validators stay valid for verifiers with an earlier committee.
//!
//! Node, commands and verifier share the descriptions of changes for people.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::config::{NODES_RULE, decode_round_time, encode_round_time};
use super::{
    GOVERNORS_MAX, Governors, NetworkConfig, NodePolicy, PROTOCOL_DEVICES, PROTOCOL_EPOCHS,
    PROTOCOL_ROUND_TIME, ProtocolRules,
};
use crate::address::{Address, NetworkKind};
use crate::codec::{Decode, DecodeError, Encode, Reader, encode_option};
use crate::committee::{Committee, VALIDATORS_MAX, Validator};
use crate::digest::NodeId;
use crate::keys::{PublicKey, Scheme};
use crate::params::{Params, RoundTime};
use crate::units::Round;

/// One change of a network config.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigChange {
    /// Adds a validator.
    Add(Validator),
    /// Sets the weight of a validator.
    Weight {
        /// The validator.
        node: NodeId,
        /// The new weight. Zero removes the validator.
        weight: u32,
    },
    /// Replaces the key of a validator.
    Replace {
        /// The validator.
        node: NodeId,
        /// The new key.
        key: PublicKey,
    },
    /// Sets all parameters.
    Params(Params),
    /// Sets the protocol version.
    Protocol(u16),
    /// Sets the governors.
    Governors(Governors),
    /// Sets the round time, or with `None` the default for the size of the committee. Needs
    /// protocol 3 in force.
    RoundTime(Option<RoundTime>),
    /// Admits only the members of an organisation, or with `None` every account. Needs protocol 4
    /// in force.
    Members(Option<Address>),
    /// Sets the nodes that may connect. Needs protocol 4 in force.
    Nodes(NodePolicy),
}

/// Reason why changes give no valid config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A change names a node outside the committee.
    #[error("node {0} is not a validator")]
    NoValidator(NodeId),
    /// A new key is in the committee already.
    #[error("node {0} is a validator already")]
    Duplicate(NodeId),
    /// A number is outside its range.
    #[error("{field} is {actual}, allowed is {min} to {max}")]
    Range {
        /// The field of the config.
        field: &'static str,
        /// The resulting value.
        actual: u64,
        /// The lowest allowed value.
        min: u64,
        /// The highest allowed value.
        max: u64,
    },
    /// The parameters do not allow the scheme of a validator's key.
    #[error("schemes lacks {0}, which a validator uses")]
    Scheme(Scheme),
    /// A part of the config breaks its own rules.
    #[error("{0}")]
    Invalid(#[from] DecodeError),
}

impl NetworkConfig {
    /// The next pending config: `changes` applied to `pending`, or else to this config in force.
    pub fn changed(
        &self,
        pending: Option<&Self>,
        changes: &[ConfigChange],
    ) -> Result<Self, ConfigError> {
        let base = pending.unwrap_or(self);
        let mut next = base.successor(base.number.saturating_add(1));
        let mut validators = base.committee.validators().to_vec();
        for change in changes {
            match change {
                ConfigChange::Add(validator) => {
                    within("weight", validator.weight, 1, u32::MAX)?;
                    check_new(&validator.key, &validators)?;
                    validators.push(validator.clone());
                }
                ConfigChange::Weight { node, weight } => {
                    find(node, &mut validators)?.weight = *weight;
                    validators.retain(|validator| validator.weight > 0);
                }
                ConfigChange::Replace { node, key } => {
                    check_new(key, &validators)?;
                    find(node, &mut validators)?.key = key.clone();
                }
                ConfigChange::Params(params) => next.params = params.clone(),
                ConfigChange::Protocol(protocol) => next.protocol = *protocol,
                ConfigChange::Governors(governors) => next.governors = governors.clone(),
                ConfigChange::RoundTime(time) => {
                    within("the protocol in force", self.protocol, PROTOCOL_ROUND_TIME, u16::MAX)?;
                    next.fixed_round_time = *time;
                }
                ConfigChange::Members(organisation) => {
                    within("the protocol in force", self.protocol, PROTOCOL_DEVICES, u16::MAX)?;
                    next.members = *organisation;
                }
                ConfigChange::Nodes(policy) => {
                    within("the protocol in force", self.protocol, PROTOCOL_DEVICES, u16::MAX)?;
                    next.nodes = *policy;
                }
            }
        }
        within("the number of validators", validators.len() as u64, 1, VALIDATORS_MAX as u64)?;
        within("protocol", next.protocol, self.protocol.max(PROTOCOL_EPOCHS), u16::MAX)?;
        next.committee = self.committee.followed_by(validators)?;
        next.check()?;
        Ok(next)
    }

    /// Rejects a config that cannot run a network, or that no proposal could change again.
    pub fn check(&self) -> Result<(), ConfigError> {
        within("the number of the config", self.number, 0, Round::EPOCH_MAX)?;
        self.params.check()?;
        let time = self.round_time();
        let min = RoundTime::min_for(self.committee.len());
        within("round_ms", time.as_millis(), min.as_millis(), RoundTime::MAX.as_millis())?;
        let mut schemes = self.committee.validators().iter().map(|one| one.key.scheme());
        if let Some(scheme) = schemes.find(|scheme| !self.params.schemes.contains(scheme)) {
            return Err(ConfigError::Scheme(scheme));
        }
        if self.nodes == NodePolicy::Members && self.members.is_none() {
            return Err(DecodeError::NotCanonical { field: "nodes", rule: NODES_RULE }.into());
        }
        let Governors::Accounts { required, accounts } = &self.governors else { return Ok(()) };
        if !accounts.is_sorted_by(|a, b| a < b) {
            let rule = "ascending by address, none twice";
            return Err(DecodeError::NotCanonical { field: "governors", rule }.into());
        }
        let count = accounts.len() as u64;
        within("the number of governors", count, 1, GOVERNORS_MAX as u64)?;
        within("the number of required approvals", u64::from(*required), 1, count)
    }
}

impl Committee {
    /// The committee of `validators` in which those of this committee keep their places. New
    /// validators take free places in order. Validators whose places vanish take the rest.
    pub fn followed_by(&self, validators: Vec<Validator>) -> Result<Self, DecodeError> {
        let mut places: Vec<Option<Validator>> = validators.iter().map(|_| None).collect();
        let mut new = Vec::new();
        let mut moved = Vec::new();
        for validator in validators {
            match self.author_of(&validator.key.id().into()).map(|at| places.get_mut(at.index())) {
                Some(Some(place @ None)) => *place = Some(validator),
                Some(_) => moved.push(validator),
                None => new.push(validator),
            }
        }
        let mut others = new.into_iter().chain(moved);
        Self::new(places.into_iter().filter_map(|place| place.or_else(|| others.next())).collect())
    }
}

fn within<T: Into<u64>>(field: &'static str, actual: T, min: T, max: T) -> Result<(), ConfigError> {
    let [actual, min, max] = [actual, min, max].map(Into::into);
    if (min..=max).contains(&actual) {
        return Ok(());
    }
    Err(ConfigError::Range { field, actual, min, max })
}

fn check_new(key: &PublicKey, validators: &[Validator]) -> Result<(), ConfigError> {
    if validators.iter().any(|validator| validator.key == *key) {
        return Err(ConfigError::Duplicate(key.id().into()));
    }
    Ok(())
}

fn find<'a>(node: &NodeId, all: &'a mut [Validator]) -> Result<&'a mut Validator, ConfigError> {
    let found = all.iter_mut().find(|validator| NodeId::from(validator.key.id()) == *node);
    found.ok_or(ConfigError::NoValidator(*node))
}

impl ConfigChange {
    /// Whether programs of `protocol` can decode the change.
    pub const fn is_known_in(&self, protocol: u16) -> bool {
        let rules = ProtocolRules::of(protocol);
        match self {
            Self::RoundTime(_) => rules.round_time,
            Self::Members(_) | Self::Nodes(_) => rules.members,
            _ => true,
        }
    }

    /// As [`Self::describe`]. A change of the parameters names only the values that differ from
    /// `base`, each with its present value.
    pub fn describe_against(&self, base: &NetworkConfig, kind: NetworkKind) -> String {
        let Self::Params(params) = self else { return self.describe(kind) };
        let pairs = base.params.values().into_iter().zip(params.values());
        let changed = pairs.filter(|(old, new)| old != new);
        let parts = changed.map(|((name, old), (_, new))| format!("{name} from {old} to {new}"));
        match Vec::from_iter(parts).join(", ") {
            parts if parts.is_empty() => "keep all parameters as they are".into(),
            parts => format!("change {parts}"),
        }
    }

    /// One line with all values of the change. `kind` selects the prefix of addresses.
    pub fn describe(&self, kind: NetworkKind) -> String {
        match self {
            Self::Add(Validator { key, weight }) => {
                format!("add validator {} with weight {weight}", key.id())
            }
            Self::Weight { node, weight: 0 } => format!("remove validator {node}"),
            Self::Weight { node, weight } => format!("set weight {weight} for validator {node}"),
            Self::Replace { node, key } => format!("replace validator {node} by {}", key.id()),
            Self::Params(Params { work_bits, schemes, dust, snapshot_every }) => {
                let schemes = Vec::from_iter(schemes.iter().map(|scheme| scheme.name())).join(" ");
                format!(
                    "set work_bits {work_bits}, dust {dust}, snapshot_every {snapshot_every}, \
                     schemes {schemes}"
                )
            }
            Self::Protocol(protocol) => format!("set protocol {protocol}"),
            Self::RoundTime(None) => "set round_ms: the default for the committee".into(),
            Self::RoundTime(Some(time)) => format!("set round_ms {}", time.as_millis()),
            Self::Members(None) => "set members: every account".into(),
            Self::Members(Some(organisation)) => {
                format!("set members: those of organisation {}", organisation.text(kind))
            }
            Self::Nodes(NodePolicy::All) => "set nodes: every node".into(),
            Self::Nodes(NodePolicy::Members) => "set nodes: members only".into(),
            Self::Governors(Governors::Validators) => "set governors: the validators".into(),
            Self::Governors(Governors::Accounts { required, accounts }) => {
                let accounts = Vec::from_iter(accounts.iter().map(|account| account.text(kind)));
                format!("set governors: {required} of {}", accounts.join(", "))
            }
        }
    }
}

impl Encode for ConfigChange {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut tagged = |tag: u8, fields: &[&dyn Encode]| {
            out.push(tag);
            fields.iter().for_each(|field| field.encode(out));
        };
        match self {
            Self::Add(validator) => tagged(0, &[validator]),
            Self::Weight { node, weight } => tagged(1, &[node, &weight.to_le_bytes()]),
            Self::Replace { node, key } => tagged(2, &[node, key]),
            Self::Params(params) => tagged(3, &[params]),
            Self::Protocol(protocol) => tagged(4, &[&protocol.to_le_bytes()]),
            Self::Governors(governors) => tagged(5, &[governors]),
            Self::RoundTime(time) => {
                tagged(6, &[]);
                encode_round_time(*time, out);
            }
            Self::Members(organisation) => {
                tagged(7, &[]);
                encode_option(organisation.as_ref(), out);
            }
            Self::Nodes(policy) => tagged(8, &[policy]),
        }
    }
}

impl Decode for ConfigChange {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::Add(Validator::decode(reader)?),
            1 => Self::Weight { node: NodeId::decode(reader)?, weight: reader.u32()? },
            2 => Self::Replace { node: NodeId::decode(reader)?, key: PublicKey::decode(reader)? },
            3 => Self::Params(Params::decode(reader)?),
            4 => Self::Protocol(reader.u16()?),
            5 => Self::Governors(Governors::decode(reader)?),
            6 => Self::RoundTime(decode_round_time(reader)?),
            7 => Self::Members(reader.option("members")?),
            8 => Self::Nodes(NodePolicy::decode(reader)?),
            tag => return Err(DecodeError::UnknownTag { field: "change", actual: tag.into() }),
        })
    }
}

impl Params {
    /// Name and value of each parameter, as `weft network set` takes them.
    pub fn values(&self) -> [(&'static str, String); 4] {
        let Self { work_bits, schemes, dust, snapshot_every } = self;
        [
            ("work_bits", work_bits.to_string()),
            ("schemes", Vec::from_iter(schemes.iter().map(|scheme| scheme.name())).join(",")),
            ("dust", dust.to_string()),
            ("snapshot_every", snapshot_every.to_string()),
        ]
    }
}
