//! Database configuration.
//!
//! ```text
//! journal -> memory, 22 to 24 MiB -> table -> 16 tables -> merged into the next level
//! ```
//! Each arrow is background work on the cores and the disk of the node. Compaction therefore runs
//! in small portions and at low priority (`docs/decisions/storage.md`).

use std::{
    error::Error,
    hash::{BuildHasher as _, RandomState},
    ops::Range,
    panic::resume_unwind,
    path::Path,
    sync::Arc,
    thread,
};

use fjall::{Keyspace, KeyspaceCreateOptions, KvSeparationOptions, compaction::Leveled};
#[cfg(target_os = "linux")]
use rustix::process::setpriority_process;
use weft_durable::Database;

use super::Config;

/// Sizes of a memtable: small, because a flush occupies a core and the disk. Each start draws its
/// own size. All validators store the same bytes, so with one size all would flush together.
/// No store was created with a size below the end of this range.
const MEMTABLE_BYTES: Range<u64> = (22 << 20)..(24 << 20);

/// Number of tables merged into the first level at once. Each merge rewrites that whole level, so
/// rare merges cost less. From 20 tables on fjall delays writes, and three memtables can be sealed.
const TABLES_MERGED: u8 = 16;

/// Size of a merged table. The first level holds as many tables as are merged at once: 256 MiB.
/// A flush starts one merge, so smaller tables would leave that level more slowly than data enters.
const TABLE_BYTES: u64 = 16 << 20;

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

/// Opens a database in a separate thread, whose priority the database threads inherit.
pub(crate) fn open_at_low_priority<T: Send>(
    open: impl FnOnce() -> fjall::Result<T> + Send,
) -> Result<T, BoxedError> {
    let open = || {
        #[cfg(target_os = "linux")]
        lower_priority();
        open()
    };
    Ok(thread::scope(|scope| scope.spawn(open).join())
        .unwrap_or_else(|panic| resume_unwind(panic))?)
}

/// Lowers the priority of this thread and the threads that it starts.
#[cfg(target_os = "linux")]
fn lower_priority() {
    // Linux applies the priority per thread, and no system refuses a lower one.
    if let Err(error) = setpriority_process(None, NICE) {
        tracing::warn!(%error, "cannot lower the priority of the database threads");
    }
}

/// fjall compresses nothing, since most bytes are signatures (LZ4 is not built in).
/// Bodies are stored separately and stay in place while tables of keys are merged. An existing
/// keyspace keeps the options of its creation.
fn try_open_database(path: &Path, config: Config) -> fjall::Result<(Database, Keyspace)> {
    let tables =
        Leveled::default().with_table_target_size(TABLE_BYTES).with_l0_threshold(TABLES_MERGED);
    let options = KeyspaceCreateOptions::default()
        .with_kv_separation(Some(KvSeparationOptions::default()))
        .max_memtable_size(MEMTABLE_BYTES.end)
        .compaction_strategy(Arc::new(tables));
    Database::open(path, ("records", options), config.cache_bytes, memtable_bytes())
}

/// A random size of [`MEMTABLE_BYTES`].
fn memtable_bytes() -> u64 {
    let Range { start, end } = MEMTABLE_BYTES;
    start + RandomState::new().hash_one(()) % (end - start)
}
