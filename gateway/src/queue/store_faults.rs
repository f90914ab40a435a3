//! One fault suite for the three stores: of the node, of the market, and the queue.

use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use weft_core::machine::{self, Batch, Reads as _};
use weft_market::store::{self as market, Store as _};
use weft_storage::Store as _;

/// A store of keys without values.
trait Subject: Sized {
    /// Folder of the database in the directory of the store, and its keyspace.
    const DATABASE: (&str, &str) = ("data", "records");

    fn try_open(dir: &Path) -> Option<Self>;
    /// Adds a key durably.
    fn add(&self, key: u8);
    fn keys(&self) -> Vec<u8>;
}

impl Subject for weft_storage::FjallStore {
    fn try_open(dir: &Path) -> Option<Self> {
        Some(Self::open(dir, weft_storage::Config::default()).ok()?.store)
    }

    fn add(&self, key: u8) {
        let mut batch = Batch::default();
        batch.records.set(machine::Table::Offers, &[key], Some("".into()));
        self.commit(&batch, true).unwrap();
    }

    fn keys(&self) -> Vec<u8> {
        self.records(machine::Table::Offers, &[], 256).iter().map(|(key, _)| key[0]).collect()
    }
}

impl Subject for market::MarketStore {
    fn try_open(dir: &Path) -> Option<Self> {
        Self::open(dir).ok()
    }

    fn add(&self, key: u8) {
        let mut batch = market::WriteBatch::default();
        batch.put(market::Table::Chunk, &[key], "");
        self.write(&batch).unwrap();
    }

    fn keys(&self) -> Vec<u8> {
        self.list(market::Table::Chunk, &[], 256).unwrap().iter().map(|(key, _)| key[0]).collect()
    }
}

impl Subject for super::Store {
    const DATABASE: (&str, &str) = ("", "gateway");

    fn try_open(dir: &Path) -> Option<Self> {
        Self::open(dir).ok()
    }

    fn add(&self, key: u8) {
        let mut batch = self.write_batch();
        batch.insert([b'z', key], "");
        batch.commit(None).unwrap();
    }

    fn keys(&self) -> Vec<u8> {
        self.database.prefix("z").map(|item| item.key().unwrap()[1]).collect()
    }
}

/// A closed store with the keys 0 to 19 in a table, and 20 to 29 in its journal only.
#[expect(clippy::disallowed_methods, reason = "no store flushes on request")]
fn filled<S: Subject>() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let add = |keys: std::ops::Range<u8>| {
        let store = S::try_open(dir.path()).unwrap();
        keys.for_each(|key| store.add(key));
    };
    add(0..20);
    let folder = dir.path().join(S::DATABASE.0);
    let database = fjall::Database::builder(&folder).open().unwrap();
    database.keyspace(S::DATABASE.1, Default::default).unwrap().rotate_memtable_and_wait().unwrap();
    drop(database);
    add(20..30);
    (dir, folder.join("0.jnl"))
}

fn missing_journal<S: Subject>() {
    let (dir, journal) = filled::<S>();
    fs::remove_file(journal).unwrap();
    assert_eq!(S::try_open(dir.path()).unwrap().keys(), Vec::from_iter(0..20));
}

fn torn_journal<S: Subject>() {
    let (dir, journal) = filled::<S>();
    let bytes = fs::read(&journal).unwrap();
    fs::write(journal, &bytes[..bytes.iter().rposition(|byte| *byte != 0).unwrap() - 3]).unwrap();
    S::try_open(dir.path()).unwrap().add(99);
    assert_eq!(S::try_open(dir.path()).unwrap().keys(), Vec::from_iter((0..29).chain([99])));
}

/// The page cache can hold data of the old file that the disk lacks.
fn failed_sync<S: Subject>() {
    let (dir, journal) = filled::<S>();
    let old = File::open(&journal).unwrap();
    fs::write(journal.with_file_name("failed"), "").unwrap();
    assert_eq!(S::try_open(dir.path()).unwrap().keys(), Vec::from_iter(0..30));
    assert_ne!(old.metadata().unwrap().ino(), journal.metadata().unwrap().ino());
}

/// The database panics at a folder that it cannot have made.
fn damaged_folder<S: Subject>() {
    for folder in ["1.jnl", "keyspaces/lost+found"] {
        let (dir, journal) = filled::<S>();
        fs::create_dir(journal.with_file_name(folder)).unwrap();
        assert!(S::try_open(dir.path()).is_none());
    }
}

fn second_user<S: Subject>() {
    let (dir, journal) = filled::<S>();
    let first = S::try_open(dir.path()).unwrap();
    fs::write(journal.with_file_name("failed"), "").unwrap();
    assert!(S::try_open(dir.path()).is_none());
    first.add(30);
    drop(first);
    assert_eq!(S::try_open(dir.path()).unwrap().keys(), Vec::from_iter(0..31));
}

/// The files that a kill during the first start leaves.
fn half_created<S: Subject>() {
    for files in [&["0.jnl"][..], &["0.jnl", "version"], &["0.jnl", "version", "keyspaces/0/v0"]] {
        let (dir, journal) = filled::<S>();
        fs::remove_dir_all(journal.parent().unwrap()).unwrap();
        fs::create_dir_all(journal.with_file_name("keyspaces/0")).unwrap();
        files.iter().for_each(|name| fs::write(journal.with_file_name(name), "").unwrap());
        S::try_open(dir.path()).unwrap().add(7);
        assert_eq!(S::try_open(dir.path()).unwrap().keys(), [7]);
    }
}

fn missing_version<S: Subject>() {
    let (dir, journal) = filled::<S>();
    let version = journal.with_file_name("version");
    let bytes = fs::read(&version).unwrap();
    fs::remove_file(&version).unwrap();
    assert!(S::try_open(dir.path()).is_none());
    fs::write(version, bytes).unwrap();
    assert_eq!(S::try_open(dir.path()).unwrap().keys(), Vec::from_iter(0..30));
}

macro_rules! for_each_store {
    ($($fault:ident),*) => {$(
        mod $fault {
            #[test]
            fn node() {
                super::$fault::<weft_storage::FjallStore>();
            }

            #[test]
            fn market() {
                super::$fault::<weft_market::store::MarketStore>();
            }

            #[test]
            fn queue() {
                super::$fault::<crate::queue::Store>();
            }
        }
    )*};
}

for_each_store!(missing_journal, torn_journal, failed_sync, damaged_folder, second_user);
for_each_store!(half_created, missing_version);
