//! File watch: detects a changed file by its stamp.

use std::{fs::File, io::ErrorKind, path::PathBuf};

use weft_durable::FileStamp;
use weft_registry::used::file_name;

/// A file and its last known version.
pub(crate) struct FileWatch {
    path: PathBuf,
    seen: Option<FileStamp>,
    /// Whether the file counts as changed, whatever its stamp is.
    is_due: bool,
    has_failed: bool,
}

impl FileWatch {
    /// Begins with the current version. Read the file afterwards, so that no change is missed.
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { seen: FileStamp::of(&path), path, is_due: false, has_failed: false }
    }

    /// Whether the file has changed since the last call. A vanished file keeps its last content.
    pub(crate) fn has_changed(&mut self) -> bool {
        let found = FileStamp::of(&self.path);
        if found.is_none() {
            return false;
        }
        std::mem::take(&mut self.is_due) | (std::mem::replace(&mut self.seen, found) != found)
    }

    /// Notes a change. Two versions within one tick of the clock can have the same stamp.
    pub(crate) const fn invalidate(&mut self) {
        self.is_due = true;
    }

    /// Notes whether the last version could be loaded.
    pub(crate) const fn set_failed(&mut self, has_failed: bool) {
        self.has_failed = has_failed;
    }

    /// Calls `load` after a change, and again after a failure: the file may be half edited.
    pub(super) fn reload<E>(&mut self, load: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if !self.has_changed() {
            return Ok(());
        }
        let loaded = load();
        self.has_failed = loaded.is_err();
        self.is_due = self.has_failed;
        loaded
    }

    /// Returns why the content in memory may differ from the file. The text is public, so it has
    /// neither a path nor content.
    pub(crate) fn problem(&self) -> Option<String> {
        let state = match File::open(&self.path).map_err(|error| error.kind()) {
            Err(ErrorKind::NotFound) => self.seen.map(|_| "has vanished")?,
            Err(ErrorKind::PermissionDenied) => "is not readable for the user of the gateway",
            _ => self.has_failed.then_some("cannot be loaded (see the log)")?,
        };
        Some(format!("{} {state}", file_name(&self.path)))
    }
}
