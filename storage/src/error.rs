//! Storage errors. Always addressed to the operator: no peer can cause one.

use std::{io, path::PathBuf};

/// Reason why a store does not open or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process has it open.
    #[error(
        "the store at {} is in use: stop the other process, or choose another directory",
        .dir.display()
    )]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory holds something else.
    #[error("{} is not a store, it contains {found:?}: choose an empty directory", .dir.display())]
    NotAStore {
        /// The directory.
        dir: PathBuf,
        /// A file that no store has.
        found: String,
    },
    /// The store has the format of another version of this program.
    #[error(
        "the store at {} has format {actual:?}, this program reads {expected:?}: run the version \
         that wrote it; or move the directory away, let the node fetch from its peers, and wait \
         until its /readyz answers 200 before you touch the next node",
        .dir.display()
    )]
    Format {
        /// The directory.
        dir: PathBuf,
        /// The newest format this program reads and writes.
        expected: String,
        /// The format found.
        actual: String,
    },
    /// The database cannot open its files.
    #[error(
        "cannot open the store at {}: {source}; if it stays so, look at the disk, move the \
         directory away, let the node fetch from its peers, and wait until its /readyz answers 200 \
         before you touch the next node",
        .dir.display()
    )]
    Open {
        /// The directory.
        dir: PathBuf,
        /// The database's error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A file beside the database cannot be read or written.
    #[error("cannot use {}: {source}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The disk is full.
    #[error("{}", weft_durable::full_disk_text(.dir))]
    Full {
        /// The directory.
        dir: PathBuf,
    },
    /// The first failure of a read or a write. All later calls return it again.
    #[error("the store stopped: {cause}")]
    Stopped {
        /// The cause, and the next step.
        cause: String,
    },
    /// A read for a client failed. The store keeps running.
    #[error(
        "cannot read the stored data: {cause}; ask another node, and tell the operator of this \
         one: `weft doctor` names the next step"
    )]
    Unreadable {
        /// The cause.
        cause: String,
    },
}
