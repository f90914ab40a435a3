//! Trusted committees for `--committee`: a genesis file, or a file of `weft committee save`.

use std::path::Path;

use weft_core::epoch::{Trust, TrustFileError};
use weft_keys::genesis_file;

use super::text_file;
use crate::Error;

/// Reads a committee file or a genesis file.
pub fn load(file: &Path) -> Result<Trust, Error> {
    load_saved(file)?.map_or_else(|| Ok(Trust::from(&genesis_file::load(file)?)), Ok)
}

/// Reads a committee file. `None` for a file of another kind.
pub fn load_saved(file: &Path) -> Result<Option<Trust>, Error> {
    text_file::load(file, "valid", |text| match text.parse() {
        Err(TrustFileError::OtherFormat) => Ok(None),
        parsed => parsed.map(Some),
    })
}
