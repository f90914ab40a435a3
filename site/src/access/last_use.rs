//! Last uses of credentials: exact in memory, and in `last-use.toml` to within an hour.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};
use weft_sdk::{Error, site::credentials::CredentialKind};

use crate::{
    folder::Folder,
    state_file::{State, StateFile},
};

/// Age of a stored time from which a newer one is written, in ms. A dashboard asks every second.
const STORED_AGE_MAX_MS: u64 = 3_600_000;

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
        times.insert(entry(kind, key), time);
        if times.len() > TIMES_MAX
            && let Some((oldest, _)) = times.clone().into_iter().min_by_key(|(_, time)| *time)
        {
            times.remove(&oldest);
        }
    }

    pub(crate) fn get(&self, kind: CredentialKind, key: &str) -> Option<u64> {
        self.lock().get(&entry(kind, key)).copied()
    }

    /// For a new credential, whose name an earlier one may have had.
    pub(crate) fn forget(&self, kind: CredentialKind, key: &str) {
        self.lock().remove(&entry(kind, key));
    }

    /// Writes the file if it lacks a credential, or is an hour behind.
    pub(crate) fn store(&self) -> Result<(), Error> {
        let times = self.lock().clone();
        self.file.update(|stored| {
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
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn entry(kind: CredentialKind, key: &str) -> String {
    format!("{}/{key}", kind.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_loses_less_than_an_hour() {
        let path = tempfile::tempdir().unwrap();
        let folder = Folder::at(path.path()).unwrap();
        let uses = LastUses::open(&folder).unwrap();
        let stored = || LastUses::open(&folder).unwrap().get(CredentialKind::Login, "laptop");
        for (time, expected) in [(5, 5), (3_600_004, 5), (3_600_005, 3_600_005)] {
            uses.note(CredentialKind::Login, "laptop", time);
            uses.store().unwrap();
            assert_eq!(stored(), Some(expected));
        }
    }
}
