//! Extension of an agreement by halts: a later end, and more time before its timer.
//!
//! A module computes its own periods, so a later timer alone would not help. A module that reads
//! halts gets them in its input. For each other module, the clock stands still below the timer.
//!
//! Invariant: the timer runs at the end of the agreement at the latest.

use alloc::vec::Vec;

use super::{Agreement, Event};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    halt::Halt,
    time::{Span, Time},
};

/// Time before a timer or the end that counts as the period for a reaction, if the module does not
/// read halts. The released templates have this time to object by default.
pub const REACTION_PERIOD: Span = Span::from_secs(48 * 3_600);

/// The smallest step of the ledger time.
const TICK: Span = Span::from_millis(1);

/// Number of halts that a module gets.
const HALTS_MAX: usize = 16;

/// The effect of halts on an active agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extension {
    /// The end that replaces that of the specification.
    pub end: Time,
    /// Ledger time until which the timer waits, and the clock of the module stays below the timer.
    pub hold: Option<Time>,
    /// The last halts, oldest first, if the module reads halts.
    pub halts: Vec<Halt>,
    freeze: Option<Freeze>,
}

/// The limit of the clock in the period that a halt has extended. The limit outlasts a change of
/// the timer, so each of several readings or statements in that period comes in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Freeze {
    at: Time,
    until: Time,
}

impl Agreement {
    /// Last ledger time of a body: the end of the specification, or a later one after halts.
    pub fn end_in_force(&self) -> Time {
        self.extension.as_ref().map_or(self.spec.end, |extension| extension.end)
    }

    /// Ledger time after which the timer runs.
    pub fn timer_in_force(&self) -> Option<Time> {
        self.timer.map(|timer| self.extension.as_ref().and_then(|one| one.hold).unwrap_or(timer))
    }

    /// The time that the module gets at the ledger time `now`.
    pub fn clock(&self, now: Time) -> Time {
        let Some(Extension { hold, freeze, .. }) = &self.extension else { return now };
        match (self.timer, *hold) {
            // A held timer runs just after its own time, so the next period keeps its length.
            (Some(timer), Some(hold)) if now > hold => timer + TICK,
            (Some(timer), None) if now > timer => now,
            (timer, hold) => {
                let held = timer.filter(|_| hold.is_some()).map(|timer| timer.before(TICK));
                let frozen = freeze.filter(|freeze| now <= freeze.until).map(|freeze| freeze.at);
                held.into_iter().chain(frozen).fold(now, Time::min)
            }
        }
    }

    /// Applies a halt. `is_read` says whether the module reads halts.
    pub(super) fn extend(&mut self, halt: Halt, is_read: bool) {
        let due = self.timer_in_force();
        let unchanged =
            Extension { end: self.spec.end, hold: None, freeze: None, halts: Vec::new() };
        let extension = self.extension.get_or_insert(unchanged);
        extension.end = extension.end + halt.span();
        if is_read {
            extension.halts.push(halt);
            extension.halts.drain(..extension.halts.len().saturating_sub(HALTS_MAX));
            return;
        }
        let later = |due: Time| halt.extend(due.before(REACTION_PERIOD), due);
        extension.hold = due.map(later).filter(|hold| Some(*hold) > self.timer);
        let running = extension.freeze.filter(|freeze| freeze.until >= halt.from);
        let running = running.map(|freeze| Freeze { until: later(freeze.until), ..freeze });
        let new = self.timer.zip(extension.hold);
        extension.freeze =
            running.or(new.map(|(timer, until)| Freeze { at: timer.before(TICK), until }));
    }

    /// Sets the hold after the module has answered `event` in the state `before`. A period that
    /// the module begins while its clock stands still must not end sooner for that reason.
    pub(super) fn renew_hold(&mut self, before: &Self, event: &Event, now: Time) {
        let is_unchanged = *event != Event::Timer && self.timer == before.timer;
        let Some(extension) = self.extension.as_mut().filter(|_| !is_unchanged) else { return };
        extension.hold = self.timer.and_then(|timer| {
            let period = timer.since(before.clock(now)).min(REACTION_PERIOD);
            Some((now + period).min(extension.end)).filter(|hold| *hold > timer)
        });
    }

    /// Lets the clock of the module run again, when its timer has run.
    pub(super) const fn release_clock(&mut self) {
        if let Some(extension) = &mut self.extension {
            extension.hold = None;
            extension.freeze = None;
        }
    }
}

impl Encode for Extension {
    fn encode(&self, out: &mut Vec<u8>) {
        self.end.encode(out);
        encode_option(self.hold.as_ref(), out);
        encode_list(&self.halts, out);
        encode_option(self.freeze.as_ref(), out);
    }
}

impl Decode for Extension {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            end: Time::decode(reader)?,
            hold: reader.option("hold")?,
            halts: reader.list("halts", HALTS_MAX)?,
            freeze: reader.option("freeze")?,
        })
    }
}

impl Encode for Freeze {
    fn encode(&self, out: &mut Vec<u8>) {
        self.at.encode(out);
        self.until.encode(out);
    }
}

impl Decode for Freeze {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { at: Time::decode(reader)?, until: Time::decode(reader)? })
    }
}
