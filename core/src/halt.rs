//! Halts: gaps in ledger time, which use up no period for a reaction (docs/spec/ledger.md).
//!
//! Invariant: halts extend periods by at most [`ALLOWANCE_MAX`] at once, and by a quarter of the
//! time in the long run. So each deadline passes, also on a network that halts again and again.
//!
//! Left out on purpose: the periods of each object (`machine/execution/ledger/halts.rs`).

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    time::{Span, Time},
};

/// Longest time between two commits that is no halt.
pub const GAP_MAX: Span = Span::from_secs(600);

/// Longest extension of a period by one halt.
pub const ALLOWANCE_MAX: Span = Span::from_secs(90 * 24 * 3_600);

/// Ledger time that restores 1 ms of the allowance, in ms.
const REFILL_MS: u64 = 4;

/// Number of halts that the ledger lists.
const LISTED_MAX: usize = 256;

/// Longest time before a halt that the first commits after the halt can have.
const STALE_MAX: Span = Span::from_secs(60);

/// The time between two consecutive commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Halt {
    /// Time of the commit before the halt.
    pub from: Time,
    /// Time of the commit after the halt.
    pub to: Time,
}

/// The last halts. The first halt or counted stream creates this object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halts {
    since: Time,
    /// The allowance that the last halt has left.
    allowance: Span,
    listed: Vec<Halt>,
}

impl Halt {
    /// The length of the halt.
    pub const fn span(self) -> Span {
        self.to.since(self.from)
    }

    /// The new end of the period from `start` to `end`: later by the part that the halt covers.
    pub fn extend(self, start: Time, end: Time) -> Time {
        if end < self.from { end } else { end + self.to.since(start.max(self.from)) }
    }
}

impl Halts {
    /// Creates an empty list that is complete from `since` on.
    pub const fn new(since: Time) -> Self {
        Self { since, allowance: ALLOWANCE_MAX, listed: Vec::new() }
    }

    /// Ledger time from which the list is complete.
    pub const fn since(&self) -> Time {
        self.since
    }

    /// The halts, oldest first.
    pub fn listed(&self) -> &[Halt] {
        &self.listed
    }

    /// Adds a halt. Returns its part that extends periods: its end, as far as the allowance lasts.
    pub fn add(&mut self, halt: Halt) -> Halt {
        let elapsed = halt.to.since(self.listed.last().map_or(halt.to, |last| last.to));
        let refilled = self.allowance.as_millis() + elapsed.as_millis() / REFILL_MS;
        let allowance = Span::from_millis(refilled).min(ALLOWANCE_MAX);
        let counted = halt.span().min(allowance);
        self.allowance = Span::from_millis(allowance.as_millis() - counted.as_millis());
        self.listed.push(halt);
        if self.listed.len() > LISTED_MAX {
            self.since = self.listed.remove(0).to;
        }
        Halt { from: halt.to.before(counted), to: halt.to }
    }

    /// The end of the halt after which a commit with this `time` can have been made. The first
    /// commits after a halt have the time before it.
    pub fn restart_after(&self, time: Time) -> Option<Time> {
        let follows = |halt: &&Halt| (halt.from.before(STALE_MAX)..=halt.from).contains(&time);
        self.listed.iter().find(follows).map(|halt| halt.to)
    }
}

impl Encode for Halt {
    fn encode(&self, out: &mut Vec<u8>) {
        self.from.encode(out);
        self.to.encode(out);
    }
}

impl Decode for Halt {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { from: Time::decode(reader)?, to: Time::decode(reader)? })
    }
}

impl Encode for Halts {
    fn encode(&self, out: &mut Vec<u8>) {
        self.since.encode(out);
        self.allowance.as_millis().to_le_bytes().encode(out);
        encode_list(&self.listed, out);
    }
}

impl Decode for Halts {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            since: Time::decode(reader)?,
            allowance: Span::from_millis(reader.u64()?),
            listed: reader.list("halts", LISTED_MAX)?,
        })
    }
}
