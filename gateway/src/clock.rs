//! Gateway clock: tracks clock steps and the offset from the network's time.
//!
//! Message ages and quotas use the clock of this machine. Readings are dated with the network's
//! time if that clock is wrong. It may start in 1970 and be set after the first readings arrived.
//!
//! A step of a clock that was wrong, such as the first response of NTP, corrects earlier timestamps
//! and the offset. A step of a clock that was right is ignored until the network's time confirms
//! it, so that a wrong step ends no login and no session, and deletes nothing.
//!
//! Invariant: a reading is never dated by a clock that is known to be wrong. If the correct time
//! cannot be derived, the reading has time 0, which the protocol defines as "no clock".

use std::fmt;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use weft_api::{CLOCK_DIFFERENCE_MAX, clock_problem, machine_time, machine_uptime};
use weft_core::time::{Span, Time};

use crate::hosted::{CertainTime, Host};

/// 2001-01-01. Clocks that were never set start in 1970, 1980 or 2000.
const SET_SINCE: Time = weft_formats::signed::CLOCK_SET_SINCE;

/// Generous bound on the error of a measured offset. A commit is some seconds old when it is seen.
const OFFSET_ERROR_MAX: Span = Span::from_secs(60);

/// Smallest change of the system clock that counts as a step, in milliseconds.
const STEP_MIN_MS: u64 = 1_000;

/// Clock of a gateway. All clones share their state.
#[derive(Clone, Default)]
pub struct Clock {
    state: Arc<Mutex<State>>,
    certain_time: Option<Arc<CertainTime>>,
    is_synchronised: Option<fn() -> bool>,
}

/// The time for new messages, with the state of the clock at that instant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) time: Time,
    /// Sum of the steps that the clock has followed.
    pub(crate) followed_ms: i64,
    /// Whether a time service vouches for the time, and the network does not contradict it.
    pub(crate) is_vouched: bool,
}

/// The time at which the queue was loaded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// As the clock showed it then.
    pub(crate) shown: Time,
    /// With the steps that the clock has followed since.
    pub(crate) corrected: Time,
}

/// The time for a device without a clock.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TimeAnswer {
    /// The network's time, in ms since the Unix epoch.
    time: u64,
}

/// The network's time at the arrival of a waiting message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    pub(crate) time: Time,
    /// Against this time, that of the device is judged.
    pub(crate) latest: Time,
    /// The same for the times inside of the payload.
    pub(crate) payload_latest: Time,
}

