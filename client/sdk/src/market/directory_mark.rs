//! Directory mark: tells the restart of a seller from the start of a copy, or of another directory.
//!
//! Two files name the directory that last sold a stream: one in that directory, and one beside the
//! key. The name has the inode and the change time of `endpoint.key`, which no copy keeps. A
//! rollback of the whole disk keeps them, and looks like a restart.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use weft_text::files::replace_private_file;

use crate::Error;

/// The marks of one stream.
pub(super) struct DirectoryMark {
    identity: String,
    in_directory: PathBuf,
    beside_key: PathBuf,
}

impl DirectoryMark {
    /// `anchor` is a file of the directory that never changes.
    pub(super) fn new(
        anchor: &Path,
        in_directory: PathBuf,
        beside_key: PathBuf,
    ) -> Result<Self, Error> {
        let identity = identify(anchor).map_err(|it| Error::failed(it).during(anchor.display()))?;
        Ok(Self { identity, in_directory, beside_key })
    }

    /// Whether the stream was last sold from another directory. An earlier program left no mark.
    pub(super) fn is_moved(&self) -> bool {
        let at_key = self.is_own(&self.beside_key);
        match self.is_own(&self.in_directory) {
            Some(true) => at_key == Some(false),
            Some(false) => true,
            None => at_key.is_some(),
        }
    }

    /// Notes that this directory knows all sales so far.
    pub(super) fn store(&self) -> Result<(), Error> {
        if self.is_own(&self.in_directory) != Some(true) {
            replace_private_file(&self.in_directory, &self.identity)?;
        }
        if self.is_own(&self.beside_key) != Some(true) {
            // The folder of a key can be read-only.
            let _ = self.beside_key.parent().map(fs::create_dir_all);
            let _ = replace_private_file(&self.beside_key, &self.identity);
        }
        Ok(())
    }

    fn is_own(&self, mark: &Path) -> Option<bool> {
        weft_durable::read_text(mark).ok().map(|text| text == self.identity)
    }
}

#[cfg(unix)]
fn identify(file: &Path) -> io::Result<String> {
    use std::os::unix::fs::MetadataExt as _;

    let found = fs::metadata(file)?;
    Ok(format!("{} {}.{}\n", found.ino(), found.ctime(), found.ctime_nsec()))
}

#[cfg(not(unix))]
fn identify(file: &Path) -> io::Result<String> {
    Ok(format!("{:?}\n", fs::metadata(file)?.created()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directory_of_the_last_sale_is_not_moved() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let mark = |name: &str, key: &str| {
            fs::write(path(name), "").unwrap();
            DirectoryMark::new(&path(name), path(&format!("{name}.seen")), path(key)).unwrap()
        };
        let first = mark("first", "key/stream");
        let empty = mark("empty", "key/stream");
        assert!(!first.is_moved());
        first.store().unwrap();
        assert!(!first.is_moved() && empty.is_moved());
        empty.store().unwrap();
        assert!(first.is_moved() && !empty.is_moved());

        let sample = include_str!("../../../../testing/compat/files/sell.seen");
        fs::write(path("copy.seen"), sample).unwrap();
        assert!(mark("copy", "other-machine/stream").is_moved());
    }
}
