//! Atomic replacement of small files that only their owner may read.

use std::path::Path;

use crate::failure::Failure;

/// Creates or replaces `file`. The caller holds a lock that excludes other writers.
pub(crate) fn replace(file: &Path, text: &str) -> Result<(), Failure> {
    let written = weft_durable::replace_private_file(file, text.as_bytes());
    written.map_err(|error| Failure::failed(format!("cannot write {}: {error}", file.display())))
}
