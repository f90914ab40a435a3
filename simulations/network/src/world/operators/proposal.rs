//! Proposals as plans name them: validators and governors are numbers of nodes.

use serde::{Deserialize, Serialize};
use weft_core::{
    address::Address,
    committee::Validator,
    epoch::{ConfigChange, Governors, NetworkConfig},
    keys::Sign as _,
    params::{Params, RoundTime},
    time::Span,
    tx::{GovernanceProposal, Payload},
    units::Amount,
};

use crate::world::{World, node::key_of, signer::Key};

/// The number of a key that no node has.
pub const NOBODY: usize = 9_999;

/// A proposal that all governors approve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Proposal {
    /// The changes.
    pub changes: Vec<Change>,
    /// Time from the proposal to its deadline.
    pub deadline: Span,
    /// Faulty nodes. The proposal is left out if they would weigh more than f, so every part of a
    /// plan keeps the assumption of the protocol.
    pub faulty: Vec<usize>,
}

/// One change of the network config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Adds a node with a weight.
    Add(usize, u32),
    /// Sets the weight of a validator. Zero removes the validator.
    Weight(usize, u32),
    /// Replaces the first node by the second.
    Replace(usize, usize),
    /// Sets parameters.
    Params {
        /// Proof of work, in zero bits.
        work_bits: u8,
        /// Minimum amount that opens an account.
        dust: u64,
        /// Commits between two snapshots.
        snapshot_every: u32,
    },
    /// Sets the protocol version.
    Protocol(u16),
    /// Sets the round time in ms. Zero selects the default.
    RoundMs(u8),
    /// Lets this many of the accounts of these nodes decide. Without nodes the validators decide.
    Governors(u8, Vec<usize>),
}

impl Proposal {
    /// Numbers of the nodes that must exist.
    pub(crate) fn names(&self) -> Vec<usize> {
        let named = self.changes.iter().flat_map(|change| match change {
            Change::Add(node, _) | Change::Weight(node, _) => vec![*node],
            Change::Replace(old, new) => vec![*old, *new],
            Change::Governors(_, nodes) => nodes.clone(),
            Change::Params { .. } | Change::Protocol(_) | Change::RoundMs(_) => Vec::new(),
        });
        named.chain(self.faulty.iter().copied()).filter(|node| *node != NOBODY).collect()
    }

    /// The payload, unless the faulty nodes would weigh too much, or the protocol in force lacks a
    /// change. Any other invalid proposal is made.
    pub(super) fn payload(
        &self,
        world: &World,
        config: &NetworkConfig,
        pending: Option<&NetworkConfig>,
    ) -> Option<Payload> {
        let changes: Vec<_> = self.changes.iter().map(|change| change.resolve(world)).collect();
        let is_unsafe = config.changed(pending, &changes).is_ok_and(|next| {
            let places = self.faulty.iter().map(|node| next.committee.author_of(&world.id(*node)));
            next.committee.weigh(places.flatten()) > next.committee.faulty()
        });
        let is_early = !changes.iter().all(|change| change.is_known_in(config.protocol));
        let proposal = GovernanceProposal { deadline: world.now + self.deadline, changes };
        (!is_unsafe && !is_early).then_some(Payload::GovernanceProposal(proposal))
    }
}

impl Change {
    /// The change with the keys of the nodes of `world`.
    pub fn resolve(&self, world: &World) -> ConfigChange {
        let key = |node: usize| world.node_key(node).public_key().clone();
        match *self {
            Self::Add(node, weight) => ConfigChange::Add(Validator { key: key(node), weight }),
            Self::Weight(node, weight) => {
                ConfigChange::Weight { node: key(node).id().into(), weight }
            }
            Self::Replace(old, new) => {
                ConfigChange::Replace { node: key(old).id().into(), key: key(new) }
            }
            Self::Params { work_bits, dust, snapshot_every } => {
                let dust = Amount(dust);
                let schemes = world.genesis.params.schemes.clone();
                ConfigChange::Params(Params { work_bits, schemes, dust, snapshot_every })
            }
            Self::Protocol(protocol) => ConfigChange::Protocol(protocol),
            Self::RoundMs(millis) => ConfigChange::RoundTime(RoundTime::from_millis(millis)),
            Self::Governors(_, ref nodes) if nodes.is_empty() => {
                ConfigChange::Governors(Governors::Validators)
            }
            Self::Governors(required, ref nodes) => {
                let mut accounts: Vec<_> =
                    nodes.iter().map(|node| Address::of(key(*node).id())).collect();
                accounts.sort_unstable();
                ConfigChange::Governors(Governors::Accounts { required, accounts })
            }
        }
    }
}

impl World {
    pub(super) fn node_key(&self, node: usize) -> Key {
        key_of(self.settings.scheme, self.seed, node as u64)
    }
}
