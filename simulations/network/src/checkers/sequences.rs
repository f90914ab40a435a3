//! Reference model of sequences, for C3: used sequences, and their restart at a change of the key.
//!
//! Left out on purpose: the limits of gaps and former keys, beacons, and bodies without a time.

use std::collections::BTreeSet;

use weft_core::{
    digest::KeyId,
    time::Time,
    tx::{Body, Payload},
    units::Sequence,
};

/// The first sequence that a restart reopens. The ledger time of a simulation is lower.
const FLOOR: Sequence = Sequence(1 << 40);

/// The sequences of one account.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    used: BTreeSet<Sequence>,
    /// The highest sequence that a restart has reopened, and the time of the last restart.
    reopened: Option<(Sequence, Time)>,
    /// The keys that a restart has replaced.
    former: BTreeSet<KeyId>,
}

impl Sequences {
    /// Whether `body` has a used sequence, or can have used it before a restart.
    pub(super) fn refuses(&self, body: &Body) -> bool {
        let is_new_reading = matches!(body.payload, Payload::Data(_) | Payload::Bundle(_))
            && body.signer.is_some_and(|key| !self.former.contains(&key));
        let may_be_replayed = |(highest, time): (Sequence, Time)| {
            (FLOOR..=highest).contains(&body.sequence) && !(is_new_reading && body.time >= time)
        };
        self.used.contains(&body.sequence) || self.reopened.is_some_and(may_be_replayed)
    }

    pub(super) fn consume(&mut self, sequence: Sequence) {
        self.used.insert(sequence);
    }

    /// One above the highest used sequence, if a restart can lower it or has lowered it.
    pub(super) fn high_next(&self) -> Option<Sequence> {
        self.used.last().map(|last| Sequence(last.0 + 1)).filter(|next| *next >= FLOOR)
    }

    /// Handles the replacement of `key`. Returns whether that restarts the sequences.
    pub(super) fn replace_key(&mut self, key: KeyId, time: Time) -> bool {
        let Some(highest) = self.used.split_off(&FLOOR).pop_last() else { return false };
        self.used.insert(Sequence(FLOOR.0 - 1));
        let highest = self.reopened.map_or(highest, |(earlier, _)| highest.max(earlier));
        self.reopened = Some((highest, time));
        self.former.insert(key);
        true
    }
}
