//! Restarts of sequences: a change of the account's key lowers sequences above the ledger time.
//!
//! Invariant: the queue follows only a fall from above the ledger time. A gateway never counts so
//! far by itself, so a node that lags cannot make the gateway repeat its sequences.

use weft_core::{replay::SequenceRestart, time::Span, units::Sequence};

use super::Sender;
use crate::queue::StoreError;

/// Time by which the ledger can be ahead of the corrected clock of the gateway.
const CLOCK_TOLERANCE: Span = Span::from_secs(600);

impl Sender {
    /// Whether `sequence` dates from before a restart of an account that continues at `next`.
    pub(super) fn is_before_restart(&self, sequence: Sequence, next: Sequence) -> bool {
        let limit = SequenceRestart::next_max(self.clock.date(self.clock.now()) + CLOCK_TOLERANCE);
        next <= limit && sequence > limit
    }

    /// Continues the queue at `next` after a restart. Returns whether there was one. Blocks then.
    pub(super) fn follow_restart(&self, next: Sequence) -> Result<bool, StoreError> {
        let before = self.store.next_sequence();
        if !self.is_before_restart(before, next) {
            return Ok(false);
        }
        let mut writes = self.store.write_batch();
        writes.restart_sequences(next);
        writes.commit(None)?;
        tracing::warn!(
            before = before.0,
            next = next.0,
            "a change of the key has lowered the account's sequences"
        );
        Ok(true)
    }
}
