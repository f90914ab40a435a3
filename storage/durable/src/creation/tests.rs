//! Interrupted creations are repaired, and databases with data stay as they are.

use std::{collections::BTreeMap, path::PathBuf};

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
        let (database, records) = open(&dir).unwrap_or_else(|error| panic!("{path:?}: {error}"));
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
    assert!(matches!(open(dir.path()), Err(fjall::Error::Locked)));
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
