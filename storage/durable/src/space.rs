//! Space of a file system.

use std::{fs, path::Path};

/// Free space with which a database can continue, in bytes: a merge writes several tables.
pub const FREE_BYTES_MIN: u64 = 256 << 20;

/// Space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
            windows => {
                let disk = fs4::statvfs(path).ok().filter(|disk| disk.total_space() > 0)?;
                Some(Self { free: disk.available_space(), total: disk.total_space() })
            }
        }
    }
}

/// Cause and next step for a store that stopped on a full disk.
pub fn full_disk_text(dir: &Path) -> String {
    let dir = dir.display();
    let needed = FREE_BYTES_MIN >> 20;
    format!("the disk with {dir} is full; make room, at least {needed} MiB, and start again")
}

/// Size of all files below `dir`. A file that is deleted meanwhile does not count.
pub fn directory_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => directory_bytes(&entry.path()),
        // Journals are sparse files, so the allocated blocks count.
        #[cfg(unix)]
        Ok(file) => std::os::unix::fs::MetadataExt::blocks(&file) * 512,
        #[cfg(not(unix))]
        Ok(file) => file.len(),
        Err(_) => 0,
    });
    sizes.sum()
}
