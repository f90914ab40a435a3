//! Atomic replacement of small files that only their owner may read.

use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
};

use crate::{account::beside, failure::Failure};

/// Creates or replaces `file`. The caller holds a lock that excludes other writers.
pub(crate) fn replace(file: &Path, text: &str) -> Result<(), Failure> {
    let draft = beside(file, ".new");
    let mut options = File::options();
    options.write(true).create(true).truncate(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let written = options.open(&draft).and_then(|mut opened| {
        opened.write_all(text.as_bytes())?;
        opened.sync_all()?;
        fs::rename(&draft, file)
    });
    written.map_err(|error| Failure::failed(format!("cannot write {}: {error}", file.display())))
}
