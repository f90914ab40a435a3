//! File stamp: tells the versions of a file apart without reading the file.

#[cfg(unix)]
use std::os::unix::fs::MetadataExt as _;
use std::{fs, path::Path, time::SystemTime};

/// The version of a file, for programs that reload the file after a change.
///
/// Length and time alone would miss a replacement: two keys have the same length, and a copy or an
/// archive can keep the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp {
    bytes: u64,
    modified: Option<SystemTime>,
    #[cfg(unix)]
    inode: u64,
}

impl FileStamp {
    /// The present version; `None` if the file is missing.
    pub fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self {
            bytes: file.len(),
            modified: file.modified().ok(),
            #[cfg(unix)]
            inode: file.ino(),
        })
    }
}

#[cfg(test)]
mod tests {
    #[cfg(unix)]
    #[test]
    fn replacement_with_equal_length_and_time_has_another_stamp() {
        use super::*;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.pem");
        let replace = |text: &[u8]| {
            crate::replace_file(&path, text).unwrap();
            fs::File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            FileStamp::of(&path)
        };
        let old = replace(b"old");
        assert_eq!(FileStamp::of(&path), old);
        assert_ne!(replace(b"new"), old);
    }
}
