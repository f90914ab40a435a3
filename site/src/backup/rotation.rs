//! Rotation: selects the old files of the schedule that a checked new one makes dispensable.
//!
//! Invariant: only a file that the schedule has written, and that is still that file, is deleted
//! or counts as kept. A name proves nothing.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::digest::Hasher;
use weft_text::format::hex;

/// Highest number of backups to keep.
pub(super) const KEEP_MAX: u16 = 1_000;

/// Maximum number of remembered files. Beyond it, the oldest is forgotten, and never deleted.
const REMEMBERED_MAX: usize = 2 * KEEP_MAX as usize;

/// The start of an encrypted file has random bytes, which tell it from each other backup.
const START_BYTES: u64 = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WrittenFile {
    pub(super) path: PathBuf,
    bytes: u64,
    /// Digest of the first [`START_BYTES`].
    start: String,
}

impl WrittenFile {
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        let found = path.symlink_metadata()?;
        if !found.is_file() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let mut start = Vec::new();
        File::open(path)?.take(START_BYTES).read_to_end(&mut start)?;
        let mut hasher = Hasher::personal(b"weft.bak");
        hasher.update(&start);
        Ok(Self { path: path.to_owned(), bytes: found.len(), start: hex(&hasher.finish()) })
    }

    fn is_present(&self) -> bool {
        Self::of(&self.path).is_ok_and(|found| found == *self)
    }
}

/// Adds `new` as the newest file. An absent file stays in the list, because its disk can return.
pub(super) fn remember(written: &mut Vec<WrittenFile>, new: WrittenFile) {
    written.push(new);
    written.drain(..written.len().saturating_sub(REMEMBERED_MAX));
}

/// The files in `folder` before the newest `keep` that are present. Blocks.
pub(super) fn dispensable(written: &[WrittenFile], folder: &Path, keep: u16) -> Vec<WrittenFile> {
    let in_folder = written.iter().rev().filter(|file| file.path.parent() == Some(folder));
    // Absent files do not count towards `keep`, or two disks in turn would each keep too few.
    in_folder.filter(|file| file.is_present()).skip(keep.max(1).into()).cloned().collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Change {
        None,
        Moved,
        Overwritten,
        Cut,
        InEarlierFolder,
    }

    proptest! {
        #[test]
        fn the_newest_present_files_stay_and_no_foreign_file_goes(
            changes in prop::collection::vec(prop::sample::select(vec![
                Change::None, Change::None, Change::Moved, Change::Overwritten, Change::Cut,
                Change::InEarlierFolder,
            ]), 0..10),
            keep in 1_u16..4,
        ) {
            let dir = tempfile::tempdir().unwrap();
            let earlier = tempfile::tempdir_in(&dir).unwrap();
            let mut written = Vec::new();
            let mut present = Vec::new();
            for (number, change) in (0_u8..).zip(changes) {
                let folder = if change == Change::InEarlierFolder { &earlier } else { &dir };
                let path = folder.path().join(number.to_string());
                fs::write(&path, [number; 2_000]).unwrap();
                remember(&mut written, WrittenFile::of(&path).unwrap());
                match change {
                    Change::None => present.insert(0, path),
                    Change::Moved => fs::remove_file(path).unwrap(),
                    Change::Overwritten => fs::write(path, [u8::MAX; 2_000]).unwrap(),
                    Change::Cut => fs::write(path, [number; 1_500]).unwrap(),
                    Change::InEarlierFolder => {}
                }
            }
            let selected = dispensable(&written, dir.path(), keep).into_iter().map(|it| it.path);
            let expected = present.into_iter().skip(keep.into());
            prop_assert_eq!(Vec::from_iter(selected), Vec::from_iter(expected));
        }
    }
}
