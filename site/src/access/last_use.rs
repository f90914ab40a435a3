//! Last uses of credentials: exact in memory, and in `last-use.toml` to within minutes.
//!
//! Invariants: a first use and the reuse of a name are written at once. So after a kill, no used
//! credential looks unused, and none has the time of an earlier one. Without a use, nothing is
//! written.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use weft_sdk::Error;
use weft_site_api::credentials::CredentialKind;

use crate::{
    folder::Folder,
    state_file::{State, StateFile},
};

/// Age of a stored time from which a newer one is written, in ms. A dashboard asks every second.
const STORED_AGE_MAX_MS: u64 = 300_000;

/// Maximum number of times. The oldest one makes room.
const TIMES_MAX: usize = 4_096;

/// Times in ms since the Unix epoch, by `KIND/KEY`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Stored {
    times: BTreeMap<String, u64>,
}

impl State for Stored {}

pub(crate) struct LastUses {
    file: StateFile<Stored>,
    times: Mutex<BTreeMap<String, u64>>,
}

impl LastUses {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        let file = StateFile::<Stored>::open(folder.last_uses())?;
        Ok(Self { times: file.get().times.clone().into(), file })
    }

    pub(crate) fn note(&self, kind: CredentialKind, key: &str, time: u64) {
        let mut times = self.lock();
        let is_first = times.insert(entry(kind, key), time).is_none();
        if times.len() > TIMES_MAX
            && let Some((oldest, _)) = times.clone().into_iter().min_by_key(|(_, time)| *time)
        {
            times.remove(&oldest);
        }
        drop(times);
        if is_first {
            self.flush();
        }
    }

    pub(crate) fn get(&self, kind: CredentialKind, key: &str) -> Option<u64> {
        self.lock().get(&entry(kind, key)).copied()
    }

    /// For a new credential, whose name an earlier one may have had.
    pub(crate) fn forget(&self, kind: CredentialKind, key: &str) {
        let was_used = self.lock().remove(&entry(kind, key)).is_some();
        if was_used {
            self.flush();
        }
    }

    /// Writes the exact times. A failure only gets a warning, because a full disk must not lock the
    /// owner out.
    pub(crate) fn flush(&self) {
        let written = self.file.update(|stored| {
            stored.times.clone_from(&self.lock());
            Ok(())
        });
        if let Err(error) = written {
            tracing::warn!(%error, "cannot store the last uses of credentials");
        }
    }

    /// Writes the file if it lacks a credential, or is [`STORED_AGE_MAX_MS`] behind.
    pub(crate) fn store(&self) -> Result<(), Error> {
        self.file.update(|stored| {
            let times = self.lock().clone();
            let is_recent = |(key, time): (&String, &u64)| {
                stored.times.get(key).is_some_and(|it| time.abs_diff(*it) < STORED_AGE_MAX_MS)
            };
            if times.len() != stored.times.len() || !times.iter().all(is_recent) {
                stored.times = times;
            }
            Ok(())
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.times.lock()
    }
}

fn entry(kind: CredentialKind, key: &str) -> String {
    format!("{}/{key}", kind.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGIN: CredentialKind = CredentialKind::Login;

    fn stored(folder: &Folder) -> Option<u64> {
        LastUses::open(folder).unwrap().get(LOGIN, "laptop")
    }

    #[test]
    fn a_kill_loses_only_minutes_and_a_stop_nothing() {
        let path = tempfile::tempdir().unwrap();
        let folder = Folder::at(path.path()).unwrap();
        let uses = LastUses::open(&folder).unwrap();
        uses.flush();
        assert!(!folder.last_uses().exists());
        uses.note(LOGIN, "laptop", 5);
        assert_eq!(stored(&folder), Some(5));
        for (time, expected) in [(300_004, 5), (300_005, 300_005), (300_006, 300_005)] {
            uses.note(LOGIN, "laptop", time);
            uses.store().unwrap();
            assert_eq!(stored(&folder), Some(expected));
        }
        uses.flush();
        assert_eq!(stored(&folder), Some(300_006));
    }

    #[test]
    fn a_new_credential_inherits_no_stored_time() {
        let path = tempfile::tempdir().unwrap();
        let folder = Folder::at(path.path()).unwrap();
        let uses = LastUses::open(&folder).unwrap();
        uses.note(LOGIN, "laptop", 5);
        uses.forget(LOGIN, "laptop");
        assert_eq!(stored(&folder), None);
        uses.note(LOGIN, "laptop", 6);
        assert_eq!(stored(&folder), Some(6));
    }
}
