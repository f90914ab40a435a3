//! Health check of the clocks: a refused step, or a ledger time that differs.

use super::{Check, HealthSnapshot};

impl HealthSnapshot<'_> {
    /// A ledger time that is ahead passes with its next step: after a clock was set back, only
    /// waiting helps, and a load balancer must not remove all nodes meanwhile.
    pub(super) fn clock(&self) -> Check {
        if let Some(refusal) = self.clocks.refusal_text() {
            return Check::failed("clock", refusal);
        }
        let offset_ms = self.clocks.ledger_offset_ms;
        let seconds = offset_ms.unsigned_abs() / 1_000;
        if offset_ms > 0 {
            let detail = format!(
                "the ledger time is {seconds} s ahead of the system clock; synchronize the clock \
                 by NTP; if it is right, the ledger time stands still until the clock reaches it"
            );
            return Check::passed("clock", detail);
        }
        // The checks `sync` and `finality` report old commits.
        let is_current = self.status.sync.is_none()
            && self.behind().is_none()
            && self.now.since(self.committed_at) <= self.commit_pause_max;
        if offset_ms < 0 && is_current {
            let detail = format!(
                "the ledger time is {seconds} s behind the system clock; synchronize the clock by \
                 NTP; if it is right, check /readyz of the validators"
            );
            return Check::failed("clock", detail);
        }
        Check::passed("clock", "the node follows the system clock")
    }
}
