//! File watch: detects a changed file by its modification time and length.

use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// Time and length of a file; `None` if the file is missing.
type Stamp = Option<(SystemTime, u64)>;

/// A file and its last known version.
pub(crate) struct FileWatch {
    path: PathBuf,
    seen: Stamp,
}

impl FileWatch {
    /// Begins with the current version. Read the file afterwards, so that no change is missed.
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { seen: stamp(&path), path }
    }

    /// Whether the file has changed since the last call. A vanished file keeps its last content.
    pub(crate) fn has_changed(&mut self) -> bool {
        let found = stamp(&self.path);
        found.is_some() && std::mem::replace(&mut self.seen, found) != found
    }

    /// Calls `load` after a change, and again after a failure: the file may be half edited.
    pub(super) fn reload<E>(&mut self, load: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let known = self.seen;
        if self.has_changed() { load().inspect_err(|_| self.seen = known) } else { Ok(()) }
    }
}

fn stamp(path: &Path) -> Stamp {
    let found = fs::metadata(path).ok()?;
    Some((found.modified().ok()?, found.len()))
}
