//! Trusted committees on disk: a genesis file, or a file of `weft committee save` or `trust`.

use std::{fs, path::Path};

use weft_core::epoch::{Trust, TrustFileError};

use crate::genesis_file::{self, GenesisFileError};

/// Variable with the file of the trusted committee.
pub const VARIABLE: &str = "WEFT_COMMITTEE";

/// Maximum size of a file, in bytes. The keys of 100 validators take 400 kB in hexadecimal digits,
/// and each recovery adds a committee.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// Reason why a file names no committee.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommitteeFileError {
    /// The file is unreadable or damaged.
    #[error("{0}")]
    Unusable(String),
    /// The file is no committee file, and no valid genesis file.
    #[error(transparent)]
    Genesis(#[from] GenesisFileError),
}

/// Reads a committee file or a genesis file.
pub fn load(file: &Path) -> Result<Trust, CommitteeFileError> {
    load_saved(file)?.map_or_else(|| Ok(Trust::from(&genesis_file::load(file)?)), Ok)
}

/// Reads a committee file. `None` for a file of another kind.
pub fn load_saved(file: &Path) -> Result<Option<Trust>, CommitteeFileError> {
    let (name, unusable) = (file.display(), CommitteeFileError::Unusable);
    if fs::metadata(file).is_ok_and(|found| found.len() > FILE_BYTES_MAX) {
        return Err(unusable(format!("{name} is not valid: more than {FILE_BYTES_MAX} bytes")));
    }
    let text = weft_durable::read_text(file);
    match text.map_err(|error| unusable(format!("cannot read {name}: {error}")))?.parse() {
        Err(TrustFileError::OtherFormat) => Ok(None),
        parsed => {
            parsed.map(Some).map_err(|error| unusable(format!("{name} is not valid: {error}")))
        }
    }
}
