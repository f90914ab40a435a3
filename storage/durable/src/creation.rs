//! Interrupted creation: removes the files of a database that never stored a record.
//!
//! fjall creates its files one by one, and after a kill in between it can neither open nor create
//! the database. A draft folder would not help a folder that an earlier program left, or one that
//! also has other files, as the queue of a gateway does.
//!
//! Invariant: a database with a written journal, a table or a blob file is never changed here.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read as _},
    path::Path,
};

use crate::file::sync_folder;

const VERSION: &str = "version";
/// Content of the version file.
const VERSION_BYTES: &[u8] = b"FJL\x03";
const FIRST_JOURNAL: &str = "0.jnl";
const KEYSPACES: &str = "keyspaces";
/// The keyspace in which fjall stores the options of the others.
const OPTIONS_KEYSPACE: u64 = 0;
/// Bytes of a journal that are read at once.
const PIECE: usize = 1 << 16;

/// Prepares `dir` for fjall. Returns whether a database must be created.
pub(crate) fn prepare(dir: &Path) -> fjall::Result<bool> {
    if !dir.try_exists()? {
        return Ok(true);
    }
    // The lock of fjall, because a running process can have an unused database.
    let lock = File::options().create(true).truncate(false).write(true).open(dir.join("lock"))?;
    match lock.try_lock() {
        Ok(()) => {}
        // The lock can belong to a process that is about to end, so fjall tries again.
        Err(TryLockError::WouldBlock) if dir.join(VERSION).try_exists()? => return Ok(false),
        Err(TryLockError::WouldBlock) => return Err(fjall::Error::Locked),
        Err(TryLockError::Error(error)) => return Err(error.into()),
    }
    let is_new = prepare_locked(dir);
    // Closing would leave the lock to a child process that another thread is starting.
    lock.unlock()?;
    Ok(is_new?)
}

fn prepare_locked(dir: &Path) -> io::Result<bool> {
    if is_unused(dir)? {
        remove(dir)?;
        return Ok(true);
    }
    let version = dir.join(VERSION);
    if version.try_exists()? {
        return Ok(false);
    }
    // fjall would create an empty database beside the data.
    Err(io::Error::other(format!(
        "the database has data, but {} is missing; restore the whole folder from a backup, or, if \
         no other file is lost, copy that file from another store",
        version.display()
    )))
}

/// Whether `dir` has no database, or only files that fjall writes before the first record.
fn is_unused(dir: &Path) -> io::Result<bool> {
    let mut journals = entries(dir)?;
    journals.retain(|entry| entry.path().extension() == Some("jnl".as_ref()));
    let version = dir.join(VERSION);
    let has_no_writes = match journals.as_slice() {
        // fjall creates the journal first, so a version file alone means a lost journal.
        [] => !version.try_exists()?,
        [only] => only.file_name() == FIRST_JOURNAL && is_blank(&only.path())?,
        _ => false,
    };
    Ok(has_no_writes && is_own_version(&version)? && has_no_tables(&dir.join(KEYSPACES))?)
}

