//! Plausibility of device clocks: the ledger time replaces a time that cannot be right.
//!
//! The time of a commit is a lower bound. After a standstill of finality, the first commits have
//! the time at which the standstill began, and contain the readings of the whole standstill. A
//! device time is therefore compared with the *confirmation time*: the time of a later commit.

use std::cell::OnceCell;

use weft_core::time::{Span, Time};

/// Longest time by which a reading can be dated after the confirmation time of its commit.
pub const CLOCK_AHEAD_MAX: Span = Span::from_secs(3_600);

/// Start of the year 2000. An earlier time comes from a clock that was never set.
pub(crate) const TIME_MIN: Time = Time::from_millis(946_684_800_000);

/// Ledger times of the commit of a reading.
#[derive(Clone, Copy)]
pub struct CommitClock<'a> {
    /// Time of the commit.
    pub committed: Time,
    /// Returns the confirmation time, if the later commit exists. Most readings do not need it.
    pub confirmed: &'a dyn Fn() -> Option<Time>,
}

impl CommitClock<'_> {
    /// Calls `decode` with the correction of device times. `None` if a correction needed the
    /// confirmation time before that time exists.
    pub(crate) fn apply<T>(self, decode: impl FnOnce(&dyn Fn(Time) -> Time) -> T) -> Option<T> {
        let confirmed = OnceCell::new();
        let decoded = decode(&|time| {
            let allows = |ledger: Time| time <= ledger + CLOCK_AHEAD_MAX;
            let is_plausible = time >= TIME_MIN
                && (allows(self.committed)
                    || confirmed.get_or_init(self.confirmed).is_some_and(allows));
            if is_plausible { time } else { self.committed }
        });
        (confirmed.get() != Some(&None)).then_some(decoded)
    }
}
