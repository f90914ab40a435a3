//! Early reports: a period that was delivered under a clock that was ahead is delivered again.
//!
//! The site sees only that its clock is before the end of a delivered period. The clock can also
//! be wrong now, and then the reports arrive twice, which is better than a thaw in no report.

use std::time::Duration;

use jiff::tz::TimeZone;
use tokio::time::Instant;
use weft_api::machine_time;

use super::state::{Progress, Schedule, Schedules};
use crate::site::Site;

/// Lead of the reports over the clock up to which they are taken back at once, in ms.
const LEAD_MAX_MS: u64 = 24 * 3_600_000;

/// Time for which a greater lead must last. A clock that is months behind until its first answer
/// from NTP would otherwise repeat all reports of those months.
const LASTING: Duration = Duration::from_secs(3_600);

#[derive(Default)]
pub(super) struct EarlyReports {
    /// The first look that found the present lead.
    seen_at: Option<Instant>,
}

impl EarlyReports {
    /// Makes each period due again that was delivered, but is not over.
    pub(super) fn take_back(&mut self, site: &Site) {
        let file = &site.scheduled_reports.state;
        let now = machine_time().as_millis();
        let zone = site.time_zone();
        let ledger = site.node.last_commit().map_or(u64::MAX, |(time, _)| time.as_millis());
        if !rewind(&mut Schedules::clone(&file.get()), now, ledger, u64::MAX, &zone) {
            self.seen_at = None;
            return;
        }
        let has_lasted = self.seen_at.get_or_insert_with(Instant::now).elapsed() >= LASTING;
        let lead_max_ms = if has_lasted { u64::MAX } else { LEAD_MAX_MS };
        match file.update(|state| Ok(rewind(state, now, ledger, lead_max_ms, &zone))) {
            Ok(true) => tracing::warn!("the clock went back, so early reports will be repeated"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "cannot take back early reports"),
        }
    }
}

/// Returns whether a destination was ahead of `now`, by at most `lead_max_ms`. `ledger` is the
/// time of the newest commit.
fn rewind(state: &mut Schedules, now: u64, ledger: u64, lead_max_ms: u64, zone: &TimeZone) -> bool {
    let mut has_changed = false;
    for schedule in state.schedules.values_mut() {
        // Such a clock is behind, as one that starts in 1970.
        if now.saturating_add(LEAD_MAX_MS) < schedule.created.min(ledger) {
            continue;
        }
        let present = schedule.every.period_at(now, zone).times.start;
        let mut deliveries = std::mem::take(&mut schedule.deliveries);
        for progress in deliveries.iter_mut().map(|delivery| &mut delivery.progress) {
            let lead_ms = delivered_until(schedule, progress, zone).saturating_sub(now);
            if (1..=lead_max_ms).contains(&lead_ms) {
                progress.rewind(present.min(progress.next));
                has_changed = true;
            }
        }
        schedule.deliveries = deliveries;
    }
    has_changed
}

/// The end of the last period of which a destination has any report, in ms.
fn delivered_until(schedule: &Schedule, progress: &Progress, zone: &TimeZone) -> u64 {
    if progress.sent == 0 { progress.next } else { schedule.period(progress, zone).times.end }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn only_a_period_that_is_not_over_is_taken_back() {
        let zone = TimeZone::UTC;
        let text = include_str!("../../../testing/compat/files/report-schedules.toml");
        let mut sent: Schedules = toml::from_str(text).unwrap();
        let schedule = sent.schedules.get_mut("haccp").unwrap();
        let period = schedule.every.period_at(schedule.created + 2_400 * HOUR_MS, &zone);
        let [whole, partial] = &mut schedule.deliveries[..] else { panic!("two destinations") };
        let before = Progress { next: period.times.start, ..Progress::default() };
        whole.progress = before.after(&period, 2, 0, 2);
        partial.progress = before.after(&period, 1, 0, 2);

        let end = period.times.end;
        for (now, lead_max_ms, is_early) in [
            (end, u64::MAX, false),
            (end - 20 * HOUR_MS, LEAD_MAX_MS, true),
            (end - 200 * HOUR_MS, LEAD_MAX_MS, false),
            (end - 200 * HOUR_MS, u64::MAX, true),
            (HOUR_MS, u64::MAX, false),
        ] {
            let mut state = sent.clone();
            assert_eq!(rewind(&mut state, now, end, lead_max_ms, &zone), is_early, "{now}");
            let again = Progress { rewinds: Some(1), ..before.clone() };
            for delivery in &state.schedules["haccp"].deliveries {
                assert_eq!(delivery.progress == again, is_early);
            }
            assert!(!rewind(&mut state, now, end, lead_max_ms, &zone), "once");

            // A restore of the earlier state keeps the period due.
            let mut restored = sent.clone();
            restored.catch_up(&state);
            assert_eq!(restored, state);
        }
        let now = sent.schedules["haccp"].created - 9_000 * HOUR_MS;
        assert!(rewind(&mut sent, now, now, u64::MAX, &zone), "created under a wrong clock");
    }
}
