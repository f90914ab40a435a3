//! Space of a file system.

use std::path::Path;

/// Free space with which a database can continue, in bytes: a merge writes several tables.
pub const FREE_BYTES_MIN: u64 = 256 << 20;

/// Space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskSpace {
    /// Free space for an unprivileged user.
    pub free: u64,
    /// Size of the file system.
    pub total: u64,
}

impl DiskSpace {
    /// Measures the file system that contains `path`. `None` if the system reports no size.
    pub fn of(path: &Path) -> Option<Self> {
        cfg_select! {
            unix => {
                let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
                let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
                Some(Self { free: bytes(disk.f_bavail), total: bytes(disk.f_blocks) })
            }
            _ => None,
        }
    }
}

/// Cause and next step for a store that stopped on a full disk.
pub fn full_disk_text(dir: &Path) -> String {
    let (dir, needed) = (dir.display(), FREE_BYTES_MIN >> 20);
    format!("the disk with {dir} is full; make room, at least {needed} MiB, and start again")
}
