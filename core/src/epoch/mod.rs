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
    signal::Signal,
    trust::{ReplacedCommittee, Trust, TrustFileError},
};

pub(crate) use self::proof::{HANDOVERS_MAX, follow};

/// Protocol version of every genesis.
pub const PROTOCOL_GENESIS: u16 = 1;
/// Protocol version that introduces epochs. Each config after the genesis has at least this one.
pub const PROTOCOL_EPOCHS: u16 = 2;
/// Protocol version that introduces the round time as a part of the config.
pub const PROTOCOL_ROUND_TIME: u16 = 3;
/// Protocol version that introduces devices, Grants and networks for members.
pub const PROTOCOL_DEVICES: u16 = 4;
/// Protocol version that introduces recovery policies, firmware releases and privacy sets.
pub const PROTOCOL_RECOVERY: u16 = 5;
/// Protocol version that introduces modules and agreements.
pub const PROTOCOL_AGREEMENTS: u16 = 6;
/// Protocol version that corrects the rules of devices, members and agreements, and adds top-ups.
pub const PROTOCOL_CORRECTIONS: u16 = 7;
/// Protocol version that introduces bundles, counted streams, halts and updates of offers.
pub const PROTOCOL_BUNDLES: u16 = 8;
/// Newest protocol version whose rules this program contains.
pub const PROTOCOL_NEWEST: u16 = 8;
/// Newest protocol version for which validators signal support by default.
pub const PROTOCOL_RELEASED: u16 = 8;

const _: () = assert!(PROTOCOL_RELEASED <= PROTOCOL_NEWEST);
