//! Requests between nodes, and the end of an answer.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::VALIDATORS_MAX,
    digest::TxId,
    params::{IDS_MAX, WANTS_MAX},
    units::{CommitIndex, Position, Round},
};

/// Asks for the ancestors of `want` in one self-contained answer: parents before children, without
/// the ancestors of `have`. The message is called `GetCone` in docs/spec/network.md.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAncestors {
    /// Transactions whose ancestors are missing.
    pub want: Vec<TxId>,
    /// Transactions whose ancestors the requester has completely.
    pub have: Vec<TxId>,
    /// Zero, or the position at which the previous answer to the same request ended.
    pub from: Position,
}

impl Encode for GetAncestors {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.want, out);
        encode_list(&self.have, out);
        self.from.encode(out);
    }
}

impl Decode for GetAncestors {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            want: reader.list("want", WANTS_MAX)?,
            have: reader.list("have", IDS_MAX)?,
            from: Position::decode(reader)?,
        })
    }
}

/// The end of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The position at which to continue, if the answer was truncated at its size limit. Refers to
    /// the attachment log of the answering node.
    pub next: Option<Position>,
}

impl Encode for End {
    fn encode(&self, out: &mut Vec<u8>) {
        match self.next {
            None => out.push(0),
            Some(position) => {
                out.push(1);
                position.encode(out);
            }
        }
    }
}

impl Decode for End {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let next = match reader.u8()? {
            0 => None,
            1 => Some(Position::decode(reader)?),
            tag => {
                return Err(DecodeError::UnknownTag { field: "position", actual: tag.into() });
            }
        };
        Ok(Self { next })
    }
}

/// Asks for the checkpoints of each author above a round, in ascending order of rounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetCheckpoints {
    /// By author: the requester needs only checkpoints above this round.
    pub above: Vec<Round>,
    /// The highest requested round.
    pub to: Round,
}

impl Encode for GetCheckpoints {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.above, out);
        self.to.encode(out);
    }
}

impl Decode for GetCheckpoints {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { above: reader.list("above", VALIDATORS_MAX)?, to: Round::decode(reader)? })
    }
}

/// Asks for a report, or carries a wake notice. Any other request gets an empty answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetObjects {
    /// From 2^63, asks for a report (docs/spec/epochs.md). 2^64 - 1 is a wake notice.
    pub snapshot: CommitIndex,
    /// The hops of a wake notice.
    pub part: u8,
}

impl Encode for GetObjects {
    fn encode(&self, out: &mut Vec<u8>) {
        self.snapshot.encode(out);
        out.push(self.part);
    }
}

impl Decode for GetObjects {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { snapshot: CommitIndex::decode(reader)?, part: reader.u8()? })
    }
}

/// Asks for consecutive commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetCommits {
    /// The first commit.
    pub from: CommitIndex,
    /// The last commit. The answer may end earlier.
    pub to: CommitIndex,
    /// A certified commit at or above the last one. The answer proves that this commit follows from
    /// those in it.
    pub under: CommitIndex,
}

impl Encode for GetCommits {
    fn encode(&self, out: &mut Vec<u8>) {
        [self.from, self.to, self.under].iter().for_each(|index| index.encode(out));
    }
}

impl Decode for GetCommits {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let [from, to, under] = [
            CommitIndex::decode(reader)?,
            CommitIndex::decode(reader)?,
            CommitIndex::decode(reader)?,
        ];
        if from > to || to > under {
            let rule = "the first, the last, and one that is certified, in this order";
            return Err(DecodeError::NotCanonical { field: "commits", rule });
        }
        Ok(Self { from, to, under })
    }
}
