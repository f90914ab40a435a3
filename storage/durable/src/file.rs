//! Atomic replacement of files. A name belongs to its folder, which needs a sync of its own.

use std::{
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// Creates or replaces a file. A reader, and a start after a crash, find the old or the new bytes.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_with(path, false, |file| file.write_all(bytes))
}

/// As [`replace_file`], for a file that only its owner may read.
pub fn replace_private_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_with(path, true, |file| file.write_all(bytes))
}

/// Returns a name `NAME.new-*` for a draft of `path`, which no concurrent writer gets.
pub fn draft_of(path: &Path) -> PathBuf {
    // Not the id of the process, because two containers on one volume can have the same.
    let number = RandomState::new().hash_one(path);
    path.with_added_extension(format!("new-{number:016x}"))
}

/// As [`replace_file`], where `write` fills the draft `NAME.new-*` and can set its owner or lock.
/// Concurrent writers have different drafts.
pub fn replace_with(
    path: &Path,
    is_private: bool,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let draft = draft_of(path);
    let mut options = File::options();
    options.write(true).create_new(true);
    if is_private {
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    }
    let mut file = options.open(&draft)?;
    let replaced =
        write(&mut file).and_then(|()| file.sync_all()).and_then(|()| rename(&draft, path));
    replaced.inspect_err(|_| drop(fs::remove_file(&draft)))
}

/// Renames a synced file or folder within its folder, and syncs that folder.
#[expect(clippy::disallowed_methods, reason = "the sync follows")]
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

/// Syncs the folder that contains `path`, after `path` was created or removed.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync_folder(&Path::new(".").join(path.parent().unwrap_or(path)))
}

/// Other systems cannot open folders, and their file systems sync the entries.
pub(crate) fn sync_folder(dir: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(dir)?.sync_all() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_replacement_leaves_the_old_file_and_no_draft() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cursor.json");
        replace_file(&path, b"old").unwrap();
        let fail =
            |file: &mut File| file.write_all(b"half").and(Err(io::ErrorKind::StorageFull.into()));
        replace_with(&path, false, fail).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
