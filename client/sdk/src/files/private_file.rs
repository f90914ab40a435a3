//! Atomic replacement of small files that only their owner may read.

use std::path::Path;

use crate::Error;

/// Creates or replaces `file`. The caller holds a lock that excludes other writers.
pub fn replace(file: &Path, text: &str) -> Result<(), Error> {
    let written = weft_durable::replace_private_file(file, text.as_bytes());
    written.map_err(|error| Error::failed(format!("cannot write {}: {error}", file.display())))
}
