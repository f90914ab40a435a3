//! Trusted committees on disk: a genesis file, or a file of `weft committee save` or `trust`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;
use weft_core::{
    digest::GenesisId,
    epoch::{Trust, TrustFileError},
};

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
    let name = file.display();
    let unusable = CommitteeFileError::Unusable;
    if fs::metadata(file).is_ok_and(|found| found.len() > FILE_BYTES_MAX) {
        return Err(unusable(format!("{name} is not valid: more than {FILE_BYTES_MAX} bytes")));
    }
    let text = weft_durable::read_text(file);
    let text = text.map_err(|error| unusable(format!("cannot read {name}: {error}")))?;
    match text.parse() {
        Err(TrustFileError::OtherFormat) if text.lines().any(|it| it.starts_with("handover =")) => {
            Err(unusable(format!(
                "{name} is a recovery file; trust it with `weft committee trust {name}`"
            )))
        }
        Err(TrustFileError::OtherFormat) => Ok(None),
        parsed => {
            parsed.map(Some).map_err(|error| unusable(format!("{name} is not valid: {error}")))
        }
    }
}

/// Returns a function with the network and the epoch of the last recovery in `file`. That function
/// reads the file again after each change. A missing or unusable file has no recovery.
pub fn watch_recovery(file: PathBuf) -> impl Fn() -> Option<(GenesisId, u32)> + Send + Sync {
    let known = Mutex::new((None, None));
    move || {
        let version = weft_durable::FileStamp::of(&file);
        let mut known = known.lock();
        if known.0 != version {
            let last = |trust: Trust| Some((trust.genesis, trust.replaced.last()?.recovery_epoch));
            *known = (version, load_saved(&file).ok().flatten().and_then(last));
        }
        known.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_file_with_a_recovery_is_found_while_it_exists() {
        let text = include_str!("../../../testing/compat/files/trusted.toml");
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("trusted.toml");
        let last = watch_recovery(file.clone());
        assert_eq!(last(), None);
        fs::write(&file, text).unwrap();
        let trust = load(&file).unwrap();
        assert_eq!((last(), trust.to_string()), (Some((trust.genesis, 7)), text.to_owned()));
        fs::remove_file(&file).unwrap();
        assert_eq!(last(), None);
    }
}
