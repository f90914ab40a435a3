//! Replay protection beyond the gaps of an account (docs/spec/ledger.md, "Sequences").
//!
//! A key can use up all sequences of its account. So a change of the key lowers the next sequence
//! to the ledger time in ms, where devices without a counter continue. A [`SequenceRestart`] keeps
//! earlier bodies out of the reopened range.
//!
//! Invariant: no body but a plain reading takes effect twice, whatever its issuer states in it. The
//! ids of objects depend on that.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::KeyId,
    time::Time,
    tx::{Body, CommitRef, Payload},
    units::{CommitIndex, Sequence},
};

/// Number of former keys that a restart lists, besides the first key of the account.
const FORMER_MAX: usize = 16;

/// The sequences of an account that changes of its key have reopened.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SequenceRestart {
    /// The lowest reopened sequence.
    pub floor: Sequence,
    /// One above the highest sequence that a body has used before a restart.
    pub ceiling: Sequence,
    /// The commit of the last restart.
    pub commit: CommitIndex,
    /// The ledger time of that commit.
    pub time: Time,
    /// The last keys that can have signed reopened sequences, oldest first.
    pub former: Vec<KeyId>,
}

impl SequenceRestart {
    /// No restart goes below this sequence, the time in ms of the year 2004. So lower sequences
    /// need no check.
    pub const FLOOR_MIN: Sequence = Sequence(1 << 40);

    /// The highest next sequence of an account after a change of its key at the ledger time `now`.
    pub fn next_max(now: Time) -> Sequence {
        Sequence(now.as_millis()).max(Self::FLOOR_MIN)
    }

    /// The state after a restart from `next` in this commit. `keys` were replaced.
    pub fn after(
        before: Option<Self>,
        next: Sequence,
        (commit, time): (CommitIndex, Time),
        keys: impl Iterator<Item = KeyId>,
    ) -> Self {
        let floor = before.as_ref().map_or(Self::next_max(time), |before| before.floor);
        let ceiling = before.as_ref().map_or(next, |before| before.ceiling.max(next));
        let mut former = before.map(|before| before.former).unwrap_or_default();
        for key in keys.filter(|key| !key.is_zero()) {
            former.retain(|other| *other != key);
            former.push(key);
        }
        former.drain(..former.len().saturating_sub(FORMER_MAX));
        Self { floor, ceiling, commit, time, former }
    }

    /// Whether `body` cannot have taken effect before the restart. `is_true` checks its beacon.
    ///
    /// Only a true beacon shows that. Small devices have no beacon, and some have no clock. So
    /// plain readings of a new key also count, unless their time is earlier.
    pub fn admits(&self, body: &Body, is_true: impl FnOnce(&CommitRef) -> bool) -> bool {
        let is_new_reading = matches!(body.payload, Payload::Data(_) | Payload::Bundle(_))
            && body.signer.is_some_and(|key| !self.former.contains(&key))
            && (body.time >= self.time
                || (body.time, body.beacon) == (Time::ZERO, CommitRef::NONE));
        !(self.floor..self.ceiling).contains(&body.sequence)
            || is_new_reading
            || (body.beacon.index >= self.commit && is_true(&body.beacon))
    }
}

impl Encode for SequenceRestart {
    fn encode(&self, out: &mut Vec<u8>) {
        self.floor.encode(out);
        self.ceiling.encode(out);
        self.commit.encode(out);
        self.time.encode(out);
        encode_list(&self.former, out);
    }
}

impl Decode for SequenceRestart {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            floor: Sequence::decode(reader)?,
            ceiling: Sequence::decode(reader)?,
            commit: CommitIndex::decode(reader)?,
            time: Time::decode(reader)?,
            former: reader.list("former keys", FORMER_MAX)?,
        })
    }
}