/// Whether a journal has only preallocated space.
fn is_blank(journal: &Path) -> io::Result<bool> {
    let mut file = File::open(journal)?;
    let mut piece = vec![0; PIECE];
    let zeros = vec![0; PIECE];
    while file.read(&mut piece)? > 0 {
        if piece != zeros {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the version file is missing, or written by fjall in whole or in part.
fn is_own_version(path: &Path) -> io::Result<bool> {
    let found = or_default(crate::read_file(path))?;
    let is_own = |(found, own): (&u8, &u8)| found == own || *found == 0;
    Ok(found.len() <= VERSION_BYTES.len() && found.iter().zip(VERSION_BYTES).all(is_own))
}

/// Tables and blob files lie in the folders of a keyspace. A foreign name counts as data.
fn has_no_tables(keyspaces: &Path) -> io::Result<bool> {
    for keyspace in entries(keyspaces)? {
        let number = keyspace.file_name().to_string_lossy().parse::<u64>();
        if number.is_err() || !keyspace.file_type()?.is_dir() {
            return Ok(false);
        }
        if number == Ok(OPTIONS_KEYSPACE) {
            continue;
        }
        for entry in entries(&keyspace.path())? {
            if !entry.file_type()?.is_file() && !entries(&entry.path())?.is_empty() {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Removes the version file first, so that the database is still unused after a crash in between.
fn remove(dir: &Path) -> io::Result<()> {
    or_default(fs::remove_file(dir.join(VERSION)))?;
    sync_folder(dir)?;
    or_default(fs::remove_dir_all(dir.join(KEYSPACES)))?;
    or_default(fs::remove_file(dir.join(FIRST_JOURNAL)))
}

fn entries(dir: &Path) -> io::Result<Vec<fs::DirEntry>> {
    or_default(fs::read_dir(dir).and_then(Iterator::collect))
}

/// The default in place of a missing file.
fn or_default<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        other => other,
    }
}

/// Interrupted creations are repaired, and databases with data stay as they are.
#[cfg(test)]
mod tests {
    use std::{assert_matches, collections::BTreeMap, path::PathBuf};

    use fjall::{Keyspace, KeyspaceCreateOptions};

    use super::*;
    use crate::Database;

    fn open(dir: &Path) -> fjall::Result<(Database, Keyspace)> {
        Database::open(dir, ("test", KeyspaceCreateOptions::default()), 1 << 20, 1 << 20)
    }

    fn add_record(database: &Database, records: &Keyspace) {
        let mut batch = database.batch();
        batch.insert(records, "key", "value");
        database.write(batch).unwrap();
    }

    /// The sizes of all files below `dir`.
    fn files(dir: &Path) -> BTreeMap<PathBuf, u64> {
        let of_entry = |entry: fs::DirEntry| match entry.metadata().unwrap() {
            found if found.is_dir() => files(&entry.path()),
            found => BTreeMap::from([(entry.path(), found.len())]),
        };
        entries(dir).unwrap().into_iter().flat_map(of_entry).collect()
    }

    #[test]
    fn a_new_database_opens_with_any_file_missing_or_empty() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        drop(open(&dir).unwrap());
        let created = files(&dir);
        assert!(created.len() >= 7, "{created:?}");
        let faults = [|path: &Path| fs::remove_file(path), |path: &Path| fs::write(path, "")];
        for (path, fault) in created.keys().flat_map(|path| faults.map(|fault| (path, fault))) {
            fs::remove_dir_all(&dir).unwrap();
            drop(open(&dir).unwrap());
            fs::write(dir.join("other"), "stays").unwrap();
            fault(path).unwrap();
            let (database, records) =
                open(&dir).unwrap_or_else(|error| panic!("{path:?}: {error}"));
            add_record(&database, &records);
            drop((database, records));
            assert_eq!(open(&dir).unwrap().1.len().unwrap(), 1, "{path:?}");
            assert!(dir.join("other").exists());
        }
    }

    #[test]
    fn a_database_with_data_is_refused_and_unchanged_without_its_version_file() {
        type Fault = fn(&Path) -> io::Result<()>;
        let faults: [(bool, Fault); 5] = [
            (false, |_| Ok(())),
            (false, |journal| fs::write(journal, [vec![0; 2 * PIECE], vec![1]].concat())),
            (true, |journal| fs::write(journal, "")),
            (true, |journal| fs::remove_file(journal)),
            (true, |journal| crate::rename(journal, &journal.with_file_name("5.jnl"))),
        ];
        for (has_table, fault) in faults {
            let temp = tempfile::tempdir().unwrap();
            let dir = temp.path();
            let (database, records) = open(dir).unwrap();
            add_record(&database, &records);
            if has_table {
                records.rotate_memtable_and_wait().unwrap();
            }
            drop((database, records));
            fs::remove_file(dir.join(VERSION)).unwrap();
            fault(&dir.join(FIRST_JOURNAL)).unwrap();
            let before = files(dir);
            let refused = open(dir).err().unwrap().to_string();
            assert!(refused.contains("version is missing"), "{refused}");
            assert_eq!(files(dir), before);
            if has_table {
                fs::write(dir.join(VERSION), VERSION_BYTES).unwrap();
                assert_eq!(open(dir).unwrap().1.len().unwrap(), 1);
            }
        }
    }

    #[test]
    fn an_unused_database_stays_while_it_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let (database, records) = open(dir.path()).unwrap();
        assert_matches!(open(dir.path()).err(), Some(fjall::Error::Locked));
        add_record(&database, &records);
        drop((database, records));
        assert_eq!(open(dir.path()).unwrap().1.len().unwrap(), 1);
    }

    #[test]
    fn foreign_files_with_the_names_of_fjall_stay() {
        for name in [VERSION, "keyspaces/notes"] {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir(dir.path().join(KEYSPACES)).unwrap();
            fs::write(dir.path().join(FIRST_JOURNAL), "").unwrap();
            fs::write(dir.path().join(name), "1.0").unwrap();
            assert!(open(dir.path()).is_err());
            assert_eq!(fs::read(dir.path().join(name)).unwrap(), b"1.0");
        }
    }
}
