//! Closing phase: the handover that this node votes for, and the votes so far.

use alloc::vec::Vec;

use crate::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    commit::{CommitRecord, Signer},
    committee::Committee,
    epoch::{Handover, NetworkConfig},
};

/// A handover that lacks votes.
#[derive(Clone, Debug)]
pub(crate) struct Closing {
    pub(crate) handover: Handover,
    /// The vote of `handover`.
    pub(crate) vote: Vote,
    /// The recovery vote of this validator, if an operator requested one.
    pub(crate) recovery: Option<Signer>,
}

impl Closing {
    pub(crate) fn new(config: NetworkConfig, last: CommitRecord) -> Self {
        let handover = Handover { config, last, signers: Vec::new() };
        Self { vote: handover.vote(), handover, recovery: None }
    }

    /// Counts verified votes if the handover vote is among them.
    pub(crate) fn count(&mut self, signer: &Signer) {
        if signer.votes.contains(&self.vote) {
            signer.join(&mut self.handover.signers);
        }
    }

    /// The weight of the votes so far.
    pub(crate) fn weight(&self, committee: &Committee) -> u64 {
        committee.weigh(self.handover.signers.iter().map(|signer| signer.core.author))
    }
}

impl Encode for Closing {
    fn encode(&self, out: &mut Vec<u8>) {
        self.handover.encode(out);
        encode_option(self.recovery.as_ref(), out);
    }
}

impl Decode for Closing {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let handover = Handover::decode(reader)?;
        Ok(Self { vote: handover.vote(), handover, recovery: reader.option("recovery vote")? })
    }
}
