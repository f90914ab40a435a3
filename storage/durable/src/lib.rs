//! Crash protection for files, directories and, with the feature `database`, fjall databases.
//!
//! Invariant: after a function that syncs has succeeded, its result survives a loss of power.
//!
//! Left out on purpose: records and group commit, which differ between the stores.

#[cfg(feature = "database")]
mod creation;
#[cfg(feature = "database")]
mod database;
#[cfg(feature = "database")]
mod database_log;
mod directory;
mod file;
#[cfg(feature = "database")]
mod journal;
mod open_files;
mod read;
mod snapshot;
mod space;
mod stamp;

pub use self::stamp::FileStamp;
#[cfg(feature = "database")]
pub use self::{
    database::{Database, is_disk_full},
    database_log::forward_database_log,
};
pub use self::{
    directory::{DirectoryError, LockedDirectory},
    file::{draft_of, rename, replace_file, replace_private_file, replace_with, sync_parent},
    open_files::{FilePermit, OpenFiles, out_of_files_text},
    read::{read_file, read_text},
    snapshot::{SnapshotEntry, snapshot_files},
    space::{DiskSpace, FREE_BYTES_MIN, directory_bytes, full_disk_text},
};
