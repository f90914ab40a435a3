//! Backup file: a tar archive of the files of a service, followed by a digest.
//!
//! ```text
//! weft-backup.json   format, kind of service, time, and the places
//! files/NAME[/..]    one file or folder per place
//! digest 32          H("weft.bak", all bytes before), after the end of the archive
//! ```
//!
//! The digest detects damage. It has no key, so it does not show who made the file. A backup for a
//! backup key is all of this inside an encrypted file.

mod encryption;
mod extract;
mod restore;
#[cfg(test)]
#[cfg(unix)]
mod tests;
mod write;

use std::{
    io::{self, Write},
    path::{Component, Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::digest::Hasher;

pub use self::{
    encryption::{BackupKey, PublicBackupKey},
    extract::CheckedBackup,
    restore::{Existing, RestoredPlace, restore},
    write::Backup,
};
pub(crate) use self::{restore::install, write::Draft};

/// The kind of the backup of a seller or buyer.
pub const MARKET_KIND: &str = "market";

const MANIFEST: &str = "weft-backup.json";
const FILES: &str = "files";
const FORMAT: u32 = 1;

/// First entry of the archive.
#[derive(Debug, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// `gateway`, `market` or `site`.
    pub kind: String,
    /// In ms since the Unix epoch.
    pub time: u64,
    pub places: Vec<Place>,
}

/// A file or folder of the service.
#[derive(Debug, Serialize, Deserialize)]
pub struct Place {
    /// Name in the archive, and in the folder of `--to`.
    name: String,
    /// Absolute path at the time of the backup.
    pub path: PathBuf,
    /// Whether the file is part of the registry, whose files are valid only together.
    pub is_registry: bool,
}

/// Writer that passes its bytes on, and computes their digest.
struct DigestWriter<W> {
    inner: W,
    hasher: Hasher,
}

impl<W> DigestWriter<W> {
    fn new(inner: W) -> Self {
        Self { inner, hasher: Hasher::personal(b"weft.bak") }
    }
}

impl<W: Write> Write for DigestWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.hasher.update(bytes.split_at(count).0);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Whether `path` stays below the folder that it is joined to.
fn is_below(path: &Path) -> bool {
    // On Windows, a part such as `C:name` replaces the path to which it is appended.
    let has_drive = cfg!(windows) && path.to_string_lossy().contains(':');
    !has_drive && path.components().all(|part| matches!(part, Component::Normal(_)))
}
