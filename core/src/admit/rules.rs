//! Admission rules of one epoch. The epoch of the anchor selects the rules for a transaction.
//!
//! Invariant: no parameter locks a governor out. Governors may use every scheme, and need no more
//! work than the genesis requires.

use alloc::vec::Vec;

use crate::{
    address::Address,
    digest::GenesisId,
    epoch::{NetworkConfig, PROTOCOL_GENESIS},
    genesis::Genesis,
    keys::Scheme,
    params::Params,
    pow,
    tx::{CommitRef, NetworkId, Transaction},
};

/// Parameters of a network that admission needs.
#[derive(Clone, Debug)]
pub struct Rules {
    pub(super) network: NetworkId,
    pub(super) genesis: GenesisId,
    pub(super) genesis_commit: CommitRef,
    pub(super) protocol: u16,
    genesis_work_bits: u8,
    params: Params,
    /// Empty in epoch 0, whose rules have no exception.
    governors: Vec<Address>,
}

impl Rules {
    /// Returns the rules of epoch 0 of the network with this genesis.
    pub fn new(genesis: &Genesis) -> Self {
        Self {
            network: genesis.network(),
            genesis: genesis.id(),
            genesis_commit: genesis.commit(),
            protocol: PROTOCOL_GENESIS,
            genesis_work_bits: genesis.params.work_bits,
            params: genesis.params.clone(),
            governors: Vec::new(),
        }
    }

    /// Returns the rules of the same network under `config`.
    #[must_use]
    pub fn under(&self, config: &NetworkConfig) -> Self {
        let governors = if config.number == 0 { Vec::new() } else { config.governor_weights() };
        let governors = governors.into_iter().map(|(governor, _)| governor).collect();
        Self { protocol: config.protocol, params: config.params.clone(), governors, ..*self }
    }

    /// The network.
    pub const fn network(&self) -> NetworkId {
        self.network
    }

    /// Required proof of work of `tx`, in zero bits.
    pub fn work_bits(&self, tx: &Transaction) -> u8 {
        let body = &tx.body;
        let bits = self.params.work_bits;
        let is_exempt = bits > self.genesis_work_bits && self.governors.contains(&body.issuer);
        let bits = if is_exempt { self.genesis_work_bits } else { bits };
        pow::required_bits(bits, body.payload.content_bytes(), body.may_open_account())
    }

    pub(super) fn allows(&self, scheme: Scheme, issuer: &Address) -> bool {
        self.params.schemes.contains(&scheme) || self.governors.contains(issuer)
    }
}
