//! Stored problems: the warnings about the readings of devices, which outlast a restart.

use super::{Store, StoreError, store::key};
use crate::device::{DeviceProblems, StoredProblem};

const PROBLEM: u8 = b'z';

impl Store {
    /// Omits a record that a later version wrote. The next such reading brings its warning back.
    pub(crate) fn problems(&self) -> Result<Vec<StoredProblem>, StoreError> {
        let mut problems = Vec::new();
        for item in self.database.prefix([PROBLEM]) {
            problems.extend(serde_json::from_slice::<StoredProblem>(&item.value()?).ok());
        }
        Ok(problems)
    }

    /// Stores the changes of `problems` durably. Blocks.
    pub(super) fn save_problems(&self, problems: &DeviceProblems) -> Result<(), StoreError> {
        let changes = problems.take_changes();
        if changes.is_empty() {
            return Ok(());
        }
        let mut writes = self.write_batch();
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
}
