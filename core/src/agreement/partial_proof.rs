//! Partial proof: the certified state of an agreement and its last steps, to verify offline.
//!
//! ```text
//! magic 8 | version 2 | id 32 | state proof | history before the steps 32 | steps, to the end
//! ```
//!
//! Invariant: changing any byte of a valid file makes it invalid, because the steps must lead to
//! the digest in the proven object.
//!
//! Left out on purpose: calls of the module. Their inputs contain states that only the missing
//! steps prove, so the answers in the steps rest on the certificate alone.

use alloc::vec::Vec;

use super::{ProvenAgreement, ReplayError, Step, transition::history_after};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    committee::Committee,
    digest::{BodyId, DIGEST_BYTES},
    keys::Verify,
    object::{Object, ObjectKey},
    state_proof::StateProof,
    tx::NetworkId,
};

/// A proof of an agreement whose first steps are pruned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartialProof {
    /// Id of the agreement.
    pub id: BodyId,
    /// The proof of the agreement and its module.
    pub state: StateProof,
    /// Digest over the missing steps.
    pub history: [u8; DIGEST_BYTES],
    /// The last steps that the proven agreement counts. May be empty.
    pub steps: Vec<Step>,
}

impl PartialProof {
    /// The first bytes of the file.
    pub const HEADER: [u8; 9] = *b"weft.agr\x02";

    /// Creates a proof with the `steps` that follow the digest `history`.
    pub const fn new(
        id: BodyId,
        state: StateProof,
        history: [u8; DIGEST_BYTES],
        steps: Vec<Step>,
    ) -> Self {
        Self { id, state, history, steps }
    }

    /// Verifies the proof against the committee that signed its certificate. The result has no
    /// effects and no invocations.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> Result<ProvenAgreement<'_>, ReplayError> {
        let state = self.state.verify(committee, network, verify)?;
        let Some(Object::Agreement(agreement)) = state.object(&ObjectKey::agreement(&self.id))
        else {
            return Err(ReplayError::Incomplete);
        };
        let Some(Object::Module(module)) = state.object(&ObjectKey::module(&agreement.spec.module))
        else {
            return Err(ReplayError::Incomplete);
        };
        let history = self.steps.iter().fold(self.history, |at, step| history_after(&at, step));
        // A file with all steps must pass the stricter check of a complete proof.
        if history != agreement.history || self.steps.len() as u64 >= agreement.steps {
            return Err(ReplayError::History);
        }
        let commit = state.commit;
        let time = state.time;
        let (effects, invocations) = Default::default();
        Ok(ProvenAgreement { commit, time, agreement, module, effects, invocations })
    }
}

impl Encode for PartialProof {
    fn encode(&self, out: &mut Vec<u8>) {
        Self::HEADER.encode(out);
        self.id.encode(out);
        self.state.encode(out);
        self.history.encode(out);
        self.steps.iter().for_each(|step| step.encode(out));
    }
}

impl Decode for PartialProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.array()? != Self::HEADER {
            let rule = "starts with its magic and version 2";
            return Err(DecodeError::NotCanonical { field: "partial proof", rule });
        }
        let id = BodyId::decode(reader)?;
        let state = StateProof::decode(reader)?;
        let history = reader.array()?;
        let mut steps = Vec::new();
        while reader.remaining() > 0 {
            steps.push(Step::decode(reader)?);
        }
        Ok(Self { id, state, history, steps })
    }
}
