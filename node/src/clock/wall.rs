//! Wall clock: the time that a node states in checkpoints and answers.
//!
//! The time is the system time, unless the step rule refuses a step. Then it counts from the
//! time before the step, so that the node continues to sign and nothing expires early.
//!
//! Invariant: a refusal is in the file `clock.toml` before anybody learns of it.
//!
//! At a site, the time can also be in [doubt](super::doubt) since the start.
//!
//! The ledger offset is a lasting difference between the times of new commits and the node's time.
//!
//! The first commits after a halt or a clock step have the time of older checkpoints, so a
//! difference counts only if it lasts.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use weft_api::CLOCK_DIFFERENCE_MAX;
use weft_core::committee::Committee;
use weft_core::digest::NodeId;
use weft_core::time::{Span, Time};

use super::Clock;
use super::doubt::{ClockDoubt, OpenDoubt};
use super::step_rule::{Refusal, STEP_MAX, STEP_MIN_MS, Sample, StepRule};

const FILE: &str = "clock.toml";
/// Interval at which a refusal is written again. A reboot loses the time since the last write.
const SAVE_PERIOD: Span = Span::from_secs(60);
/// Largest difference between the system clock and the time that a witness names.
const CONFIRMATION_AGE_MAX: Span = Span::from_secs(600);

/// Pause between two questions whether the system clock is synchronised.
const ASK_PERIOD: Span = Span::from_secs(1);

/// Time for which all commits must differ.
const LASTING: Span = Span::from_secs(10);

/// The clocks of a node at one instant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockState {
    pub(crate) time: Time,
    pub(crate) system: Time,
    /// How far the times of new commits stay ahead of `time`, in milliseconds; 0 if they agree.
    pub(crate) ledger_offset_ms: i64,
    pub(crate) doubt: Option<ClockDoubt>,
    /// Whether the validator signs nothing, because the ledger would get the time in doubt.
    pub(crate) is_held: bool,
}

impl ClockState {
    /// The latest time that has certainly passed: the earlier of the node's and the network's.
    /// Zero during a doubt.
    pub(crate) fn certain_time(&self) -> Time {
        if self.doubt.is_some() {
            return Time::ZERO;
        }
        Time::from_millis(self.time.as_millis().saturating_add_signed(self.ledger_offset_ms.min(0)))
    }

    /// The doubt or the refused step, and the next step.
    pub(crate) fn problem(&self) -> Option<String> {
        let doubt = self.doubt.map(|_| {
            "the clock is in doubt, because the site started more than 24 hours after its newest \
             commit; if the clock is wrong, correct it; if it is right, run `weft clock accept`"
                .to_owned()
        });
        doubt.or_else(|| self.refusal_text())
    }

    /// The forward step that waits for the operator; zero without one.
    pub(crate) const fn refused_step(&self) -> Span {
        self.system.since(self.time)
    }

    /// The refused step and the next step.
    fn refusal_text(&self) -> Option<String> {
        let seconds = self.refused_step().as_millis().div_ceil(1_000);
        let hours = STEP_MAX.as_millis() / 3_600_000;
        (seconds > 0).then(|| {
            format!(
                "the system clock has stepped forward by more than {hours} hours in total, so the \
                 node keeps its own time, {seconds} s behind; if the system clock is wrong, \
                 correct it; if it is right, run `weft clock accept --config FILE`"
            )
        })
    }
}

#[derive(Debug)]
pub(crate) struct WallClock {
    clock: Clock,
    file: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rule: StepRule,
    /// Time of the last commit.
    ledger: Time,
    ledger_offset: LedgerOffset,
    /// Steady time at which the file is written again; `None` without a file.
    save_at: Option<Time>,
    is_site: bool,
    doubt: Option<OpenDoubt>,
    /// A doubt that has ended, while the ledger time is still far ahead.
    ended_doubt: Option<OpenDoubt>,
    /// Steady time of the next question to the system, until it first reports a synchronised clock.
    ask_at: Option<Time>,
    /// Whether the clock of this validator can date commits against all others.
    dates_alone: bool,
}