impl Arrival {
    pub(crate) const fn at(time: Time) -> Self {
        Self { time, latest: time, payload_latest: time }
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

/// All values are in milliseconds.
#[derive(Debug, Default)]
struct State {
    /// Simulated advance.
    ahead: u64,
    /// Offset of the network's time from this clock, once measured.
    offset: Option<i64>,
    /// Whether a commit of the present has shown the network's time since the start.
    is_witnessed: bool,
    /// Difference between system time and uptime at the last reading.
    boot: Option<i64>,
    /// Sum of the steps of the system clock that this clock has not followed.
    ignored: i64,
    /// Sum of the steps that this clock has followed.
    followed: i64,
    /// The value of `followed` at the last call of [`Clock::take_step`].
    taken: i64,
    /// Whether the system clock has stepped since the last comparison began.
    has_stepped: bool,
    /// Whether the comparison after a step has not ended.
    is_comparing: bool,
}

impl State {
    /// Detects a step of the system clock, and returns the time of this clock.
    fn read(&mut self, system: Time, uptime: Span) -> Time {
        let boot = system.as_millis().checked_signed_diff(uptime.as_millis()).unwrap_or(i64::MAX);
        let step_ms = self.boot.replace(boot).map_or(0, |before| boot.saturating_sub(before));
        if step_ms.unsigned_abs() >= STEP_MIN_MS {
            tracing::info!(step_ms, "system clock was set");
            self.has_stepped = true;
            self.ignored = self.ignored.saturating_add(step_ms);
            if self.offset.is_none_or(is_large) {
                self.follow(step_ms);
            }
        }
        let time = system.as_millis().saturating_add(self.ahead);
        Time::from_millis(time.saturating_sub_signed(self.ignored))
    }

    fn follow(&mut self, step_ms: i64) {
        self.ignored = self.ignored.saturating_sub(step_ms);
        self.followed = self.followed.saturating_add(step_ms);
        self.offset = self.offset.map(|offset| offset.saturating_sub(step_ms));
    }

    /// Sets the offset from the system clock. Follows the ignored steps if that clock is right.
    fn set_offset(&mut self, offset_ms: i64) {
        self.offset = Some(offset_ms.saturating_add(self.ignored));
        if self.system_offset() == 0 {
            self.follow(self.ignored);
        }
    }

    fn system_offset(&self) -> i64 {
        let offset = self.offset.map(|offset| offset.saturating_sub(self.ignored));
        offset.filter(|offset| is_large(*offset)).unwrap_or(0)
    }
}

/// Whether a clock with this offset counts as wrong.
fn is_large(offset_ms: i64) -> bool {
    u128::from(offset_ms.unsigned_abs()) > CLOCK_DIFFERENCE_MAX.as_millis()
}

impl Clock {
    /// Lets a site say which time is certain.
    pub(crate) fn hosted_by(self, host: &Host) -> Self {
        let certain_time = host.certain_time.clone();
        Self { certain_time, is_synchronised: host.is_synchronised, ..self }
    }

    /// Limits `now` to the time that has certainly passed. Each deletion by age measures to this.
    pub(crate) fn certain(&self, now: Time) -> Time {
        self.certain_time.as_ref().map_or(now, |certain| now.min(certain()))
    }

    /// Whether the site doubts the system clock.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.certain_time.as_ref().is_some_and(|certain| certain() == Time::ZERO)
    }

    /// Returns the system time without its ignored steps; 0 before 1970.
    pub(crate) fn now(&self) -> Time {
        self.state().read(machine_time(), machine_uptime())
    }

    /// As [`Self::now`], for messages that enter the queue.
    pub(crate) fn stamp(&self) -> Stamp {
        // Asked first, so that the reading below notices a step that comes in between.
        let is_synchronised = self.is_synchronised.is_some_and(|ask| ask());
        let mut state = self.state();
        let time = state.read(machine_time(), machine_uptime());
        let is_compared = state.offset.is_some() && !state.has_stepped && !state.is_comparing;
        let is_vouched = is_synchronised && is_compared && state.system_offset() == 0;
        Stamp { time, followed_ms: state.followed, is_vouched }
    }

    /// Returns the system time with all its steps, for comparisons.
    pub(crate) fn system_time(&self) -> Time {
        machine_time() + Span::from_millis(self.state().ahead)
    }

    /// Advances the clock, for tests and simulated outages.
    pub fn advance(&self, ms: u64) {
        self.state().ahead += ms;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns the offset of the network's time from the system clock, in milliseconds. 0 if the
    /// offset is unknown, or too small to count as wrong.
    pub(crate) fn offset_ms(&self) -> i64 {
        self.state().system_offset()
    }

    /// Whether this clock was compared with the network's time.
    pub(crate) fn is_measured(&self) -> bool {
        self.state().offset.is_some()
    }

    /// Whether the network's time is only assumed, because no commit has shown it yet.
    pub(crate) fn is_assumed(&self) -> bool {
        let state = self.state();
        state.offset.is_some() && !state.is_witnessed
    }

    /// Whether a step of the system clock waits for its comparison with the network.
    pub(crate) fn is_unverified(&self) -> bool {
        let state = self.state();
        state.has_stepped || state.is_comparing
    }

    /// Begins a comparison with the network.
    pub(crate) fn begin_comparison(&self) {
        self.now();
        let mut state = self.state();
        state.is_comparing |= std::mem::take(&mut state.has_stepped);
    }

    /// Ends a comparison with the offset from the system clock. Returns false if a step has made
    /// that offset invalid.
    pub(crate) fn end_comparison(&self, offset_ms: Option<i64>, is_witnessed: bool) -> bool {
        // Without a commit, the node of a site only repeats the clock that is in doubt.
        let is_measurement = is_witnessed || !self.is_in_doubt();
        self.now();
        let mut state = self.state();
        if state.has_stepped {
            return false;
        }
        if is_measurement && let Some(offset_ms) = offset_ms {
            state.set_offset(offset_ms);
            state.is_witnessed |= is_witnessed;
        }
        state.is_comparing = false;
        true
    }

    /// Describes a wrong system clock; `None` if the clock is right.
    pub(crate) fn problem(&self) -> Option<String> {
        clock_problem(self.offset_ms())
    }

    /// Returns the base for relative times in payloads. Never before 2001, because a pack with
    /// earlier times is invalid.
    pub(crate) fn payload_time(&self) -> Time {
        self.date(self.now()).max(SET_SINCE)
    }

    /// Returns the network's time as JSON for a device without a clock, or the cause of its lack.
    pub(crate) fn time_answer(&self) -> Result<Vec<u8>, &'static str> {
        match self.date(self.now()).as_millis() {
            0 => Err("the gateway does not know the time; set its clock, or start its node"),
            time => Ok(serde_json::to_vec(&TimeAnswer { time }).unwrap_or_default()),
        }
    }

    /// Converts an instant of this clock to the network's time; [`Time::ZERO`] if the clock was not
    /// set.
    pub(crate) fn date(&self, instant: Time) -> Time {
        let offset_ms = self.state().offset.filter(|offset| is_large(*offset)).unwrap_or(0);
        let dated = Time::from_millis(instant.as_millis().saturating_add_signed(offset_ms));
        if dated < SET_SINCE { Time::ZERO } else { dated }
    }

    /// Dates a waiting message for which no time service vouches. It has `stamp` in the store and
    /// `received` in the backlog. `start` is `None` for a message that has arrived since the start.
    pub(crate) fn arrival(&self, stamp: Time, received: Time, start: Option<Start>) -> Arrival {
        let latest = self.date(received);
        match start {
            Some(start) if stamp > start.shown => {
                let time = Self::date_earlier(stamp, start.shown, latest);
                // A machine that starts with an old time must not rewrite what waits.
                let payload_latest = if self.state().is_witnessed { time } else { stamp };
                Arrival { time, latest, payload_latest }
            }
            // The correction of a clock that started ahead does not apply to the run before, if
            // the stamp fits the network's time better than that clock.
            Some(start) if stamp >= SET_SINCE => {
                let network = self.date(start.corrected);
                let fits = stamp.since(network) < start.shown.since(stamp).min(OFFSET_ERROR_MAX);
                Arrival::at(if fits { latest.max(stamp) } else { latest })
            }
            _ => Arrival::at(latest),
        }
    }

    /// Dates a `stamp` of an earlier run that lies after `start`, the time of this clock at its
    /// start. `latest` is the network's time at that start. The stamp counts only if it is nearer
    /// to the network's time: otherwise the earlier clock was wrong too.
    fn date_earlier(stamp: Time, start: Time, latest: Time) -> Time {
        if stamp < SET_SINCE {
            Time::ZERO
        } else if latest.since(stamp) < stamp.since(start) {
            stamp.min(latest)
        } else {
            latest
        }
    }

    /// Whether a device that states `time` at the network's time `now` has a wrong clock. An old
    /// time is valid, because devices deliver stored readings.
    pub(crate) fn is_wrong(time: Time, now: Time) -> bool {
        let ahead = u128::from(time.since(now).as_millis());
        time < SET_SINCE || (now != Time::ZERO && ahead > CLOCK_DIFFERENCE_MAX.as_millis())
    }

    /// Returns the sum of the steps that this clock has followed, in milliseconds.
    pub(crate) fn followed_ms(&self) -> i64 {
        self.state().followed
    }

    /// Returns the steps that this clock has followed since the last call, in milliseconds.
    pub(crate) fn take_step(&self) -> Option<i64> {
        self.now();
        let state = &mut *self.state();
        let before = std::mem::replace(&mut state.taken, state.followed);
        Some(state.followed.saturating_sub(before)).filter(|step_ms| *step_ms != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_MS: i64 = 365 * 86_400_000;

    #[test]
    fn wrong_clocks_are_corrected_and_unset_clocks_return_zero() {
        let clock = Clock::default();
        let (then, boot) = (Time::from_millis(1_760_000_000_000), Time::from_millis(300_000));
        assert_eq!((clock.date(then), clock.date(boot)), (then, Time::ZERO));
        clock.state().set_offset(-9_000);
        assert_eq!(clock.date(then), then, "a small difference is ignored");
        clock.state().set_offset(56 * YEAR_MS);
        assert_eq!(clock.date(boot).as_millis(), 300_000 + 56 * YEAR_MS.unsigned_abs());
        clock.state().set_offset(0);
        assert_eq!(clock.date(boot), Time::ZERO);
    }

    #[test]
    fn stamps_of_an_earlier_run_outlast_a_start_in_1970() {
        let boot = Time::from_millis(300_000);
        let now = Time::from_millis(1_760_000_000_000);
        let day = Span::from_secs(86_400);
        assert_eq!(Clock::date_earlier(now.before(day), boot, now), now.before(day));
        assert_eq!(Clock::date_earlier(now + day, boot, now), now, "the earlier clock was ahead");
        assert_eq!(Clock::date_earlier(boot + day, boot, now), Time::ZERO, "it was not set");
        let saved = now.before(day);
        assert_eq!(Clock::date_earlier(saved + Span::from_secs(60), saved, now), now, "behind");
    }

    #[test]
    fn a_correction_applies_only_to_the_stamps_of_the_wrong_clock() {
        let at = |ms: i64| Time::from_millis((56 * YEAR_MS + ms).unsigned_abs());
        let shown = at(YEAR_MS);
        let (right, wrong) = (at(-60_000), at(YEAR_MS - 60_000));

        let member = Clock::default();
        member.state().set_offset(-YEAR_MS);
        let start = Some(Start { shown, corrected: shown });
        assert_eq!(member.arrival(right, right, start).time, right);
        assert_eq!(member.arrival(at(3_000), at(3_000), start).time, at(3_000), "a commit lags");
        assert_eq!(member.arrival(wrong, wrong, start).time, right);

        let set_back = Clock::default();
        let start = Some(Start { shown, corrected: at(0) });
        assert_eq!(set_back.arrival(right, at(-YEAR_MS - 60_000), start).time, right);
        assert_eq!(set_back.arrival(wrong, right, start).time, right);
    }

    #[test]
    fn only_a_commit_measures_a_clock_in_doubt() {
        let host = Host { certain_time: Some(Arc::new(|| Time::ZERO)), ..Host::default() };
        let clock = Clock::default().hosted_by(&host);
        assert!(clock.end_comparison(Some(0), false) && !clock.is_measured());
        assert!(clock.end_comparison(Some(0), true) && clock.is_measured());
        assert_eq!(clock.certain(clock.now()), Time::ZERO);
    }

    #[test]
    fn impossible_times_of_devices_are_detected() {
        let (clock, now) = (Clock::default(), Time::from_millis(1_760_000_000_000));
        let at = |seconds: i64| {
            Time::from_millis(now.as_millis().saturating_add_signed(1_000 * seconds))
        };
        for (seconds, is_wrong) in [(0, false), (9, false), (11, true), (-400 * 86_400, false)] {
            assert_eq!(Clock::is_wrong(at(seconds), now), is_wrong, "{seconds} s");
        }
        assert!(Clock::is_wrong(Time::from_millis(946_684_800_000), now), "2000-01-01");
        let boot = clock.date(Time::from_millis(5_000));
        assert!(!Clock::is_wrong(now, boot), "the gateway cannot tell before it has the time");
    }

    /// Reads the clock at an uptime of one minute.
    fn read(state: &mut State, system_ms: i64) -> i64 {
        let time = state.read(Time::from_millis(system_ms.unsigned_abs()), Span::from_secs(60));
        time.as_millis().try_into().unwrap()
    }

    #[test]
    fn a_right_clock_follows_only_steps_that_the_network_confirms() {
        for step in [YEAR_MS, -YEAR_MS, 8 * 3_600_000] {
            let (mut state, now) = (State::default(), 56 * YEAR_MS);
            read(&mut state, now);
            state.set_offset(0);
            assert_eq!(read(&mut state, now + step), now);
            state.set_offset(-step);
            assert_eq!((read(&mut state, now + step), state.system_offset()), (now, -step));
            assert_eq!((read(&mut state, now), state.system_offset()), (now, 0), "taken back");
            read(&mut state, now + step);
            state.set_offset(0);
            assert_eq!((read(&mut state, now + step), state.followed), (now + step, step));
            assert_eq!(state.offset, Some(0));
        }
    }

    #[test]
    fn a_wrong_clock_follows_a_step_at_once_and_small_corrections_are_no_steps() {
        for offset in [None, Some(56 * YEAR_MS)] {
            let mut state = State { offset, ..State::default() };
            read(&mut state, 60_000);
            assert_eq!((read(&mut state, 60_020), state.has_stepped), (60_020, false));
            assert_eq!(read(&mut state, 60_020 + 56 * YEAR_MS), 60_020 + 56 * YEAR_MS);
            assert_eq!((state.followed, state.system_offset()), (56 * YEAR_MS, 0));
        }
    }
}
