//! Clock comparison: measures the difference between the local clock and the network's time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::{Instant, sleep};
use weft_core::time::{Span, Time};

use super::{ClientError, Finality, NodeClient, status::Status};

/// Difference from the network's time above which a clock counts as wrong. Far above the error of
/// machines with NTP plus a slow response.
pub const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(10);

/// Commits after which the ledger time is current. The first commits after a standstill have the
/// time of older checkpoints.
const FRESH_COMMITS: u64 = 3;
/// Longest wait for those commits. An idle network makes about one per second.
const FRESH_WAIT: Duration = Duration::from_secs(8);

/// Age of the newest commit from which a network stands still, in milliseconds. At rest, it
/// commits once in 10 s.
const STALLED_MS: u64 = 15_000;

/// Result of a comparison of this machine's clock, a node's clock and the ledger time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClockComparison {
    /// How far the network's time is ahead, in milliseconds. `None` if that is unknown.
    pub offset_ms: Option<i64>,
    /// Whether a commit of the present has shown that time. Otherwise it is that of the node.
    pub is_witnessed: bool,
    /// Cause and next step, if the clock of the node is wrong.
    pub node_problem: Option<String>,
}

impl NodeClient {
    /// Returns how far the network's time is ahead of `now`, in milliseconds; negative if it is
    /// behind. `None` if that is unknown. See [`Self::compare_clocks`].
    pub async fn clock_offset(&self, now: impl Fn() -> Time) -> Result<Option<i64>, ClientError> {
        Ok(self.compare_clocks(now).await?.offset_ms)
    }

    /// Compares `now` with the time of a fresh commit, which is the median of the validators. A
    /// commit is fresh if one of the two clocks agrees with it, or if it was made during this call.
    pub async fn compare_clocks(
        &self,
        now: impl Fn() -> Time,
    ) -> Result<ClockComparison, ClientError> {
        let ahead = |time: u64| time.checked_signed_diff(now().as_millis()).unwrap_or(i64::MAX);
        let agree = |a: i64, b: i64| Duration::from_millis(a.abs_diff(b)) <= CLOCK_DIFFERENCE_MAX;
        let status = self.status().await?;
        let is_dated_back = is_dated_back(&status, now());
        let last = status.finality;
        let ledger = ahead(last.time);
        // The response contains whole seconds, rounded down.
        let node = self.clock().await?.map(|clock| ahead(clock.as_millis() + 500));
        let is_present = |time| agree(ahead(time), 0);
        let (offset_ms, is_witnessed) = match node {
            Some(node) if agree(node, ledger) && agree(node, 0) == agree(ledger, 0) => {
                (Some(node), true)
            }
            _ if agree(ledger, 0) => (Some(0), true),
            // Both clocks say that the commit is old. At a site they are the same clock, so only
            // further commits tell whether it is ahead.
            Some(node) if agree(node, 0) && ledger < 0 => {
                let mut fresh = None;
                if is_dated_back {
                    fresh = self.fresh_ledger_time(last, is_present).await?;
                }
                // The first commits after a halt or a common step are still old.
                if let Some((last, _)) = fresh.take_if(|(last, _)| !is_present(last.time)) {
                    fresh = self.fresh_ledger_time(last, is_present).await?;
                }
                match fresh {
                    Some((last, false)) if is_present(last.time) => (Some(node), true),
                    Some((last, false)) => (Some(ahead(last.time)), true),
                    // A ledger time that stands still would give all readings one time.
                    Some((_, true)) | None => (Some(node), false),
                }
            }
            _ => {
                let mut fresh = self.fresh_ledger_time(last, is_present).await?;
                let is_ahead = |(last, _): &(Finality, bool)| Some(ahead(last.time)) > node;
                // After the validators' clocks were set back, the ledger time stands still. The
                // first commits do not show that, because they have the times of older checkpoints.
                if let Some((last, false)) = fresh.clone().filter(is_ahead)
                    && node.is_some_and(|node| agree(node, 0))
                {
                    fresh = self.fresh_ledger_time(last, is_present).await?.or(fresh);
                }
                match fresh {
                    Some(fresh) if fresh.1 && is_ahead(&fresh) && node.is_some() => (node, false),
                    Some((last, _)) => (Some(ahead(last.time)), true),
                    None => (None, false),
                }
            }
        };
        let wrong = node.zip(offset_ms).filter(|(node, offset)| !agree(*node, *offset));
        let node_problem = wrong.map(|(node, offset)| {
            let url = self.url();
            let seconds = node.abs_diff(offset) / 1_000;
            format!("the clock of node {url} is wrong by {seconds} s; tell its operator")
        });
        Ok(ClockComparison { offset_ms, is_witnessed, node_problem })
    }

