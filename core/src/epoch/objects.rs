//! Governance objects of the ledger: the pending config and the open proposals.
//!
//! The ledger holds the whole pending config, so a node that starts from a snapshot has it.
//!
//! Invariant: an epoch change writes no object. A config is pending only while its number is above
//! the epoch.

use alloc::vec::Vec;

use super::NetworkConfig;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    committee::VALIDATORS_MAX,
    digest::BodyId,
    time::{Span, Time},
    tx::GovernanceProposal,
};

/// Number of open proposals from which only a governor without an open proposal can add one.
pub const PROPOSALS_MAX: usize = 16;
/// Time for which a proposal stays open.
pub const PROPOSAL_LIFETIME: Span = Span::from_secs(30 * 24 * 3_600);

/// Governance state of a network. The first proposal creates the object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkState {
    /// The config that was approved last.
    pub approved: Option<PendingConfig>,
    /// Ids of the stored proposals, oldest first.
    pub proposals: Vec<BodyId>,
}

/// An approved config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingConfig {
    /// The config.
    pub config: NetworkConfig,
    /// Ledger time from which the readiness of a quorum is enough.
    pub deadline: Time,
}

/// A proposal that lacks approvals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenProposal {
    /// Id of the body that made the proposal.
    pub id: BodyId,
    /// The proposal.
    pub proposal: GovernanceProposal,
    /// The accounts that approved, the proposer first.
    pub approvals: Vec<Address>,
    /// Ledger time at which the proposal expires.
    pub expiry: Time,
}

impl NetworkState {
    /// The config that is pending in `epoch`.
    pub fn pending(&self, epoch: u32) -> Option<&PendingConfig> {
        self.approved.as_ref().filter(|approved| approved.config.number > epoch)
    }
}

impl OpenProposal {
    /// Whether the proposal has not expired, and its proposer is one of `governors`.
    pub fn is_open(&self, time: Time, governors: &[(Address, u64)]) -> bool {
        time < self.expiry && governors.iter().any(|(one, _)| self.approvals.first() == Some(one))
    }
}

impl Encode for NetworkState {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_option(self.approved.as_ref(), out);
        encode_list(&self.proposals, out);
    }
}

impl Decode for NetworkState {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let approved = reader.option("approved config")?;
        Ok(Self { approved, proposals: reader.list("proposals", PROPOSALS_MAX + VALIDATORS_MAX)? })
    }
}

impl Encode for PendingConfig {
    fn encode(&self, out: &mut Vec<u8>) {
        self.config.encode(out);
        out.extend_from_slice(&self.deadline.as_millis().to_le_bytes());
    }
}

impl Decode for PendingConfig {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let config = NetworkConfig::decode(reader)?;
        Ok(Self { config, deadline: Time::from_millis(reader.u64()?) })
    }
}

impl Encode for OpenProposal {
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        self.proposal.encode(out);
        encode_list(&self.approvals, out);
        out.extend_from_slice(&self.expiry.as_millis().to_le_bytes());
    }
}

impl Decode for OpenProposal {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: BodyId::decode(reader)?,
            proposal: GovernanceProposal::decode(reader)?,
            approvals: reader.list("approvals", VALIDATORS_MAX)?,
            expiry: Time::from_millis(reader.u64()?),
        })
    }
}
