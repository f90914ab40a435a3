//! Stored problems: the warnings about the readings of devices, and the sightings,
//! which outlast a restart.

use super::{Store, StoreError, store::key};
use crate::device::{DeviceProblems, StoredProblem};

const PROBLEM: u8 = b'z';
pub(super) const SIGHTING: u8 = b'K';

impl Store {
    /// Omits a record that a later version wrote. The next such reading brings its warning back.
    pub(crate) fn problems(&self) -> Result<Vec<StoredProblem>, StoreError> {
        let mut problems = Vec::new();
        for item in self.database.prefix([PROBLEM]) {
            problems.extend(serde_json::from_slice::<StoredProblem>(&item.value()?).ok());
        }
        Ok(problems)
    }

    pub(crate) fn sightings(&self) -> Result<Vec<String>, StoreError> {
        let mut sightings = Vec::new();
        for item in self.database.prefix([SIGHTING]) {
            let key = item.key()?;
            sightings.push(String::from_utf8_lossy(key.get(1..).unwrap_or_default()).into_owned());
        }
        Ok(sightings)
    }

    /// Stores the changes of `problems` durably. Blocks.
    pub(super) fn save_problems(&self, problems: &DeviceProblems) -> Result<(), StoreError> {
        let changes = problems.take_changes();
        let sightings = problems.sightings.take_unsaved();
        if changes.is_empty() && sightings.is_empty() {
            return Ok(());
        }
        let mut writes = self.write_batch();
        for sighting in sightings {
            writes.insert(key(SIGHTING, sighting.as_bytes()), []);
        }
        for (name, problem) in changes {
            let key = key(PROBLEM, name.as_bytes());
            match problem.and_then(|problem| serde_json::to_vec(&problem).ok()) {
                Some(json) => writes.insert(key, json),
                None => writes.remove(key),
            }
        }
        writes.commit(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let sample = include_str!("../../../testing/compat/files/device-problem.json").trim_end();
        let mut writes = store.write_batch();
        writes.insert("zhall/quota", sample);
        writes.commit(None).unwrap();
        let [problem] = &*store.problems().unwrap() else { panic!("the store has one problem") };
        assert_eq!(serde_json::to_string(problem).unwrap(), sample);
    }

    #[test]
    fn the_sample_of_a_sighting_is_read_and_expires_with_its_device() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let mut writes = store.write_batch();
        writes.insert(include_str!("../../../testing/compat/files/sighting.txt").trim_end(), []);
        writes.commit(None).unwrap();
        assert_eq!(store.sightings().unwrap(), ["a/bridge/home/bridge"]);
        store.expire_devices(weft_core::time::Time::from_millis(1), |_| false).unwrap();
        assert_eq!(store.sightings().unwrap(), [""; 0]);
    }
}
