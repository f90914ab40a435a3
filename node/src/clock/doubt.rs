//! Doubt: a site cannot tell a long halt from a clock that is far ahead at its start.
//!
//! Both look like a start more than [`STEP_MAX`] after the newest commit. A wrong time would stay
//! in the ledger for good and make all data look old, so the time needs a witness first.
//!
//! Invariant: the doubt is in its file before the node handles its first input. The ledger alone
//! cannot keep it, because commits resume after [`PATIENCE`].

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use weft_core::time::{Span, Time};

use super::step_rule::STEP_MAX;

const FILE: &str = "clock-doubt.toml";

/// Running time after which the ledger resumes, so that a site without a witness still works.
const PATIENCE: Span = Span::from_secs(24 * 3_600);

/// Interval at which the running time is stored. A crash loses the time since the last write.
const SAVE_PERIOD: Span = Span::from_secs(60);

/// Age from which a stored trusted time is replaced, in ms.
const TRUSTED_AGE_MS: u64 = 600_000;

/// The state of a doubt about the clock of a site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockDoubt {
    /// Time of the newest commit before the first start in doubt, in ms since the Unix epoch.
    pub newest_commit: u64,
    /// Time for which the site has run since, in ms.
    run_ms: u64,
}

impl ClockDoubt {
    /// Running time until the ledger resumes without a witness; zero once it has.
    pub const fn patience_left(&self) -> Span {
        Span::from_millis(PATIENCE.as_millis().saturating_sub(self.run_ms))
    }

    /// Whether `time` needs no witness, as after a correction. A clock that was reset to 1970 is
    /// no correction.
    const fn explains(&self, time: Time) -> bool {
        let expected = self.newest_commit.saturating_add(self.run_ms);
        time.as_millis() <= expected.saturating_add(STEP_MAX.as_millis())
            && time.as_millis() >= self.newest_commit.saturating_sub(STEP_MAX.as_millis())
    }
}

/// A doubt with its file. Its times called `steady` are those of the monotonic clock.
#[derive(Debug)]
pub(super) struct OpenDoubt {
    pub(super) doubt: ClockDoubt,
    file: PathBuf,
    counted_at: Time,
    save_at: Time,
}

impl OpenDoubt {
    /// Continues the doubt in `data_dir`, or begins one if `time` is far after `newest_commit`.
    /// Only a witness ends the doubt of a file that cannot be read.
    pub(super) fn open(
        data_dir: &Path,
        newest_commit: Option<Time>,
        time: Time,
        steady: Time,
    ) -> Option<Self> {
        let file = data_dir.join(FILE);
        let text = weft_durable::read_text(&file);
        let doubt = match text.and_then(|text| toml::from_str(&text).map_err(io::Error::other)) {
            Ok(doubt) => doubt,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let newest_commit = newest_commit.filter(|it| time.since(*it) > STEP_MAX)?;
                ClockDoubt { newest_commit: newest_commit.as_millis(), run_ms: 0 }
            }
            Err(error) => {
                tracing::warn!(%error, file = %file.display(), "cannot read the clock state");
                ClockDoubt::default()
            }
        };
        Some(Self { doubt, file, counted_at: steady, save_at: steady })
    }

    /// Counts the running time. Returns whether the node's `time` is still in doubt.
    pub(super) fn review(&mut self, time: Time, steady: Time) -> bool {
        let passed = steady.since(self.counted_at);
        self.counted_at = steady;
        self.doubt.run_ms = self.doubt.run_ms.saturating_add(passed.as_millis());
        if self.doubt.explains(time) {
            return false;
        }
        if self.save_at <= steady {
            self.save_at = steady + SAVE_PERIOD;
            self.save();
        }
        true
    }

    /// Keeps the file after the end of the doubt, with `time` in place of the newest commit. A
    /// ledger that has got the wrong time would let the same wrong clock pass at a later start.
    pub(super) fn note_trusted(&mut self, time: Time) {
        let stored = self.doubt;
        if stored.run_ms > 0 || stored.newest_commit.abs_diff(time.as_millis()) >= TRUSTED_AGE_MS {
            self.doubt = ClockDoubt { newest_commit: time.as_millis(), run_ms: 0 };
            self.save();
        }
    }

    pub(super) fn remove(self) {
        match std::fs::remove_file(&self.file).and_then(|()| weft_durable::sync_parent(&self.file))
        {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                let file = self.file.display();
                tracing::error!(%error, %file, "cannot delete the doubt about the clock");
            }
            _ => {}
        }
    }

    fn save(&self) {
        let text = toml::to_string(&self.doubt).map_err(io::Error::other);
        let saved = text.and_then(|text| weft_durable::replace_file(&self.file, text.as_bytes()));
        if let Err(error) = saved {
            let file = self.file.display();
            tracing::error!(%error, %file, "cannot store the doubt about the clock");
        }
    }
}

