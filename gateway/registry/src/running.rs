//! Run files: texts by which commands find a running gateway, valid while their writer has a lock.
//!
//! Invariant: the file of an ended or killed process reads as missing. So no command sends the
//! operator token to a port that another program has taken.

use std::{
    fs::{File, TryLockError},
    io::{self, Read as _, Write as _},
    path::Path,
};

/// Maximum length of a text, in bytes. A reader omits the rest.
const TEXT_BYTES_MAX: u64 = 1 << 16;

/// A run file, which is valid until the drop.
#[derive(Debug)]
pub struct RunFile {
    _lock: Option<File>,
}

impl RunFile {
    /// Creates or replaces the file at `path`.
    pub fn create(path: &Path, text: &str) -> io::Result<Self> {
        let mut lock = None;
        weft_durable::replace_with(path, false, |draft| {
            writeln!(draft, "{text}")?;
            // On Windows, an exclusive lock would prevent each read.
            if cfg!(windows) { draft.lock_shared() } else { draft.lock() }?;
            lock = Some(draft.try_clone()?);
            Ok(())
        })?;
        Ok(Self { _lock: lock })
    }

    /// Returns the text of the file at `path`, if its writer still runs.
    pub fn read(path: &Path) -> Option<String> {
        let file = File::open(path).ok()?;
        let probe = if cfg!(windows) { file.try_lock() } else { file.try_lock_shared() };
        if !matches!(probe, Err(TryLockError::WouldBlock)) {
            return None;
        }
        let mut text = String::new();
        file.take(TEXT_BYTES_MAX).read_to_string(&mut text).ok()?;
        text.strip_suffix('\n').map(str::to_owned)
    }
}
