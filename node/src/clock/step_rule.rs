//! Step rule: decides which steps of the system clock the time of a node follows.
//!
//! The ledger time never goes back, so a wrong forward step would expire everything for good. The
//! rule compares the system clock with the uptime, which no step changes. All offsets are
//! differences between a time and the uptime, in milliseconds.
//!
//! Invariant: the time is at most [`STEP_MAX`] ahead of the last trusted one plus the uptime since.
//! Trusted are the system clock at the start, a confirmation, and a ledger time that others caused.

use serde::{Deserialize, Serialize};
use weft_api::CLOCK_DIFFERENCE_MAX;
use weft_core::time::{Span, Time};

/// Sum of the forward steps that a node follows without its operator.
pub(super) const STEP_MAX: Span = Span::from_secs(24 * 3_600);
/// Smallest change that counts as a step, in milliseconds.
pub(super) const STEP_MIN_MS: u64 = 1_000;
/// Lead of the ledger over all times of this node from which others must have caused it.
const FOREIGN_LEAD_MS: i64 = 3_600_000;

/// The clocks of the machine at one instant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) system: Time,
    pub(super) uptime: Span,
}

impl Sample {
    fn offset_of(self, time: Time) -> i64 {
        time.as_millis().checked_signed_diff(self.uptime.as_millis()).unwrap_or(i64::MAX)
    }
}

/// The state with which a refusal outlasts a restart.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Refusal {
    /// Time of the node, in ms since the Unix epoch.
    time: u64,
    /// Uptime of the machine at that time.
    uptime_ms: u64,
    /// Sum of the steps that the node had followed.
    followed_ms: u64,
}

#[derive(Debug)]
pub(super) struct StepRule {
    /// Offset of the node's time.
    offset: i64,
    trusted: i64,
    /// The highest offset that can have reached the ledger through this node.
    peak: i64,
}

impl StepRule {
    /// Trusts the system clock, unless an earlier run has refused it. `ledger` is the time of the
    /// last commit.
    pub(super) fn start(sample: Sample, refusal: Option<Refusal>, ledger: Time) -> Self {
        let (time, followed_ms) = refusal.map_or((sample.system, 0), |refusal| {
            // With or without a reboot, at least this time has passed.
            let uptime_ms = sample.uptime.as_millis();
            let passed = uptime_ms.checked_sub(refusal.uptime_ms).unwrap_or(uptime_ms);
            (Time::from_millis(refusal.time.saturating_add(passed)), refusal.followed_ms)
        });
        let offset = sample.offset_of(time);
        let offset_max = sample.offset_of(sample.system);
        let trusted = offset.saturating_sub_unsigned(followed_ms).min(offset_max);
        // An earlier run of this node can have caused a lead within the bound.
        let ledger = sample.offset_of(ledger);
        let rule = Self { offset, trusted, peak: offset };
        if rule.allows(ledger) { Self { peak: offset.max(ledger), ..rule } } else { rule }
    }

    /// Follows the system clock within the bound. `ledger` is the time of the last commit. Returns
    /// the step of the node's time, in milliseconds.
    pub(super) fn follow(&mut self, sample: Sample, ledger: Time) -> i64 {
        let before = self.offset;
        let shown = sample.offset_of(sample.system);
        let ledger = sample.offset_of(ledger);
        if !self.allows(shown) && ledger > self.peak.saturating_add(FOREIGN_LEAD_MS) {
            self.trusted = ledger;
        }
        self.offset = if self.allows(shown) { shown } else { before.max(self.trusted) };
        self.peak = self.peak.max(self.offset);
        // The ledger confirms a clock that was set back.
        if u128::from(ledger.abs_diff(self.offset)) <= CLOCK_DIFFERENCE_MAX.as_millis() {
            self.trusted = self.trusted.min(self.offset);
            self.peak = self.offset;
        }
        self.offset.saturating_sub(before)
    }

    const fn allows(&self, offset: i64) -> bool {
        offset <= self.trusted.saturating_add_unsigned(STEP_MAX.as_millis() + STEP_MIN_MS)
    }

    /// The time of the node.
    pub(super) const fn time(&self, sample: Sample) -> Time {
        Time::from_millis(sample.uptime.as_millis().saturating_add_signed(self.offset))
    }

