//! Ledger offset: a lasting difference between the times of new commits and the node's time.
//!
//! The first commits after a halt or a clock step have the time of older checkpoints, so a
//! difference counts only if it lasts.

use weft_client::host::CLOCK_DIFFERENCE_MAX;
use weft_core::time::{Span, Time};

/// Time for which all commits must differ.
const LASTING: Span = Span::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct LedgerOffset {
    /// Steady time of the first commit that differed.
    since: Option<Time>,
    /// How far the ledger time is ahead, in milliseconds; 0 without a lasting difference.
    pub(super) lasting_ms: i64,
}

impl LedgerOffset {
    /// Notes a commit with the time `ledger`, which the node executed at its time `own`.
    pub(super) fn note(&mut self, ledger: Time, own: Time, steady: Time) {
        let offset_ms = ledger.as_millis().checked_signed_diff(own.as_millis()).unwrap_or(i64::MAX);
        if u128::from(offset_ms.unsigned_abs()) <= CLOCK_DIFFERENCE_MAX.as_millis() {
            *self = Self::default();
        } else if steady.since(*self.since.get_or_insert(steady)) >= LASTING {
            self.lasting_ms = offset_ms;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_difference_counts() {
        let (mut offset, at) = (LedgerOffset::default(), |s: u64| Time::from_millis(s * 1_000));
        let commits = [(0, 100), (101, 101), (50, 111), (60, 121), (200, 122), (123, 123)];
        let seen = commits.map(|(ledger, own)| {
            offset.note(at(ledger), at(own), at(own));
            offset.lasting_ms / 1_000
        });
        assert_eq!(seen, [0, 0, 0, -61, 78, 0]);
    }
}
