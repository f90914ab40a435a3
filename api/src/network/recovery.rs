//! Recovery commands, which the operator of a node signs with the key of that node.
//!
//! ```text
//! request:  challenge 32 | command | signature over ("weft.rcv" | challenge | command)
//! command:  0 | commit index 8 | commit id 32 | list of excluded nodes,  or  1 | handover
//! ```
//! A dismissal has the prefix `weft.dis`, and a list of nodes as its command.
//!
//! Invariant: a request is valid once. The node draws a new challenge after each signed command.

use weft_core::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::VALIDATORS_MAX,
    digest::NodeId,
    epoch::Handover,
};

/// Header of each response of a node whose answers need caution. Its value is a code.
pub const WARNING_HEADER: &str = "weft-warning";

/// Code of a validator that may continue a chain which a recovery has replaced.
pub const RECOVERY_REPORTED: &str = "recovery_reported";

/// Reporters in one dismissal: more than a node keeps.
const REPORTERS_MAX: usize = 4 * VALIDATORS_MAX;

/// Answer of an operator: these peers have falsely reported a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DismissReports(pub Vec<NodeId>);

impl DismissReports {
    /// The bytes that the node key signs.
    pub fn message(&self, challenge: &[u8; 32]) -> Vec<u8> {
        [b"weft.dis".as_slice(), challenge, &self.to_bytes()].concat()
    }
}

impl Encode for DismissReports {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.0, out);
    }
}

impl Decode for DismissReports {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.list("reporters", REPORTERS_MAX).map(Self)
    }
}

/// A command for a node of a network whose finality has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryCommand {
    /// Sign a handover to the same committee.
    Sign {
        /// The newest commit, as the operator confirmed it.
        commit: Vote,
        /// Validators whose state is ignored.
        without: Vec<NodeId>,
    },
    /// Trust a handover without signatures.
    Trust {
        /// The content of a recovery file.
        handover: Box<Handover>,
    },
}

impl RecoveryCommand {
    /// The bytes that the node key signs.
    pub fn message(&self, challenge: &[u8; 32]) -> Vec<u8> {
        [b"weft.rcv".as_slice(), challenge, &self.to_bytes()].concat()
    }
}

impl Encode for RecoveryCommand {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Sign { commit, without } => {
                out.push(0);
                commit.encode(out);
                encode_list(without, out);
            }
            Self::Trust { handover } => {
                out.push(1);
                handover.encode(out);
            }
        }
    }
}

impl Decode for RecoveryCommand {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Sign {
                commit: Vote::decode(reader)?,
                without: reader.list("excluded validators", VALIDATORS_MAX)?,
            }),
            1 => Ok(Self::Trust { handover: Box::new(Handover::decode(reader)?) }),
            tag => Err(DecodeError::UnknownTag { field: "recovery command", actual: tag.into() }),
        }
    }
}
