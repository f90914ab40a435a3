//! Outcome timeout: the time for which `weft-sdk` waits for a signed body at these nodes.

use std::time::Duration;

use super::NodeClient;

/// Longest timeout, so that no deadline overflows. A longer one is cut.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

impl NodeClient {
    /// Sets the time after which `weft-sdk` reports a signed body as open. `None` selects the
    /// default of each operation. Single requests keep their own timeouts.
    #[must_use]
    pub fn with_outcome_timeout(self, timeout: Option<Duration>) -> Self {
        Self { outcome_timeout: timeout.map(|timeout| timeout.min(TIMEOUT_MAX)), ..self }
    }

    /// Returns the time of [`Self::with_outcome_timeout`].
    pub const fn outcome_timeout(&self) -> Option<Duration> {
        self.outcome_timeout
    }
}
