//! State of the backups: `backups.toml`, with the public half of the backup key and the schedule.

use std::path::PathBuf;

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use weft_sdk::Error;

use super::rotation::WrittenFile;
use crate::{
    archive::PublicBackupKey,
    folder::Folder,
    schedule::Interval,
    state_file::{State, StateFile},
};

/// Number of the downloads that the file lists. The log has all.
const DOWNLOADS_MAX: usize = 20;

const HOUR_MS: u64 = 3_600_000;

/// The time in UTC at which a day of the schedule begins.
const DAY_START_MS: u64 = 2 * HOUR_MS;

/// Age from which a backup is missed. The rest after a day is for a slow disk and a late start.
const MISSED_MS: u64 = 30 * HOUR_MS;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct BackupState {
    pub(crate) key: Option<PublicBackupKey>,
    /// The time of the first key. Earlier downloads were not encrypted.
    encrypted_since: Option<u64>,
    /// The times of the newest downloads, in ms since the Unix epoch. The oldest is first.
    pub(crate) downloads: Vec<u64>,
    /// The file that the schedule has begun last. A kill can have left its draft.
    pub(super) begun: Option<PathBuf>,
    /// The time of the restored backup, until the schedule has continued.
    pub(super) restored: Option<u64>,
    pub(crate) schedule: Option<Schedule>,
    /// The files that the schedule may delete. The oldest is first.
    pub(super) written: Vec<WrittenFile>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Schedule {
    pub(crate) folder: PathBuf,
    pub(super) keep: u16,
    /// The time from which a backup is due, while `last` is `None`.
    pub(super) since: u64,
    /// The time of the newest backup in this folder and for the present key.
    pub(super) last: Option<u64>,
}

impl State for BackupState {}

impl BackupState {
    pub(crate) fn open(folder: &Folder) -> Result<StateFile<Self>, Error> {
        StateFile::open(folder.backups())
    }

    pub(crate) fn add_download(&mut self, time: u64) {
        self.downloads.push(time);
        self.downloads.drain(..self.downloads.len().saturating_sub(DOWNLOADS_MAX));
    }

    pub(crate) fn was_encrypted_at(&self, time: u64) -> bool {
        self.key.is_some() && self.encrypted_since.is_none_or(|since| since <= time)
    }

    /// Returns the earlier key. It can be lost, so a new key makes a backup due at once.
    pub(crate) fn set_key(&mut self, key: &PublicBackupKey, now: u64) -> Option<PublicBackupKey> {
        if self.key.is_none() {
            self.encrypted_since = Some(now);
        }
        if self.key.as_ref() != Some(key) {
            self.make_due(now);
        }
        self.key.replace(key.clone())
    }

    /// The same folder again makes no backup due, which would push the oldest one out.
    pub(super) fn set_schedule(&mut self, folder: PathBuf, keep: u16, now: u64) {
        self.restored = None;
        match &mut self.schedule {
            Some(schedule) if schedule.folder == folder => schedule.keep = keep,
            _ => self.schedule = Some(Schedule { folder, keep, since: now, last: None }),
        }
    }

    /// Adapts the state of the backup from `time` to its restore. `replaced` is that of the
    /// replaced folder.
    pub(crate) fn restore(&mut self, time: u64, replaced: Option<&Self>, now: u64) {
        // The owner can have replaced a stolen key since, or have begun to encrypt.
        if let Some(later) = replaced.filter(|later| later.key.is_some()) {
            self.clone_from(later);
        }
        // The backup lacks its own download, and the journal needs each one.
        if let Some(later) = replaced.filter(|it| it.downloads.last() > self.downloads.last()) {
            self.downloads.clone_from(&later.downloads);
        }
        // The owner may yet need another one of the present backups.
        self.written.clear();
        self.begun = None;
        self.restored = Some(time);
        self.make_due(now);
    }

    pub(crate) fn make_due(&mut self, now: u64) {
        if let Some(schedule) = &mut self.schedule {
            schedule.since = now;
            schedule.last = None;
        }
    }
}

impl Schedule {
    /// Also after the clock was set back by days, which would suspend the backups otherwise.
    pub(super) fn is_due(&self, now: u64) -> bool {
        let day =
            |time: u64| Interval::Day.period_at(time.saturating_sub(DAY_START_MS), &TimeZone::UTC);
        self.last.is_none_or(|last| day(last) != day(now))
    }

    /// The time since which the schedule has written nothing, if that is too long ago.
    pub(super) fn missed_since(&self, now: u64) -> Option<u64> {
        let since = self.last.unwrap_or(self.since);
        (now.saturating_sub(since) > MISSED_MS).then_some(since)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::archive::BackupKey;

    const START: u64 = 20_000 * 24 * HOUR_MS + DAY_START_MS;

    fn scheduled() -> BackupState {
        let mut state = BackupState::default();
        state.set_key(&BackupKey::generate().public(), START);
        state.set_schedule("/backups".into(), 7, START);
        state.schedule.as_mut().unwrap().last = Some(START);
        state
    }

    proptest! {
        /// Each step is a look at the schedule, after a stop or a change of the clock.
        #[test]
        fn each_day_on_which_the_site_runs_gets_one_backup(
            steps in prop::collection::vec(-60_i64..200, 1..60),
        ) {
            let mut schedule = scheduled().schedule.unwrap();
            let mut hour = 0;
            for step in steps {
                let is_new_day = i64::div_euclid(hour + step, 24) != i64::div_euclid(hour, 24);
                hour += step;
                let now = START.strict_add_signed(hour * HOUR_MS.cast_signed());
                prop_assert_eq!(schedule.is_due(now), is_new_day);
                prop_assert!(step <= 30 + 24 || schedule.missed_since(now).is_some());
                if is_new_day {
                    schedule.last = Some(now);
                }
                prop_assert_eq!(schedule.missed_since(now), None);
            }
        }
    }

    #[test]
    fn only_a_new_key_or_folder_makes_a_further_backup_due() {
        let is_due_after = |change: fn(&mut BackupState)| {
            let mut state = scheduled();
            change(&mut state);
            state.schedule.unwrap().is_due(START)
        };
        assert!(!is_due_after(|state| state.set_schedule("/backups".into(), 2, START)));
        assert!(!is_due_after(|state| _ = state.set_key(&state.key.clone().unwrap(), START)));
        assert!(is_due_after(|state| state.set_schedule("/other".into(), 7, START)));
        assert!(is_due_after(|state| _ = state.set_key(&BackupKey::generate().public(), START)));
    }

    #[test]
    fn the_released_sample_is_read() {
        let text = include_str!("../../../testing/compat/files/backups.toml");
        let state: BackupState = toml::from_str(text).unwrap();
        assert!(state.key.is_some() && state.written.len() == 1);
        assert_eq!(state.schedule.unwrap().keep, 7);
    }

    #[test]
    fn a_restore_keeps_the_downloads_and_knows_which_were_plain() {
        let mut later = BackupState::default();
        later.add_download(START);
        let mut state = BackupState::default();
        state.restore(START, Some(&later), START + 9);
        assert_eq!(state.downloads, [START]);
        state.restore(START, Some(&BackupState::default()), START + 9);
        assert_eq!(state.downloads, [START]);

        later.set_key(&BackupKey::generate().public(), START + 1);
        later.set_key(&BackupKey::generate().public(), START + 3);
        state.restore(START, Some(&later), START + 9);
        assert!(!state.was_encrypted_at(START) && state.was_encrypted_at(START + 2));
    }

    #[test]
    fn a_restore_keeps_the_newest_key() {
        let later = scheduled();
        for mut state in [BackupState::default(), scheduled()] {
            let own = state.key.clone();
            state.restore(START, Some(&BackupState::default()), START);
            assert_eq!(state.key, own);
            state.restore(START, Some(&later), START);
            assert_eq!(state.key, later.key);
            assert!(state.schedule.unwrap().is_due(START));
        }
    }
}
