//! Status of the current epoch: configs, the progress of an epoch change, and the validators.

use alloc::{sync::Arc, vec::Vec};

use super::Epoch;
use crate::{
    checkpoint::Vote,
    epoch::{NetworkConfig, PendingConfig},
    time::Span,
    units::Round,
};

/// Summary of the current epoch.
#[derive(Clone, Debug)]
pub struct EpochStatus {
    /// The epoch in force.
    pub current: Epoch,
    /// The config of the last commit. Its parameters apply to new attachments.
    pub anchor_config: Arc<NetworkConfig>,
    /// The approved config that is not in force yet.
    pub pending: Option<Arc<PendingConfig>>,
    /// Progress towards the next epoch.
    pub phase: Phase,
    /// The validators of the current epoch, by place.
    pub validators: Vec<ValidatorStatus>,
    /// Whether this node takes proposals and approvals. The first proposal of a network needs a
    /// quorum that signs.
    pub accepts_proposals: bool,
    /// The lowest number that no config has used.
    pub next_number: u32,
    /// Time since the last commit, or since the start of the node or the epoch if that is shorter.
    pub standstill: Span,
    /// An epoch that began with a recovery file, according to a peer. Not verified.
    pub needs_recovery_file: Option<u32>,
}

/// Progress towards the next epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Leaders commit.
    Open,
    /// The last leader is executed. Handover votes are missing.
    Closing,
    /// This validator signed a recovery vote. Votes of others are missing.
    Recovering {
        /// The weight of the votes so far.
        signed: u64,
    },
    /// The handover is known. Commits before the handover are missing.
    Switching,
}

/// Summary of a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidatorStatus {
    /// The round of its newest accepted checkpoint in this epoch.
    pub round: Option<Round>,
    /// Whether that checkpoint is at most 8 rounds behind the quorum.
    pub is_signing: bool,
    /// The newest protocol version that the validator supports, by that checkpoint.
    pub protocol: Option<u16>,
    /// Whether that checkpoint has the readiness signal for the pending config.
    pub is_ready: bool,
    /// A recent report of the validator. Nodes request reports from validators that do not sign,
    /// and from all validators during a standstill.
    pub report: Option<Report>,
}

/// Statement of a node about its own state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The current epoch.
    pub epoch: u32,
    /// The last executed commit.
    pub commit: Vote,
    /// The newest protocol version that the node supports.
    pub protocol: u16,
    /// Whether state sync runs, or a validator asks the others after an outage.
    pub is_syncing: bool,
    /// Whether the node is a validator without signing memory.
    pub lacks_memory: bool,
    /// The round from which such a validator signs again, if known.
    pub signs_from: Option<Round>,
}
