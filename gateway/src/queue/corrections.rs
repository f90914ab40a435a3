//! Corrections: the true times of arrival, for the messages for which a time service vouches.
//!
//! Without them, the gateway must guess whether a step of its clock was a correction or an error.
//! A wrong guess misdates right messages that wait, and a kill loses a correction.
//!
//! Invariant: a correction never changes, and it is on disk before a message that it covers.

use weft_core::time::Time;

use super::{Store, StoreError};
use crate::{clock::Stamp, upload::MessageId};

const KEY: &[u8] = b"mcorrections";

/// Maximum number of runs. The messages before them are dated by the guess.
const RUNS_MAX: usize = 64;

/// The runs of messages with equal corrections, each with its first message, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Corrections(Vec<(u64, Correction)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Correction {
    /// The gateway stopped before a time service vouched for its clock.
    Unknown,
    /// The clock had followed steps of this many ms, and a time service can still vouch for it.
    Open { followed_ms: i64 },
    /// The true time is this many ms after the stamp.
    Known(i64),
}

impl Corrections {
    pub(super) const NONE: Self = Self(Vec::new());

    /// Notes the clock that stamps the messages from `next` on. Returns whether that is news.
    pub(crate) fn note(&mut self, next: u64, stamp: Stamp) -> bool {
        let Stamp { followed_ms, is_vouched, .. } = stamp;
        let present =
            if is_vouched { Correction::Known(0) } else { Correction::Open { followed_ms } };
        let runs = &mut self.0;
        if runs.last().is_some_and(|(_, last)| *last == present) {
            return false;
        }
        runs.retain(|(first, _)| *first < next);
        runs.push((next, present));
        for (_, correction) in runs.iter_mut() {
            if is_vouched && let Correction::Open { followed_ms: then } = *correction {
                *correction = Correction::Known(followed_ms.saturating_sub(then));
            }
        }
        runs.dedup_by_key(|(_, correction)| *correction);
        runs.drain(..runs.len().saturating_sub(RUNS_MAX));
        true
    }

    /// The true time of a message that has `stamp` in the store, if it is known.
    pub(crate) fn time_of(&self, message: MessageId, stamp: Time) -> Option<Time> {
        match self.0.iter().rfind(|(first, _)| *first <= message.0)? {
            (_, Correction::Known(ms)) => {
                Some(Time::from_millis(stamp.as_millis().saturating_add_signed(*ms)))
            }
            _ => None,
        }
    }

    fn to_json(&self) -> Vec<u8> {
        let runs = self.0.iter().map(|(first, correction)| match correction {
            Correction::Known(ms) => (first, Some(ms)),
            Correction::Unknown | Correction::Open { .. } => (first, None),
        });
        serde_json::to_vec(&Vec::from_iter(runs)).expect("numbers are valid JSON")
    }

    fn from_json(bytes: &[u8]) -> serde_json::Result<Self> {
        let mut runs = Vec::new();
        for (first, ms) in serde_json::from_slice::<Vec<(u64, Option<i64>)>>(bytes)? {
            runs.push((first, ms.map_or(Correction::Unknown, Correction::Known)));
        }
        Ok(Self(runs))
    }
}

impl Store {
    pub(crate) fn corrections(&self) -> Result<Corrections, StoreError> {
        let Some(bytes) = self.records.get(KEY)? else { return Ok(Corrections::NONE) };
        Corrections::from_json(&bytes).map_err(|error| StoreError::Record(error.to_string()))
    }

    pub(crate) fn set_corrections(&self, corrections: &Corrections) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        writes.insert(KEY, corrections.to_json());
        writes.commit(None)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const START: i64 = 1_800_000_000_000;

    fn time(ms: i64) -> Time {
        Time::from_millis(ms.unsigned_abs())
    }

    #[test]
    fn the_sample_is_read() {
        let sample = include_bytes!("../../../testing/compat/files/clock-corrections.json");
        let corrections = Corrections::from_json(sample).unwrap();
        let times = [4, 5, 9, 12].map(|id| corrections.time_of(MessageId(id), time(START)));
        assert_eq!(times, [None, Some(time(START + 7_200_000)), Some(time(START)), None]);
    }

    proptest! {
        /// Each event is an error of the clock in hours, whether a kill precedes it, and a message.
        #[test]
        fn a_message_has_its_true_time_once_its_run_has_had_a_right_clock(
            events in prop::collection::vec((-2..=2_i64, prop::bool::weighted(0.2)), 1..40),
        ) {
            let mut corrections = Corrections::NONE;
            let mut stored = corrections.to_json();
            let mut error_at_start = 0;
            let mut unvouched = 0;
            // The stamp and the expected time of each message.
            let mut messages: Vec<(Time, Option<Time>)> = Vec::new();
            for (hours, is_killed) in events {
                let error = hours * 3_600_000;
                if is_killed {
                    corrections = Corrections::from_json(&stored).unwrap();
                    error_at_start = error;
                    unvouched = messages.len();
                }
                let stamp = Stamp {
                    time: time(START + error),
                    followed_ms: error - error_at_start,
                    is_vouched: error == 0,
                };
                if corrections.note(messages.len() as u64, stamp) {
                    stored = corrections.to_json();
                }
                messages.push((stamp.time, None));
                if stamp.is_vouched {
                    for (_, expected) in &mut messages[unvouched..] {
                        *expected = Some(time(START));
                    }
                }
                for (id, (stamp, expected)) in (0..).zip(&messages) {
                    prop_assert_eq!(corrections.time_of(MessageId(id), *stamp), *expected);
                }
            }
        }
    }
}
