//! Count of sequences: the next sequence of a poster, and counters that programs have stored.
//!
//! Invariant: no counter from before a restart of the sequences uses them up again.

use weft_core::units::Sequence;

use super::Poster;

/// Largest lead of a counter that bodies in flight explain.
const LEAD_MAX: u64 = 1 << 32;

impl Poster {
    /// Continues at sequence `next` if that is higher than the node's. Bodies that were posted
    /// through another node may not have reached this node yet. After a change of the key has
    /// lowered the sequences of the account, a `next` far above the node's is ignored.
    pub async fn count_from(&self, next: Sequence) {
        let mut count = self.count.lock().await;
        if self.restart.is_none() || next.0.saturating_sub(count.next.0) <= LEAD_MAX {
            count.next = count.next.max(next);
        }
    }

    /// Returns the sequence of the next reading.
    pub async fn next_sequence(&self) -> Sequence {
        self.count.lock().await.next
    }
}
