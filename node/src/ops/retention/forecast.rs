//! Forecast of disk use: bytes per reading, and the time until the store reaches its limit.

use std::collections::VecDeque;

use weft_core::time::{Span, Time};
use weft_storage::Space;

use super::{policy::Policy, target::StoredHistory};

/// Interval of samples. Over a shorter time, journals and compactions hide the growth.
const SAMPLE_EVERY: Span = Span::from_secs(3_600);

/// Samples kept: one day. The oldest one is evicted.
const SAMPLES_MAX: usize = 25;

/// Shortest history that gives a growth rate. A younger store consists mostly of its initial files.
const AGE_MIN: Span = SAMPLE_EVERY;

/// Fewest transactions that give an average size.
const TRANSACTIONS_MIN: u64 = 100;

/// Sizes of the store in bytes, oldest first.
#[derive(Debug, Default)]
pub(super) struct Forecast(VecDeque<(Time, u64)>);

impl Forecast {
    pub(super) fn record(&mut self, now: Time, used_bytes: u64) {
        if self.0.back().is_none_or(|(at, _)| now.since(*at) >= SAMPLE_EVERY) {
            self.0.push_back((now, used_bytes));
        }
        if self.0.len() > SAMPLES_MAX {
            self.0.pop_front();
        }
    }

    /// Extrapolates the growth of the last day. Uses the average of the stored history in the first
    /// hour, and after the store shrank. `None` if the growth is unknown or the age limit ends it.
    pub(super) fn seconds_until_full(
        &self,
        now: Time,
        policy: &Policy,
        space: &Space,
        history: &StoredHistory,
    ) -> Option<u64> {
        let used = space.used_bytes;
        let limit = policy.capacity_bytes(space);
        if used > limit {
            return Some(0);
        }
        let recent =
            self.0.front().map(|(at, bytes)| (used.saturating_sub(*bytes), now.since(*at)));
        let recent = recent.filter(|(bytes, span)| *bytes > 0 && *span >= SAMPLE_EVERY);
        let (bytes, span) = recent.or((history.age >= AGE_MIN).then_some((used, history.age)))?;
        let ms = u128::from(limit - used) * u128::from(span.as_millis());
        let ms = u64::try_from(ms.checked_div(bytes.into())?).ok()?;
        // The average rate lasts until the history has its maximum age, a recent rate until it has
        // replaced the history.
        let elapsed = if recent.is_some() { 0 } else { history.age.as_millis() };
        let ends = policy.max_age.is_some_and(|age| ms > age.as_millis().saturating_sub(elapsed));
        (!ends).then_some(ms / 1_000)
    }
}

/// Size of the store per transaction, with commits, indexes and journals.
pub(super) fn bytes_per_reading(space: &Space, history: &StoredHistory) -> Option<u64> {
    (history.transactions >= TRANSACTIONS_MIN).then(|| space.used_bytes / history.transactions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::retention::policy::tests::{MB, space};

    const DAY: u64 = 86_400;

    #[test]
    fn uses_the_stored_history_first_and_then_the_last_day() {
        let (mut forecast, policy) = (Forecast::default(), Policy::default());
        let history = StoredHistory { age: Span::from_secs(10 * DAY), ..StoredHistory::default() };
        let (start, disk) = (Time::ZERO, space(10_000, 90_000));
        let at_start =
            |policy, history| forecast.seconds_until_full(start, &policy, &disk, &history);
        assert_eq!(at_start(policy, StoredHistory::default()), None);
        let young = StoredHistory { age: Span::from_secs(600), ..history };
        assert_eq!(at_start(policy, young), None);
        assert_eq!(at_start(policy, history), Some(80 * DAY));
        let keeps = |days| Policy { max_age: Some(Span::from_secs(days * DAY)), ..policy };
        assert_eq!(at_start(keeps(89), history), None);
        assert_eq!(at_start(keeps(91), history), Some(80 * DAY));

        // One idle day, then one day with 1 GB per hour.
        let hour = |hours: u64| Time::from_millis(hours * 3_600_000);
        for at in 0..=48_u64 {
            forecast.record(hour(at), (10_000 + at.saturating_sub(24) * 1_000) * MB);
        }
        let later = |disk| forecast.seconds_until_full(hour(48), &policy, &disk, &history);
        assert_eq!(later(space(34_000, 66_000)), Some(56 * 3_600));
        assert_eq!(later(space(34_000, 9_000)), Some(0));
    }
}
