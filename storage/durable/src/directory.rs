//! Locked directory with a format file.
//!
//! ```text
//! lock      held by the process that uses the directory
//! format    one line that names the format of all other files
//! ```
//!
//! Invariant: a directory with other files, or one that another process uses, stays unchanged.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use crate::{replace_file, sync_parent};

const LOCK: &str = "lock";
const FORMAT: &str = "format";
/// Bytes of a format file that are read.
const FORMAT_BYTES_MAX: u64 = 24;

/// A directory that this process alone uses.
#[derive(Debug)]
pub struct LockedDirectory {
    path: PathBuf,
    _lock: File,
}

/// Reason why a directory does not open. Each store words its own next step.
#[derive(Debug)]
pub enum DirectoryError {
    /// Another process holds the lock.
    Locked,
    /// The directory has no format file, but a file with this name.
    Foreign(String),
    /// This file cannot be read or written.
    File(PathBuf, io::Error),
}

impl LockedDirectory {
    /// Locks a directory and returns its format. An empty or missing one gets `new_format`.
    pub fn open(path: &Path, new_format: &str) -> Result<(Self, String), DirectoryError> {
        fs::create_dir_all(path).map_err(at(path))?;
        let lock_path = path.join(LOCK);
        let format_path = path.join(FORMAT);
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_path)
            .map_err(at(&lock_path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => DirectoryError::Locked,
            TryLockError::Error(source) => DirectoryError::File(lock_path, source),
        })?;
        let directory = Self { path: path.to_owned(), _lock: lock };
        if !format_path.try_exists().map_err(at(&format_path))? {
            check_empty(path)?;
            directory
                .write_format(new_format)
                .and_then(|()| sync_parent(path))
                .map_err(at(&format_path))?;
        }
        let mut found = Vec::new();
        let read = File::open(&format_path)
            .and_then(|file| file.take(FORMAT_BYTES_MAX).read_to_end(&mut found));
        read.map_err(at(&format_path))?;
        Ok((directory, String::from_utf8_lossy(&found).trim_end().to_owned()))
    }

    /// Replaces the format durably.
    pub fn write_format(&self, format: &str) -> io::Result<()> {
        replace_file(&self.path.join(FORMAT), format!("{format}\n").as_bytes())
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> DirectoryError {
    |source| DirectoryError::File(path.to_owned(), source)
}

/// A crash during the first start can leave the lock and drafts of the format file.
fn check_empty(dir: &Path) -> Result<(), DirectoryError> {
    for entry in fs::read_dir(dir).map_err(at(dir))? {
        let name = entry.map_err(at(dir))?.file_name().to_string_lossy().into_owned();
        if name != LOCK && !name.starts_with("format.new") {
            return Err(DirectoryError::Foreign(name));
        }
    }
    Ok(())
}