    /// Makes a site at rest commit at its usual rate for some seconds. Each wait for a ledger time
    /// needs this, because the polls of a site's own parts leave it at rest.
    pub async fn end_rest(&self) {
        let _ = self.commit(None).await;
    }

    /// Waits for commits after `before`, and returns the last unless the node replays old ones.
    /// Also returns whether their time stands still: each commit added only the minimum of 1 ms.
    /// A commit whose time `is_present` ends the wait.
    async fn fresh_ledger_time(
        &self,
        mut before: Finality,
        is_present: impl Fn(u64) -> bool,
    ) -> Result<Option<(Finality, bool)>, ClientError> {
        self.end_rest().await;
        let start = Instant::now();
        while start.elapsed() < FRESH_WAIT {
            sleep(FRESH_WAIT / 32).await;
            let Status { finality, syncing, .. } = self.status().await?;
            if is_present(finality.time) {
                return Ok(Some((finality, false)));
            } else if syncing
                || Duration::from_millis(finality.time.abs_diff(before.time)) > CLOCK_DIFFERENCE_MAX
            {
                before = finality;
            } else if finality.committed >= before.committed + FRESH_COMMITS {
                let commits = finality.committed - before.committed;
                let stands = finality.time.abs_diff(before.time) <= commits;
                return Ok(Some((finality, stands)));
            }
        }
        Ok(None)
    }
}

/// Whether the node has just made a commit that was old by its clock. Its clock is then ahead,
/// unless the network ends a halt.
fn is_dated_back(status: &Status, now: Time) -> bool {
    let Finality { time, made_at, .. } = status.finality;
    let lead_ms = made_at.saturating_sub(time).saturating_sub(status.rest_lag_ms);
    now.as_millis().saturating_sub(made_at) <= STALLED_MS
        && Duration::from_millis(lead_ms) > CLOCK_DIFFERENCE_MAX
}

/// Describes a wrong clock, given how far the network's time is ahead; `None` if the clock is
/// right.
pub fn clock_problem(offset_ms: i64) -> Option<String> {
    let difference = Duration::from_millis(offset_ms.unsigned_abs());
    let direction = if offset_ms > 0 { "behind" } else { "ahead of" };
    (difference > CLOCK_DIFFERENCE_MAX).then(|| {
        let seconds = difference.as_secs();
        format!("the clock of this machine is {seconds} s {direction} the network's")
    })
}

/// System clock of this machine; the Unix epoch if the clock is set to an earlier time.
pub fn machine_time() -> Time {
    to_time(SystemTime::now())
}

/// Time since the start of this machine. It includes suspends, and no step of the system clock.
#[cfg(any(target_os = "linux", target_os = "macos"))]
pub fn machine_uptime() -> Span {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    // On macOS this clock counts suspends, and the clock of `Instant` does not.
    #[cfg(target_os = "macos")]
    let clock = rustix::time::ClockId::Monotonic;
    let time = rustix::time::clock_gettime(clock);
    Span::from_millis(time.tv_sec.unsigned_abs() * 1_000 + time.tv_nsec.unsigned_abs() / 1_000_000)
}

/// Time since the first call. It includes no step of the system clock.
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
pub fn machine_uptime() -> Span {
    static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    let elapsed = START.get_or_init(std::time::Instant::now).elapsed();
    Span::from_millis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

/// Converts a system time; the Unix epoch for an earlier one.
pub(crate) fn to_time(system: SystemTime) -> Time {
    let since = system.duration_since(UNIX_EPOCH).unwrap_or_default();
    Time::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_differences_in_both_directions_are_reported() {
        assert_eq!((clock_problem(10_000), clock_problem(-10_000)), (None, None));
        assert!(clock_problem(11_500).unwrap().contains("11 s behind"));
        assert!(clock_problem(-3_600_000).unwrap().contains("3600 s ahead of"));
    }
}
