//! Database configuration.
//!
//! ```text
//! journal -> memory, 24 to 32 MiB -> table -> 8 tables -> merged into the next level
//! ```
//! Each arrow is background work on the cores and the disk of the node. Compaction therefore runs
//! in small portions and at low priority (`docs/decisions/0005-store.md`).

use std::{
    error::Error,
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io,
    ops::Range,
    path::Path,
    sync::Arc,
    thread,
};

use fjall::{
    Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode,
    compaction::Leveled,
};
#[cfg(target_os = "linux")]
use rustix::process::setpriority_process;

use super::Config;

/// Number of database threads. One thread both flushes memtables and merges tables: with several
/// threads, the first one spins while another merges, which costs a busy node a twentieth.
const WORKERS: usize = 1;

/// Sizes of a memtable, at most half of fjall's default: a flush occupies a core and the disk. Each
/// new store draws its own size. All validators store the same bytes, so with one size all would
/// flush at the same time.
const MEMTABLE_BYTES: Range<u64> = (24 << 20)..(32 << 20);

/// Number of tables merged into the next level at once. Twice fjall's default, so that the same
/// number of bytes is merged as often.
const TABLES_MERGED: u8 = 8;

/// Size of a merged table. The first level holds as many tables as are merged at once, so this is
/// half of fjall's default too.
const TABLE_BYTES: u64 = 32 << 20;

/// Priority of the database threads (`nice`), on systems with thread priorities: a merge can wait
/// for a second, a round of checkpoints cannot.
#[cfg(target_os = "linux")]
const NICE: i32 = 5;

type BoxedError = Box<dyn Error + Send + Sync>;

/// Opens the database of the store.
pub(super) fn open_database(
    path: &Path,
    config: Config,
) -> Result<(Database, Keyspace), BoxedError> {
    open_at_low_priority(|| try_open_database(path, config))
}

/// Opens a database in a separate thread, whose priority the database threads inherit. The
/// database asserts parts of its files and may panic on a damaged one; a panic is returned as an
/// error.
pub(crate) fn open_at_low_priority<T: Send>(
    open: impl FnOnce() -> fjall::Result<T> + Send,
) -> Result<T, BoxedError> {
    let open = || {
        #[cfg(target_os = "linux")]
        lower_priority();
        open()
    };
    match thread::scope(|scope| scope.spawn(open).join()) {
        Ok(opened) => opened.map_err(BoxedError::from),
        Err(panic) => {
            let told = panic.downcast_ref::<String>().map(String::as_str);
            let told = told.or_else(|| panic.downcast_ref().copied());
            Err(format!("a file is damaged: {}", told.unwrap_or("no reason given")).into())
        }
    }
}

/// Lowers the priority of this thread and the threads that it starts.
#[cfg(target_os = "linux")]
fn lower_priority() {
    // Linux applies the priority per thread, and no system refuses a lower one.
    if let Err(error) = setpriority_process(None, NICE) {
        tracing::warn!(%error, "cannot lower the priority of the database threads");
    }
}

/// Values are not compressed, since signatures and readings do not shrink (LZ4 is not built in).
/// Bodies are stored separately and stay in place while tables of keys are merged.
fn try_open_database(path: &Path, config: Config) -> fjall::Result<(Database, Keyspace)> {
    replace_missing_journal(path)?;
    let database =
        Database::builder(path).cache_size(config.cache_bytes).worker_threads(WORKERS).open()?;
    let tables =
        Leveled::default().with_table_target_size(TABLE_BYTES).with_l0_threshold(TABLES_MERGED);
    let records = database.keyspace("records", || {
        KeyspaceCreateOptions::default()
            .with_kv_separation(Some(KvSeparationOptions::default()))
            .max_memtable_size(memtable_bytes())
            .compaction_strategy(Arc::new(tables))
    })?;
    Ok((database, records))
}

/// A random size of [`MEMTABLE_BYTES`].
fn memtable_bytes() -> u64 {
    let Range { start, end } = MEMTABLE_BYTES;
    start + RandomState::new().hash_one(()) % (end - start)
}

/// Adds an empty journal to a database without any journal. fjall 3.1.13 would add one itself, but
/// then restarts its write counter at zero, so reads miss data in the tables. The content of the
/// lost journals is gone in both cases, and `check.rs` reports it.
pub(crate) fn replace_missing_journal(path: &Path) -> io::Result<()> {
    if !path.join("version").try_exists()? {
        return Ok(());
    }
    for file in fs::read_dir(path)? {
        if file?.path().extension() == Some("jnl".as_ref()) {
            return Ok(());
        }
    }
    tracing::warn!(path = %path.display(), "the journal of the store is missing");
    File::create_new(path.join("0.jnl"))?.sync_all()
}

/// Syncs all writes. The second call detects a failure of fjall's threads during the first: fjall
/// 3.1.13 looks for one only before it waits for the journal, and the system reports a failed write
/// to one sync only.
pub(super) fn sync(database: &Database) -> fjall::Result<()> {
    database.persist(PersistMode::SyncAll)?;
    database.persist(PersistMode::Buffer)
}
