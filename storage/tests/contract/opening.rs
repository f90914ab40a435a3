//! Opens stores in tests, synchronized with tests that start processes.
//!
//! Between fork and exec, a child process holds all open files of this process and their locks. A
//! store that is closed in that moment stays locked, so no store is opened while a child starts.
//! The child has started once it prints a line: the parent learns of the exec before the kernel
//! closes the files.

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
    sync::RwLock,
};

use fjall::{Database, Keyspace};
use weft_storage::{Config, FjallStore, Opened, StoreError};

static CHILD_STARTS: RwLock<()> = RwLock::new(());

/// Starts a process and returns its output after the first line, which it must print soon.
pub(crate) fn spawn(command: &mut Command) -> (Child, BufReader<ChildStdout>) {
    let _guard = CHILD_STARTS.write().unwrap();
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    output.read_line(&mut String::new()).unwrap();
    (child, output)
}

pub(crate) fn open(dir: &Path) -> Result<Opened, StoreError> {
    let _guard = CHILD_STARTS.read().unwrap();
    FjallStore::open(dir, Config::default())
}

/// Opens the database of a store directly.
pub(crate) fn database(dir: &Path) -> (Database, Keyspace) {
    let _guard = CHILD_STARTS.read().unwrap();
    #[expect(clippy::disallowed_methods, reason = "changes the store from outside")]
    let database = Database::builder(dir.join("data")).open().unwrap();
    let records = database.keyspace("records", Default::default).unwrap();
    (database, records)
}
