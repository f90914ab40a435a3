//! Epochs: periods with one network config, and the handovers between them.
//!
//! ```text
//! proposal -> approvals -> pending config -> readiness signals -> last leader
//!          -> handover votes -> handover certificate -> next epoch
//! ```
//!
//! The genesis defines config 0. The number of an epoch is the number of its config, and the upper
//! bits of each of its rounds. docs/spec/epochs.md has the rules and their reasons.
//!
//! Left out on purpose: when a node signals, closes and switches (`machine/step/handover.rs`).

mod change;
mod config;
mod handover;
mod horizon;
mod inclusion;
mod objects;
mod proof;
mod protocol;
mod signal;
#[cfg(test)]
mod tests;
mod trust;

pub use self::{
    change::{ConfigChange, ConfigError},
    config::{GOVERNORS_MAX, Governors, NetworkConfig, NodePolicy},
    handover::Handover,
    horizon::{Horizon, Horizons},
    inclusion::InclusionProof,
    objects::{NetworkState, OpenProposal, PROPOSAL_LIFETIME, PROPOSALS_MAX, PendingConfig},
    proof::{EpochProof, EpochProofError},
    protocol::{
        PROTOCOL_AGREEMENTS, PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS, PROTOCOL_DEVICES,
        PROTOCOL_EPOCHS, PROTOCOL_GENESIS, PROTOCOL_NEWEST, PROTOCOL_RECOVERY, PROTOCOL_RELEASED,
        PROTOCOL_ROUND_TIME, ProtocolRules,
    },
    signal::Signal,
    trust::{ReplacedCommittee, Trust, TrustFileError},
};

pub(crate) use self::proof::{HANDOVERS_MAX, follow};
