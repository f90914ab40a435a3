//! Cursor file: the position at which a watcher or a connector continues, as JSON.
//!
//! Invariant: the file is replaced atomically, and one process uses it at a time.

use std::{
    fs::{File, TryLockError},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};

/// A cursor file, locked as long as this value exists.
pub struct CursorFile {
    path: PathBuf,
    _lock: File,
}

impl CursorFile {
    /// Locks `FILE.lock`, without a wait.
    pub fn lock(path: &Path) -> Result<Self, TryLockError> {
        let lock = File::create(path.with_added_extension("lock")).map_err(TryLockError::Error)?;
        lock.try_lock()?;
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Reads the position; `None` if the file is missing.
    pub fn load<T: DeserializeOwned>(&self) -> io::Result<Option<T>> {
        match weft_durable::read_file(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(serde_json::from_slice(&read?)?)),
        }
    }

    /// Syncs a position to disk. The error names the file.
    pub fn store(&self, position: &impl Serialize) -> io::Result<()> {
        let line = serde_json::to_string(position)? + "\n";
        weft_durable::replace_file(&self.path, line.as_bytes()).map_err(|error| {
            io::Error::other(format!("cannot write {}: {error}", self.path.display()))
        })
    }
}
