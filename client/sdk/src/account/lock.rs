//! Lock of a key: the file `KEYFILE.next`, which one command or program uses at a time.

use std::{
    fs::{File, OpenOptions, TryLockError},
    io::{self, Seek as _, Write as _},
    path::Path,
    time::Duration,
};

use weft_text::{argument::KEY, files::beside};

use crate::{Error, Notes};

/// Pause between two tries to lock a key. A blocking wait could not be cancelled.
pub(crate) const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// Opens the file, without its lock. `None` if the folder is not writable.
pub(super) fn open_counts(key: &Path, notes: Notes) -> Option<File> {
    let mut options = OpenOptions::new();
    let opened =
        options.read(true).write(true).create(true).truncate(false).open(beside(key, ".next"));
    if opened.is_err() {
        let key = key.display();
        notes.note(&format!(
            "cannot write to the folder of {key}: run one command at a time with this key"
        ));
    }
    opened.ok()
}

/// Returns whether the lock was free.
pub(super) fn try_lock(file: &File, key: &Path) -> Result<bool, Error> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(lock_error(key, &error)),
    }
}

pub(super) fn wait_for_lock(file: &File, key: &Path, notes: Notes) -> Result<(), Error> {
    if try_lock(file, key)? {
        return Ok(());
    }
    note_wait(notes);
    file.lock().map_err(|error| lock_error(key, &error))
}

pub(super) fn note_wait(notes: Notes) {
    notes.note(&format!(
        "waiting for another command that uses this key. If that is `weft post -`, which locks \
         its key while it runs, give it a key of its own with {KEY:#}"
    ));
}

fn lock_error(key: &Path, error: &io::Error) -> Error {
    Error::failed(format!("cannot lock {}: {error}", beside(key, ".next").display()))
}

/// Replaces JSON by one write. A truncation would lose the numbers in a crash, and a new file would
/// lose the lock.
pub(super) fn overwrite(file: &mut File, text: String) -> io::Result<()> {
    let old_length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    let mut bytes = text.into_bytes();
    bytes.resize(bytes.len().max(old_length), b' ');
    file.rewind()?;
    file.write_all(&bytes)?;
    file.sync_data()
}