impl State {
    fn end_doubt(&mut self, cause: &str) {
        if let Some(doubt) = self.doubt.take() {
            tracing::info!(cause, "the clock is not in doubt");
            self.ended_doubt = Some(doubt);
        }
    }
}

impl WallClock {
    /// Continues with a refusal in `data_dir`. A file that cannot be read counts as a refusal of
    /// each clock beyond the bound after `ledger`, the time of the last commit.
    pub(crate) fn open(clock: Clock, data_dir: &Path, ledger: Time) -> Self {
        let file = data_dir.join(FILE);
        let text = weft_durable::read_text(&file);
        let refusal = match text.and_then(|text| toml::from_str(&text).map_err(io::Error::other)) {
            Ok(refusal) => Some(refusal),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!(%error, file = %file.display(), "cannot read the clock state");
                Some(Refusal::default())
            }
        };
        let rule = StepRule::start(clock.sample(), refusal, ledger);
        let save_at = refusal.map(|_| Time::ZERO);
        let state = State {
            rule,
            ledger,
            ledger_offset: LedgerOffset::default(),
            save_at,
            is_site: false,
            doubt: None,
            ended_doubt: None,
            ask_at: None,
            dates_alone: false,
        };
        Self { clock, file, state: Mutex::new(state) }
    }

    /// Applies the rules of a site, which doubts a start long after its `newest_commit`.
    pub(crate) fn guard_start(&self, data_dir: &Path, newest_commit: Option<Time>) {
        let time = self.now();
        let mut state = self.state.lock();
        state.is_site = true;
        state.ask_at = Some(Time::ZERO);
        state.doubt = OpenDoubt::open(data_dir, newest_commit, time, self.clock.now());
        drop(state);
        let clocks = self.read();
        if clocks.doubt.is_some() {
            tracing::warn!("{}", clocks.problem().unwrap_or_default());
        }
    }

    /// Notes the committee in force. A commit has the lower median of the times of a quorum.
    pub(crate) fn follow_committee(&self, committee: &Committee, own: &NodeId) {
        let weight = committee.weigh(committee.author_of(own));
        self.state.lock().dates_alone = weight.saturating_mul(2) > committee.quorum();
    }

    /// Whether a site must not prune by the ledger time: its clock is in doubt, or the clocks of
    /// the validators have been far ahead of it.
    pub(crate) fn holds_history(&self, time: Time) -> bool {
        let state = self.state.lock();
        state.doubt.is_some() || (state.is_site && state.ledger.since(time) > STEP_MAX)
    }

    /// Ends a doubt if the clock of a member, which shows `time`, agrees.
    pub(crate) fn compare_with_member(&self, time: Time) {
        if agree(self.now(), time) {
            self.state.lock().end_doubt("the clock of a member agrees");
        }
    }

    /// The time of the node.
    pub(crate) fn now(&self) -> Time {
        self.read().time
    }

    /// Follows the system clock as far as the rule allows, and returns all clocks.
    pub(crate) fn read(&self) -> ClockState {
        let mut state = self.state.lock();
        let sample = self.clock.sample();
        let ledger = state.ledger;
        let step_ms = state.rule.follow(sample, ledger);
        if step_ms.unsigned_abs() >= STEP_MIN_MS {
            tracing::warn!(step_ms, "the time of the node follows a step of the clock");
        }
        let time = state.rule.time(sample);
        if state.doubt.as_mut().is_some_and(|doubt| !doubt.review(time, self.clock.now())) {
            state.end_doubt("the clock was corrected");
        }
        let steady = self.clock.now();
        if let Some(asked) = state.ask_at.filter(|at| *at <= steady) {
            state.ask_at = Some(steady + ASK_PERIOD);
            if self.clock.is_synchronised() {
                state.ask_at = None;
                state.end_doubt("the system reports a synchronised clock");
                // A machine without a battery starts with the time of its shutdown, so the first
                // answer of its time service can be a step of days. Later steps need the owner.
                if asked > Time::ZERO {
                    state.rule = StepRule::start(sample, None, ledger);
                }
            }
        }
        self.publish(&mut state, sample)
    }

    /// Trusts the system clock, if it is still near the time that the operator has `seen`.
    pub(crate) fn accept(&self, seen: Time) -> Option<ClockState> {
        let mut state = self.state.lock();
        let sample = self.clock.sample();
        if !agree(sample.system, seen) {
            return None;
        }
        let step_ms = sample.system.since(state.rule.time(sample)).as_millis();
        tracing::warn!(step_ms, "the operator has confirmed the system clock");
        state.rule = StepRule::start(sample, None, state.ledger);
        state.end_doubt("the operator has confirmed it");
        Some(self.publish(&mut state, sample))
    }

    /// Notes a commit with the time `ledger`, which a right clock of the node shows as `own`.
    pub(crate) fn note_commit(&self, ledger: Time, own: Time) {
        let mut state = self.state.lock();
        state.ledger = ledger;
        if !state.dates_alone && agree(ledger, own) {
            state.end_doubt("the clocks of the validators agree");
        }
        state.ledger_offset.note(ledger, own, self.clock.now());
    }

    /// Whether the last commits show a lasting difference between this clock and the ledger time.
    pub(crate) fn differs_from_ledger(&self) -> bool {
        self.state.lock().ledger_offset.lasting_ms != 0
    }

    /// Writes or removes the file, and returns all clocks.
    fn publish(&self, state: &mut State, sample: Sample) -> ClockState {
        let time = state.rule.time(sample);
        let ledger_offset_ms = state.ledger_offset.lasting_ms;
        if state.ledger.since(time) <= STEP_MAX {
            if let Some(ended) = state.ended_doubt.take() {
                ended.remove();
            }
        } else if let Some(ended) = &mut state.ended_doubt {
            ended.note_trusted(time);
        }
        let doubt = state.doubt.as_ref().map(|open| open.doubt);
        let is_patient = doubt.is_some_and(|doubt| doubt.patience_left() > Span::default());
        let is_held = is_patient && state.dates_alone;
        let clocks = ClockState { time, system: sample.system, ledger_offset_ms, doubt, is_held };
        let stored = match state.rule.refusal(sample) {
            Some(refusal) if state.save_at.is_none_or(|at| at <= self.clock.now()) => {
                state.save_at = Some(self.clock.now() + SAVE_PERIOD);
                tracing::error!("{}", clocks.refusal_text().unwrap_or_default());
                let text = toml::to_string(&refusal).map_err(io::Error::other);
                text.and_then(|text| weft_durable::replace_file(&self.file, text.as_bytes()))
            }
            None if state.save_at.take().is_some() => {
                tracing::info!("the node follows the system clock again");
                fs::remove_file(&self.file).and_then(|()| weft_durable::sync_parent(&self.file))
            }
            _ => Ok(()),
        };
        if let Err(error) = stored {
            let file = self.file.display();
            let hint = "check the disk before a restart";
            tracing::error!(%error, %file, hint, "cannot store the state of the clock");
        }
        clocks
    }
}

