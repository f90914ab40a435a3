//! Incremental writeback: syncs tables and blob files in small steps while fjall writes them.
//!
//! fjall syncs a file once, at its end. A sync of the journal then waits behind the whole file in
//! the queue of the disk, and rounds wait for that sync. RocksDB calls the remedy `bytes_per_sync`.
//! fjall has no such option, so a thread watches the directories of the keyspace with inotify.
//!
//! Invariant: durability does not depend on this thread. Linux reports a failed write to each
//! descriptor that is open at that time, so fjall's own sync reports the failure too.

#[cfg(target_os = "linux")]
mod linux;

use fjall::Keyspace;

/// The writeback thread of one keyspace, which ends when this value is dropped.
pub(crate) struct Writeback {
    #[cfg(target_os = "linux")]
    _watcher: Option<linux::Watcher>,
}

impl Writeback {
    /// Starts the thread. A system that refuses inotify gets a warning and longer syncs.
    #[cfg(target_os = "linux")]
    pub(crate) fn start(keyspace: &Keyspace) -> Self {
        let directories = ["tables", "blobs"].map(|name| keyspace.path().join(name));
        let directories = directories.into_iter().filter(|directory| directory.is_dir());
        let watcher = linux::Watcher::start(directories, linux::sync).inspect_err(|error| {
            tracing::warn!(
                %error,
                "cannot watch the files of the store, so flushes delay commits; raise the sysctl \
                 fs.inotify.max_user_instances and restart the node"
            );
        });
        Self { _watcher: watcher.ok() }
    }

    /// Does nothing: other systems have no inotify.
    #[cfg(not(target_os = "linux"))]
    pub(crate) const fn start(_: &Keyspace) -> Self {
        Self {}
    }
}
