//! Agreement proof: one file with the complete course of an agreement, for offline verification.
//!
//! ```text
//! magic 8 | version 1 | state proof of the agreement and its module | steps, to the last byte
//! ```
//!
//! Invariant: changing any byte of a valid file makes it invalid, because the proven object has the
//! digest over all steps.
//!
//! Left out on purpose: the execution of the module. [`ProvenAgreement::invocations`] lists the
//! calls, so that any engine can repeat them.

use alloc::vec::Vec;

use super::{Action, Agreement, Effect, InvalidStep, Step, StoredModule};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    committee::Committee,
    keys::Verify,
    object::{Object, ObjectKey},
    state_proof::{StateProof, StateProofError},
    time::Time,
    tx::NetworkId,
    units::CommitIndex,
};

const HEADER: [u8; 9] = *b"weft.agr\x01";

/// A proof of all steps of an agreement up to a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementProof {
    /// The proof of the agreement and its module.
    pub state: StateProof,
    /// The steps that the proven agreement counts.
    pub steps: Vec<Step>,
}

/// The verified statements of an agreement proof.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProvenAgreement<'a> {
    /// The commit after which the ledger had the agreement.
    pub commit: CommitIndex,
    /// The ledger time of that commit.
    pub time: Time,
    /// The agreement. Step 0 has the terms of an ended one.
    pub agreement: &'a Agreement,
    /// The module.
    pub module: &'a StoredModule,
    /// The effects of each step.
    pub effects: Vec<Vec<Effect>>,
    /// The calls of the module, in order.
    pub invocations: Vec<Invocation>,
}

/// A call of the function `step` of a module, with the result that the committee certified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// Number of the step.
    pub step: u64,
    /// The input.
    pub input: Vec<u8>,
    /// The answer.
    pub answer: Vec<u8>,
    /// The used fuel.
    pub fuel: u32,
}

/// Error in an agreement proof. Always caused by its producer or by a later change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The state proof is invalid.
    #[error(transparent)]
    State(#[from] StateProofError),
    /// The first step is no proposal, or the state proof lacks an object.
    #[error("the proof lacks the proposal, the agreement or its module")]
    Incomplete,
    /// A step does not follow from the steps before.
    #[error("step {0} is invalid: {1}")]
    Step(u64, InvalidStep),
    /// The steps give another agreement.
    #[error("the steps do not give the agreement on the ledger: a step is missing or altered")]
    History,
}

impl AgreementProof {
    /// Verifies the proof against the committee that signed its certificate.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> Result<ProvenAgreement<'_>, ReplayError> {
        let state = self.state.verify(committee, network, verify)?;
        let (first, further) = self.steps.split_first().ok_or(ReplayError::Incomplete)?;
        let mut replayed = Agreement::proposed(first).ok_or(ReplayError::Incomplete)?;
        let (Some(Object::Agreement(agreement)), Some(Object::Module(module))) = (
            state.object(&ObjectKey::agreement(&replayed.id)),
            state.object(&ObjectKey::module(&replayed.spec.module)),
        ) else {
            return Err(ReplayError::Incomplete);
        };
        let mut effects = Vec::from([Vec::new()]);
        let mut invocations = Vec::new();
        for (number, step) in (1..).zip(further) {
            if let Action::Run { event, fuel, answer } = &step.action {
                let input = replayed.input(step.time, event);
                let answer = answer.to_bytes();
                invocations.push(Invocation { step: number, input, answer, fuel: *fuel });
            }
            effects.push(replayed.apply(step).map_err(|error| ReplayError::Step(number, error))?);
        }
        if !agreement.matches_replay(replayed) {
            return Err(ReplayError::History);
        }
        let commit = state.commit;
        let time = state.time;
        Ok(ProvenAgreement { commit, time, agreement, module, effects, invocations })
    }
}

impl Encode for AgreementProof {
    fn encode(&self, out: &mut Vec<u8>) {
        HEADER.encode(out);
        self.state.encode(out);
        self.steps.iter().for_each(|step| step.encode(out));
    }
}

impl Decode for AgreementProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.array()? != HEADER {
            let rule = "starts with its magic and version 1";
            return Err(DecodeError::NotCanonical { field: "agreement proof", rule });
        }
        let state = StateProof::decode(reader)?;
        let mut steps = Vec::new();
        while reader.remaining() > 0 {
            steps.push(Step::decode(reader)?);
        }
        Ok(Self { state, steps })
    }
}
