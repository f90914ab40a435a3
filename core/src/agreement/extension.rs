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
/// read halts.
pub const REACTION_PERIOD: Span = Span::from_secs(24 * 3_600);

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
}

impl Agreement {
    /// Last ledger time of a body: the end of the specification, or a later one after halts.
    pub fn end_in_force(&self) -> Time {
        self.extension.as_ref().map_or(self.spec.end, |extension| extension.end)
    }

    /// Ledger time after which the timer runs.
    pub fn timer_in_force(&self) -> Option<Time> {
        self.timer.map(|timer| self.hold().unwrap_or(timer))
    }

    /// The time that the module gets at the ledger time `now`.
    pub fn clock(&self, now: Time) -> Time {
        match self.timer.zip(self.hold()) {
            Some((timer, hold)) if now <= hold => now.min(timer.before(Span::from_millis(1))),
            _ => now,
        }
    }

    fn hold(&self) -> Option<Time> {
        self.extension.as_ref()?.hold
    }

    /// Applies a halt. `is_read` says whether the module reads halts.
    pub(super) fn extend(&mut self, halt: Halt, is_read: bool) {
        let end = self.end_in_force() + halt.span();
        let timer = self.timer_in_force().filter(|timer| !is_read && *timer > halt.from);
        let hold = timer.map(|timer| halt.extend(timer.before(REACTION_PERIOD), timer));
        let hold = hold.filter(|hold| Some(*hold) > self.timer);
        let mut halts = self.extension.take().map(|before| before.halts).unwrap_or_default();
        halts.extend(is_read.then_some(halt));
        if halts.len() > HALTS_MAX {
            halts.remove(0);
        }
        self.extension = Some(Extension { end, hold, halts });
    }

    /// Sets the hold after the module has answered `event` in the state `before`. A period that
    /// the module begins while its clock stands still must not end sooner for that reason.
    pub(super) fn renew_hold(&mut self, before: &Self, event: &Event, now: Time) {
        let clock = before.clock(now);
        let is_unchanged = *event != Event::Timer && self.timer == before.timer;
        let Some(extension) = self.extension.as_mut().filter(|_| !is_unchanged) else { return };
        extension.hold = self.timer.and_then(|timer| {
            let hold = (now + timer.since(clock).min(REACTION_PERIOD)).min(extension.end);
            (hold > timer).then_some(hold)
        });
    }
}

impl Encode for Extension {
    fn encode(&self, out: &mut Vec<u8>) {
        self.end.encode(out);
        encode_option(self.hold.as_ref(), out);
        encode_list(&self.halts, out);
    }
}

impl Decode for Extension {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            end: Time::decode(reader)?,
            hold: reader.option("hold")?,
            halts: reader.list("halts", HALTS_MAX)?,
        })
    }
}
