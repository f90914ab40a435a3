//! Governance payloads: a proposal to change the network config, and its approval.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::BodyId,
    epoch::ConfigChange,
    time::Time,
};

/// A proposal to change the network config. The issuer approves the proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GovernanceProposal {
    /// Ledger time from which the readiness of a quorum ends the epoch. Before the deadline, all
    /// active validators must be ready.
    pub deadline: Time,
    /// The changes, applied in order; at most [`Self::CHANGES_MAX`].
    pub changes: Vec<ConfigChange>,
}

impl GovernanceProposal {
    /// Maximum number of changes. As many keys of the longest scheme fit a payload.
    pub const CHANGES_MAX: usize = 8;
}

/// The approval of an open proposal by a governor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GovernanceApproval {
    /// Id of the body that made the proposal.
    pub proposal: BodyId,
}

impl Encode for GovernanceProposal {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.deadline.as_millis().to_le_bytes());
        encode_list(&self.changes, out);
    }
}

impl Decode for GovernanceProposal {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let deadline = Time::from_millis(reader.u64()?);
        Ok(Self { deadline, changes: reader.list("changes", Self::CHANGES_MAX)? })
    }
}

impl Encode for GovernanceApproval {
    fn encode(&self, out: &mut Vec<u8>) {
        self.proposal.encode(out);
    }
}

impl Decode for GovernanceApproval {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { proposal: BodyId::decode(reader)? })
    }
}
