//! Disk limit of `weft dev`: the size to which each store of a folder may grow.
//!
//! Invariant: a limit deletes readings, so an existing folder gets one only through `--set`.

use std::path::Path;

use weft_node::{Config, Setting, config::ByteSize};
use weft_text::files::replace_private_file;

use crate::failure::Failure;

/// File with the limit of the folder. It is empty or missing if there is none.
pub(super) const FILE: &str = "disk-max.txt";

pub(super) const SETTING: &str = "node.disk_max";

/// Limit of a new folder: the least that a node accepts.
const DEFAULT: ByteSize = ByteSize(500_000_000);

/// Settings by which a user says how much history to keep.
const HISTORY_SETTINGS: [&str; 2] = ["node.archive", "node.retention"];

/// Stores and returns the limit of a new folder.
pub(super) fn create(dir: &Path, set: &[Setting]) -> Result<Option<ByteSize>, Failure> {
    let keeps_history = set.iter().any(|setting| HISTORY_SETTINGS.contains(&setting.key.as_str()));
    store(dir, if keeps_history { None } else { Some(DEFAULT) })?;
    update(dir, set)
}

/// Returns the limit of a folder, after a change through `set`.
pub(super) fn update(dir: &Path, set: &[Setting]) -> Result<Option<ByteSize>, Failure> {
    if set.iter().any(|setting| setting.key == SETTING) {
        store(dir, Config::load(None, [], set)?.node.disk_max)?;
    }
    let file = dir.join(FILE);
    let text = weft_durable::read_text(&file).unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|error| {
        Failure::usage(error).during(file.display()).next(format!("add --set {SETTING}=SIZE"))
    })
}

fn store(dir: &Path, limit: Option<ByteSize>) -> Result<(), Failure> {
    let text = limit.map(|size| format!("{size}\n")).unwrap_or_default();
    Ok(replace_private_file(&dir.join(FILE), &text)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_sample_is_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
        assert_eq!(update(&samples, &[]).unwrap(), Some(ByteSize(500_000_000)));
    }

    #[test]
    fn only_a_new_folder_gets_a_limit_unasked_and_each_folder_keeps_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let limit = |text| [Setting::new(SETTING, text)];
        assert_eq!(update(dir, &[]).unwrap(), None);
        for (set, expected) in [("2GB", Some(ByteSize(2_000_000_000))), ("", None)] {
            assert_eq!(update(dir, &limit(set)).unwrap(), expected);
            assert_eq!(update(dir, &[]).unwrap(), expected);
        }
        assert_eq!(create(dir, &[]).unwrap(), Some(DEFAULT));
        assert_eq!(update(dir, &[]).unwrap(), Some(DEFAULT));
        assert_eq!(create(dir, &[Setting::new("node.archive", "true")]).unwrap(), None);
        assert_eq!(update(dir, &[]).unwrap(), None);
    }
}