/// Whether a time service, such as chrony or systemd-timesyncd, has told the kernel that the clock
/// is synchronised. The kernel withdraws that when somebody sets the clock.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "no library wraps this system call")]
pub fn is_clock_synchronised() -> bool {
    let mut request = std::mem::MaybeUninit::<libc::timex>::zeroed();
    // SAFETY: the pointer is valid for a whole `timex`, and its `modes` of 0 change nothing.
    let state = unsafe { libc::adjtimex(request.as_mut_ptr()) };
    (libc::TIME_OK..libc::TIME_ERROR).contains(&state)
}

/// Other systems do not tell.
#[cfg(not(target_os = "linux"))]
pub const fn is_clock_synchronised() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEWEST: u64 = 500_000;
    const YEAR: u64 = 8_760;

    fn hours(count: u64) -> Time {
        Time::from_millis(count * 3_600_000)
    }

    /// Starts at the hour `time`, and runs for `run` hours.
    fn run(dir: &Path, newest: u64, time: u64, run: u64) -> Option<ClockDoubt> {
        let mut open = OpenDoubt::open(dir, Some(hours(newest)), hours(time), hours(7))?;
        for hour in 0..=run {
            if !open.review(hours(time + hour), hours(7 + hour)) {
                open.remove();
                return None;
            }
        }
        Some(open.doubt)
    }

    #[test]
    fn only_a_start_over_a_day_after_a_commit_is_in_doubt() {
        for (time, is_in_doubt) in [(0, false), (NEWEST + 24, false), (NEWEST + 25, true)] {
            let dir = tempfile::tempdir().unwrap();
            assert_eq!(run(dir.path(), NEWEST, time, 100).is_some(), is_in_doubt, "{time}");
        }
        let dir = tempfile::tempdir().unwrap();
        assert!(OpenDoubt::open(dir.path(), None, hours(NEWEST), hours(7)).is_none());
    }

    #[test]
    fn the_doubt_outlasts_restarts_and_new_commits_until_the_clock_is_corrected() {
        let dir = tempfile::tempdir().unwrap();
        let left = |newest, time, hours| {
            let doubt = run(dir.path(), newest, time, hours)?;
            Some(doubt.patience_left().as_millis() / 3_600_000)
        };
        let ahead = NEWEST + YEAR;
        assert_eq!(left(NEWEST, ahead, 10), Some(14));
        assert_eq!(left(NEWEST, ahead + 500, 15), Some(0), "only the running time counts");
        assert_eq!(left(ahead + 515, ahead + 515, 0), Some(0), "the ledger has resumed");
        assert_eq!(left(ahead + 515, 0, 0), Some(0), "a clock that was never set");
        assert_eq!(left(ahead + 515, NEWEST + 25 + 25, 0), Some(0));
        assert_eq!(left(ahead + 515, NEWEST + 25 + 24, 0), None);
        assert!(!dir.path().join(FILE).exists());
    }

    #[test]
    fn the_sample_is_read_and_a_damaged_file_keeps_the_doubt() {
        let dir = tempfile::tempdir().unwrap();
        let sample = include_str!("../../../testing/compat/files/clock-doubt.toml");
        let stored = ClockDoubt { newest_commit: 1_799_500_000_000, run_ms: 60_000 };
        for (text, expected) in [(sample, stored), ("damaged", ClockDoubt::default())] {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            assert_eq!(run(dir.path(), NEWEST, NEWEST, 0), Some(expected));
        }
    }
}
