//! Consensus state: all that a restart needs besides the checkpoints above the gc round.
//!
//! Invariant: with this state and these checkpoints, [`Engine`](super::Engine) continues as if the
//! process had not stopped. Only pending checkpoints must be requested again.
//!
//! Left out on purpose: the set of sequenced checkpoints. Its part above the gc round is the causal
//! history of the leaders above the gc round.

use alloc::{collections::BTreeSet, vec::Vec};

use super::schedule::Rotation;
use crate::{
    checkpoint::CheckpointRef,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::{Author, VALIDATORS_MAX},
    digest::{DIGEST_BYTES, Domain, digest},
    epoch::{Handover, Horizon},
    params::RoundTime,
    time::Time,
    units::Round,
};

/// State of consensus after a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConsensusState {
    /// The round before the first round of the epoch. Not encoded in epoch 0.
    pub(crate) start: Round,
    /// Slots up to this round are decided.
    pub(crate) decided: Round,
    /// Committed leaders above the gc round, ascending by round. The last one determines the gc
    /// round.
    pub(crate) leaders: Vec<CheckpointRef>,
    /// Number of leaders committed in this epoch.
    pub(crate) count: u64,
    /// Time of the last commit, initially the time of the genesis.
    pub(crate) time: Time,
    /// Leader rotation.
    pub(crate) rotation: Rotation,
    /// Authors of whom this node has proof of equivocation.
    pub(crate) convicted: BTreeSet<Author>,
    /// The last own checkpoint and its time.
    pub(crate) own_last: Option<(CheckpointRef, Time)>,
}

impl ConsensusState {
    /// The state before the first round of a network whose genesis was made at `created`.
    pub(crate) fn genesis(created: Time) -> Self {
        Self { time: created, ..Self::default() }
    }

    /// The part that is the same on all nodes after the same commit.
    pub(crate) fn shared(&self) -> Self {
        Self { convicted: BTreeSet::new(), own_last: None, ..self.clone() }
    }

    /// Digest of the part that is the same on all nodes, as in the commit record.
    pub(crate) fn window_root(&self) -> [u8; DIGEST_BYTES] {
        digest(Domain::Window, &self.shared().to_bytes())
    }

    /// The round of the last committed leader.
    pub(crate) fn last_leader_round(&self) -> Round {
        self.leaders.last().map_or(self.start, |leader| leader.round)
    }

    /// Highest round of garbage-collected checkpoints.
    pub(crate) fn gc_round(&self, horizon: Horizon) -> Round {
        let depth = horizon.round_time.gc_depth();
        Round(self.last_leader_round().0.saturating_sub(depth)).max(self.start)
    }

    /// The state with the last leader alone. The commit records name the earlier leaders.
    pub(crate) fn abridged(&self) -> Self {
        let leaders = Vec::from_iter(self.leaders.last().copied());
        let rotation = self.rotation.clone();
        let convicted = self.convicted.clone();
        Self { leaders, rotation, convicted, ..*self }
    }
}

/// The state before the first round of an epoch.
impl From<&Handover> for ConsensusState {
    fn from(handover: &Handover) -> Self {
        let start = handover.start();
        let rotation = Rotation::after(start);
        Self { start, decided: start, time: handover.last.time, rotation, ..Self::default() }
    }
}

fn encode_time(time: Time, out: &mut Vec<u8>) {
    out.extend_from_slice(&time.as_millis().to_le_bytes());
}

impl Encode for ConsensusState {
    fn encode(&self, out: &mut Vec<u8>) {
        self.decided.encode(out);
        if self.decided.epoch() > 0 {
            self.start.encode(out);
        }
        encode_list(&self.leaders, out);
        out.extend_from_slice(&self.count.to_le_bytes());
        encode_time(self.time, out);
        self.rotation.encode(out);
        encode_list(&Vec::from_iter(self.convicted.iter().copied()), out);
        out.push(self.own_last.is_some().into());
        if let Some((last, time)) = self.own_last {
            last.encode(out);
            encode_time(time, out);
        }
    }
}

impl Decode for ConsensusState {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let invalid = |rule| DecodeError::NotCanonical { field: "consensus state", rule };
        let decided = Round::decode(reader)?;
        let start = if decided.epoch() > 0 { Round::decode(reader)? } else { Round::ZERO };
        let leaders_max = usize::try_from(RoundTime::MIN.gc_depth()).unwrap_or(usize::MAX);
        let leaders: Vec<CheckpointRef> = reader.list("leaders", leaders_max)?;
        let count = reader.u64()?;
        let time = Time::from_millis(reader.u64()?);
        let rotation = Rotation::decode(reader)?;
        let convicted: Vec<Author> = reader.list("convicted validators", VALIDATORS_MAX)?;
        let own_last = match reader.u8()? {
            0 => None,
            1 => Some((CheckpointRef::decode(reader)?, Time::from_millis(reader.u64()?))),
            actual => {
                let actual = actual.into();
                return Err(DecodeError::UnknownTag { field: "own checkpoint", actual });
            }
        };
        if !leaders.is_sorted_by(|a, b| a.round < b.round) || !convicted.is_sorted_by(|a, b| a < b)
        {
            return Err(invalid("lists ascend"));
        }
        let convicted = convicted.into_iter().collect();
        Ok(Self { start, decided, leaders, count, time, rotation, convicted, own_last })
    }
}
