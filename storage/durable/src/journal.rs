//! Repairs of fjall's journals before a database opens.
//!
//! The system reports a failed write-back once, and then treats the data as written. Reads return
//! that data from the page cache, but a loss of power removes it, with everything appended later.
//! So the journals of a failed database are copied to new files. The marker of a failure needs no
//! sync, because it is lost only together with the page cache.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _, Seek as _, Write as _},
    path::Path,
};

use crate::file::{replace_with, sync_parent};

const MARKER: &str = "failed";
/// Buffer size of a copy, in bytes.
const PIECE: usize = 1 << 20;

pub(crate) fn mark_failed(dir: &Path) {
    let marker = dir.join(MARKER);
    // A link to fjall's empty lock file also succeeds at the limit of open files.
    let created = File::create(&marker).map(drop);
    if let Err(error) = created.or_else(|_| fs::hard_link(dir.join("lock"), &marker))
        && !marker.exists()
    {
        tracing::warn!(%error, "cannot mark the database as failed; restart the machine");
    }
}

/// Repairs the journals of an existing database.
pub(crate) fn repair(dir: &Path) -> fjall::Result<()> {
    let mut journals = Vec::new();
    for entry in fs::read_dir(dir)? {
        journals
            .extend(Some(entry?.path()).filter(|path| path.extension() == Some("jnl".as_ref())));
    }
    let marker = dir.join(MARKER);
    if journals.is_empty() {
        // fjall 3.1.14 would restart its write counter at zero, and so hide the data in its tables.
        tracing::warn!(dir = %dir.display(), "the journal is missing; the newest writes are lost");
        replace_with(&dir.join("0.jnl"), false, |_| Ok(()))?;
    } else if marker.try_exists()? {
        // The lock of fjall: a process that has the database open would write to a deleted file.
        let lock = File::open(dir.join("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => fjall::Error::Locked,
            TryLockError::Error(error) => error.into(),
        })?;
        for journal in journals {
            replace_with(&journal, false, |to| copy(&journal, to))?;
        }
        fs::remove_file(&marker)?;
        sync_parent(&marker)?;
    }
    Ok(())
}

/// Copies a file byte by byte, because copy functions of the system may share the old blocks.
fn copy(from: &Path, to: &mut File) -> io::Result<()> {
    let mut from = File::open(from)?;
    let mut piece = vec![0; PIECE];
    loop {
        let count = from.read(&mut piece)?;
        match piece.split_at(count).0 {
            [] => return to.set_len(from.metadata()?.len()),
            // Journals end with preallocated space that occupies no blocks.
            read if read.iter().all(|byte| *byte == 0) => to.seek_relative(count as i64)?,
            read => to.write_all(read)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_keeps_bytes_around_holes() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
        let mut bytes = vec![0; 3 * PIECE + 7];
        (bytes[0], bytes[2 * PIECE + 1]) = (1, 9);
        fs::write(&from, &bytes).unwrap();
        copy(&from, &mut File::create(&to).unwrap()).unwrap();
        assert!(fs::read(to).unwrap() == bytes);
    }
}