    pub(super) fn refusal(&self, sample: Sample) -> Option<Refusal> {
        (self.time(sample) < sample.system).then(|| Refusal {
            time: self.time(sample).as_millis(),
            uptime_ms: sample.uptime.as_millis(),
            followed_ms: self.offset.abs_diff(self.trusted),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    const YEAR: i64 = 365 * 24 * HOUR;
    const NOW: i64 = 56 * YEAR;

    /// A machine with the only validator of a network.
    struct Host {
        rule: StepRule,
        system: i64,
        uptime: i64,
        ledger: i64,
    }

    impl Host {
        fn new(system: i64, ledger: i64) -> Self {
            let rule = StepRule::start(sample(system, HOUR), None, time(ledger));
            Self { rule, system, uptime: HOUR, ledger }
        }

        /// Returns by how many hours the node's time is behind the system clock.
        fn step(&mut self, by: i64) -> i64 {
            self.system += by;
            let (sample, ledger) = (sample(self.system, self.uptime), time(self.ledger));
            self.rule.follow(sample, ledger);
            let time = i64::try_from(self.rule.time(sample).as_millis()).unwrap();
            self.ledger = self.ledger.max(time);
            (self.system - time) / HOUR
        }

        fn pass(&mut self, by: i64) -> i64 {
            self.uptime += by;
            self.step(by)
        }

        /// Stops the node, changes the clocks, and starts it.
        fn restart(&mut self, by: i64, uptime: i64) -> i64 {
            let refusal = self.rule.refusal(sample(self.system, self.uptime));
            (self.system, self.uptime) = (self.system + by, uptime);
            self.rule = StepRule::start(sample(self.system, uptime), refusal, time(self.ledger));
            self.step(0)
        }
    }

    fn time(ms: i64) -> Time {
        Time::from_millis(ms.try_into().unwrap())
    }

    fn sample(system: i64, uptime: i64) -> Sample {
        Sample { system: time(system), uptime: time(uptime).since(Time::ZERO) }
    }

    #[test]
    fn no_sequence_of_steps_moves_the_ledger_beyond_the_bound() {
        let steps = [-YEAR, -20 * HOUR, HOUR, 10 * HOUR, 23 * HOUR, 25 * HOUR, YEAR];
        for mut choice in 0..steps.len().pow(5) {
            let mut host = Host::new(NOW, NOW);
            for _ in 0..5 {
                let behind = host.step(steps[choice % steps.len()]);
                assert_eq!(behind == 0, host.system <= NOW + 24 * HOUR);
                choice /= steps.len();
            }
            assert!(host.ledger <= NOW + 24 * HOUR);
            assert_eq!(host.step(NOW - host.system), 0, "the steps were taken back");
        }
    }

    #[test]
    fn a_restart_does_not_turn_an_own_lead_into_a_foreign_one() {
        let mut host = Host::new(NOW, NOW);
        assert_eq!([host.step(23 * HOUR), host.restart(-23 * HOUR, HOUR)], [0, 0]);
        assert_eq!(host.step(46 * HOUR), 46);
    }

    #[test]
    fn time_that_passes_is_no_step() {
        let mut host = Host::new(NOW, NOW);
        assert_eq!([host.pass(YEAR), host.step(24 * HOUR), host.step(HOUR)], [0, 0, 1]);
        assert_eq!(host.pass(YEAR), 1);
    }

    #[test]
    fn a_refusal_outlasts_restarts_until_the_step_is_taken_back() {
        let mut host = Host::new(NOW, NOW);
        assert_eq!([host.step(20 * HOUR), host.step(10 * HOUR)], [0, 10]);
        assert_eq!(host.restart(HOUR, 2 * HOUR), 10);
        assert_eq!(host.restart(HOUR, HOUR), 10, "a reboot");
        assert_eq!(host.restart(100 * HOUR, HOUR), 110, "a further step");
        assert_eq!(host.restart(72 * HOUR - 110 * HOUR, 73 * HOUR), 0, "a halt, and a right clock");
        assert_eq!(host.restart(YEAR, HOUR), 0, "a halt without a refusal");
    }

    #[test]
    fn the_ledger_confirms_steps_in_both_directions() {
        assert_eq!(Host::new(HOUR, NOW).step(NOW), 0, "the first answer of NTP");

        let mut host = Host::new(NOW, NOW);
        assert_eq!(host.step(72 * HOUR), 72);
        host.ledger = host.system;
        assert_eq!(host.step(0), 0, "the other validators have accepted the step");

        let mut host = Host::new(NOW + YEAR, NOW);
        assert_eq!([host.step(-YEAR), host.step(48 * HOUR)], [0, 48]);
    }
}