fn agree(one: Time, other: Time) -> bool {
    one.since(other).max(other.since(one)) <= CONFIRMATION_AGE_MAX
}

#[derive(Debug, Default)]
pub(super) struct LedgerOffset {
    /// Steady time of the first commit that differed.
    since: Option<Time>,
    /// How far the ledger time is ahead, in milliseconds; 0 without a lasting difference.
    pub(super) lasting_ms: i64,
}

impl LedgerOffset {
    /// Notes a commit with the time `ledger`, which the node executed at its time `own`.
    fn note(&mut self, ledger: Time, own: Time, steady: Time) {
        let offset_ms = ledger.as_millis().checked_signed_diff(own.as_millis()).unwrap_or(i64::MAX);
        if u128::from(offset_ms.unsigned_abs()) <= CLOCK_DIFFERENCE_MAX.as_millis() {
            *self = Self::default();
        } else if steady.since(*self.since.get_or_insert(steady)) >= LASTING {
            self.lasting_ms = offset_ms;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_accepts_no_step_and_a_confirmation_names_the_time() {
        let (dir, at) =
            (tempfile::tempdir().unwrap(), |days: u64| Time::from_millis(days * 86_400_000));
        fs::write(dir.path().join(FILE), "damaged").unwrap();
        let wall = WallClock::open(Clock::start_at(at(20_003)), dir.path(), at(20_000));
        assert!(wall.now() < at(20_001));
        assert!(wall.accept(at(20_002)).is_none());
        assert!(wall.read().refusal_text().is_some());
        assert!(wall.accept(at(20_003)).unwrap().refusal_text().is_none());
        assert!(wall.now() >= at(20_003) && !dir.path().join(FILE).exists());
    }

    #[test]
    fn only_a_witness_with_a_clock_of_its_own_ends_a_doubt() {
        fn day(number: u64) -> Time {
            Time::from_millis(number * 86_400_000)
        }
        let is_doubted_after = |dates_alone, event: fn(&WallClock)| {
            let dir = tempfile::tempdir().unwrap();
            let wall = WallClock::open(Clock::start_at(day(20_007)), dir.path(), day(20_000));
            wall.state.lock().dates_alone = dates_alone;
            wall.guard_start(dir.path(), Some(day(20_000)));
            event(&wall);
            let clocks = wall.read();
            let is_doubted = clocks.doubt.is_some();
            assert_eq!(clocks.certain_time() == Time::ZERO, is_doubted);
            assert_eq!(wall.holds_history(clocks.time), is_doubted);
            assert_eq!(clocks.is_held, is_doubted && dates_alone);
            assert_eq!(dir.path().join("clock-doubt.toml").exists(), is_doubted);
            is_doubted
        };
        assert!(is_doubted_after(true, |wall| wall.note_commit(day(20_007), day(20_007))));
        assert!(is_doubted_after(false, |wall| wall.note_commit(day(20_001), day(20_007))));
        assert!(!is_doubted_after(false, |wall| wall.note_commit(day(20_007), day(20_007))));
        assert!(is_doubted_after(true, |wall| wall.compare_with_member(day(20_001))));
        assert!(!is_doubted_after(true, |wall| wall.compare_with_member(day(20_007))));
        assert!(is_doubted_after(true, |wall| _ = wall.accept(day(20_001))));
        assert!(!is_doubted_after(true, |wall| _ = wall.accept(day(20_007))));
    }

    #[test]
    fn a_clock_that_has_reached_the_ledger_is_doubted_again_after_its_correction() {
        let dir = tempfile::tempdir().unwrap();
        let day = |number: u64| Time::from_millis(number * 86_400_000);
        let starts_in_doubt = |time, ledger| {
            let wall = WallClock::open(Clock::start_at(day(time)), dir.path(), day(ledger));
            wall.guard_start(dir.path(), Some(day(ledger)));
            wall.read().doubt.is_some()
        };
        assert!(starts_in_doubt(20_365, 20_000));
        assert!(!starts_in_doubt(20_000, 20_365));
        assert!(starts_in_doubt(20_365, 20_365));
        assert!(!starts_in_doubt(20_000, 20_365));
    }

    #[test]
    fn the_earlier_of_two_times_is_certain() {
        let certain = |ledger_offset_ms| {
            let time = Time::from_millis(100_000);
            ClockState { time, ledger_offset_ms, ..ClockState::default() }.certain_time()
        };
        assert_eq!([-60_000, 60_000].map(certain), [40_000, 100_000].map(Time::from_millis));
    }

    #[test]
    fn only_a_lasting_difference_counts() {
        let (mut offset, at) = (LedgerOffset::default(), |s: u64| Time::from_millis(s * 1_000));
        let commits = [(0, 100), (101, 101), (50, 111), (60, 121), (200, 122), (123, 123)];
        let seen = commits.map(|(ledger, own)| {
            offset.note(at(ledger), at(own), at(own));
            offset.lasting_ms / 1_000
        });
        assert_eq!(seen, [0, 0, 0, -61, 78, 0]);
    }
}
