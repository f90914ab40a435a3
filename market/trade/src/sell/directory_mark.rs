//! Directory mark: tells the restart of a seller from the start of a copy, or of another directory.
//!
//! Two files name the directory that last sold a stream: one in that directory, and one beside the
//! key. The name has the inode and the change time of `endpoint.key`, which no copy keeps. A
//! rollback of the whole disk keeps them, and looks like a restart.
//!
//! At a restored site, a second line in the directory names the backup after which the stream has
//! continued. A later move then does not count as that restore again.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use weft_core::{time::Time, tx::StreamName};
use weft_text::{
    Error,
    files::{beside, replace_private_file},
};

use crate::{
    MarketContext,
    context::{ENDPOINT_FILE, file_prefix},
};

/// The marks of one stream.
pub(super) struct DirectoryMark {
    identity: String,
    in_directory: PathBuf,
    beside_key: PathBuf,
}

impl DirectoryMark {
    /// The marks of `stream` in the network `genesis`. The files of the key begin with `key_stem`.
    pub(super) fn of(
        market: &MarketContext,
        stream: &StreamName,
        genesis: &str,
        key_stem: &Path,
    ) -> Result<Self, Error> {
        let name = format!("{}-{}", file_prefix(genesis), file_prefix(&stream.id().to_string()));
        let in_directory = beside(&market.seller_dir(stream), ".seen");
        let beside_key = beside(key_stem, ".sold").join(name);
        Self::new(&market.dir.join(ENDPOINT_FILE), in_directory, beside_key)
    }

    /// `anchor` is a file of the directory that never changes.
    fn new(anchor: &Path, in_directory: PathBuf, beside_key: PathBuf) -> Result<Self, Error> {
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

    /// Whether the stream has been sold since the restore of the backup of that time.
    pub(super) fn has_followed(&self, backup: Option<Time>) -> bool {
        weft_durable::read_text(&self.in_directory)
            .is_ok_and(|text| text.ends_with(&backup_line(backup)))
    }

    /// Notes that this directory knows all sales so far. `backup` is the last restored one.
    pub(super) fn store(&self, backup: Option<Time>) -> Result<(), Error> {
        if self.is_own(&self.in_directory) != Some(true) {
            let text = format!("{}{}", self.identity, backup_line(backup));
            replace_private_file(&self.in_directory, &text)?;
        }
        if self.is_own(&self.beside_key) != Some(true) {
            // The folder of a key can be read-only.
            let _ = self.beside_key.parent().map(fs::create_dir_all);
            let _ = replace_private_file(&self.beside_key, &self.identity);
        }
        Ok(())
    }

    fn is_own(&self, mark: &Path) -> Option<bool> {
        weft_durable::read_text(mark).ok().map(|text| text.starts_with(&self.identity))
    }
}

fn backup_line(backup: Option<Time>) -> String {
    backup.map(|time| format!("backup {}\n", time.as_millis())).unwrap_or_default()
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
        first.store(None).unwrap();
        assert!(!first.is_moved() && empty.is_moved());
        empty.store(None).unwrap();
        assert!(first.is_moved() && !empty.is_moved());

        let sample = include_str!("../../../../testing/compat/files/sell.seen");
        fs::write(path("copy.seen"), sample).unwrap();
        assert!(mark("copy", "other-machine/stream").is_moved());
    }

    #[test]
    fn a_move_does_not_repeat_an_earlier_restore() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let mark = |anchor: &str| {
            fs::write(path(anchor), "").unwrap();
            DirectoryMark::new(&path(anchor), path("seen"), path("sold")).unwrap()
        };
        let backup = Some(Time::from_millis(15));
        mark("lost").store(None).unwrap();
        let restored = mark("restored");
        assert!(restored.is_moved() && !restored.has_followed(backup));
        restored.store(backup).unwrap();
        assert!(!restored.is_moved());
        let moved = mark("moved");
        assert!(moved.is_moved() && moved.has_followed(backup));
        assert!(!moved.has_followed(Some(Time::from_millis(5))));

        let sample = include_str!("../../../../testing/compat/files/sell-restored.seen");
        fs::write(path("seen"), sample).unwrap();
        assert!(moved.has_followed(Some(Time::from_millis(1_798_842_000_000))));
    }
}
