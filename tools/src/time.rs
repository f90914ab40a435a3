//! Timestamps for people, in UTC, and the correction of a wrong local clock.

use std::time::Duration;

use weft_client::host::{
    CLOCK_DIFFERENCE_MAX, NodeClient, clock_problem, machine_time, machine_uptime,
};
use weft_core::time::Time;

use crate::output::Output;

/// Milliseconds since 1970 by the clock of this machine.
pub fn now_ms() -> u64 {
    machine_time().as_millis()
}

/// The time of the network: the system clock, unless that was found to be wrong.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CorrectedClock {
    /// The network's time at the start of this machine, in milliseconds. The uptime counts from
    /// there, so that a later correction of the system clock is not added twice.
    boot_ms: Option<u64>,
    /// The start of this machine by its system clock at the comparison, in milliseconds.
    compared_boot_ms: i64,
}

impl CorrectedClock {
    pub(crate) fn now(self) -> Time {
        self.boot_ms.map_or_else(machine_time, |boot| Time::from_millis(boot) + machine_uptime())
    }

    /// Compares the clocks again if the system clock has stepped since the last comparison. A
    /// command that runs for long calls this before it dates a reading.
    pub(crate) async fn follow_step(&mut self, node: &NodeClient, output: Output) {
        let step = Duration::from_millis(system_boot_ms().abs_diff(self.compared_boot_ms));
        if step > CLOCK_DIFFERENCE_MAX {
            *self = clock_correction(node, output).await;
        }
    }
}

fn system_boot_ms() -> i64 {
    now_ms().wrapping_sub(machine_uptime().as_millis()).cast_signed()
}

/// Compares the clock of this machine with the time of the network. Prints a note if the clock is
/// wrong.
pub(crate) async fn clock_correction(node: &NodeClient, output: Output) -> CorrectedClock {
    let clock = CorrectedClock { boot_ms: None, compared_boot_ms: system_boot_ms() };
    let compared = node.compare_clocks(machine_time).await.unwrap_or_default();
    compared.node_problem.iter().for_each(|problem| output.note(problem));
    let offset_ms = compared.offset_ms.unwrap_or(0);
    let Some(problem) = clock_problem(offset_ms) else { return clock };
    output.note(&format!(
        "{problem}: readings get the time of the network; synchronize the clock by NTP"
    ));
    let now = now_ms().saturating_add_signed(offset_ms);
    CorrectedClock { boot_ms: Some(now.saturating_sub(machine_uptime().as_millis())), ..clock }
}

/// A duration in milliseconds.
pub fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in the largest unit that gives at least 2.
pub(crate) fn span(ms: u64) -> String {
    let seconds = ms / 1_000;
    let (unit, name) = match seconds {
        0..120 => (1, "s"),
        120..7_200 => (60, "minutes"),
        7_200..172_800 => (3_600, "hours"),
        _ => (86_400, "days"),
    };
    format!("{} {name}", (seconds + unit / 2) / unit)
}

/// Time of day, such as `09:02:03.045`.
pub(crate) fn clock(time_ms: u64) -> String {
    let day = time_ms % 86_400_000;
    let (seconds, millis) = (day / 1_000, day % 1_000);
    let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    format!("{hour:02}:{minute:02}:{second:02}.{millis:03}")
}

/// Date and time of day, such as `2026-11-26 09:02:03.045 UTC`.
pub(crate) fn date(time_ms: u64) -> String {
    // Howard Hinnant's `civil_from_days`: years begin in March, so the leap day comes last.
    let days = time_ms / 86_400_000 + 719_468;
    let (era, day_of_era) = (days / 146_097, days % 146_097);
    let year = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
    let from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * from_march + 2) / 5 + 1;
    let month = if from_march < 10 { from_march + 3 } else { from_march - 9 };
    let year = year + era * 400 + u64::from(month <= 2);
    format!("{year:04}-{month:02}-{day:02} {} UTC", clock(time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_formats_utc_time_of_day() {
        assert_eq!(clock(0), "00:00:00.000");
        assert_eq!(clock(1_794_819_723_045), "09:02:03.045");
    }

    #[test]
    fn date_matches_the_gregorian_calendar() {
        assert_eq!(date(0), "1970-01-01 00:00:00.000 UTC");
        assert_eq!(date(951_782_400_000), "2000-02-29 00:00:00.000 UTC");
        assert_eq!(date(1_794_819_723_045), "2026-11-16 09:02:03.045 UTC");
    }
}
