//! Key sources: opens a key by path or URI, and locates the files that belong to the key.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use weft_core::keys::{Scheme, Sign as _};
use weft_keys::{Key, Location, account_file};
use weft_text::files::is_taken;

use crate::{Error, site};

/// The keys that this command opened by URI: at most one per argument. A token then gets one
/// login.
static OPENED: Mutex<Vec<(PathBuf, Arc<Key>)>> = Mutex::new(Vec::new());

/// Opens the key at `uri`.
pub fn open(uri: &Path) -> Result<Arc<Key>, Error> {
    if Location::of(uri).is_file() {
        return Ok(Arc::new(weft_keys::open(uri)?));
    }
    let mut opened = opened();
    if let Some((_, key)) = opened.iter().find(|(known, _)| known == uri) {
        return Ok(key.clone());
    }
    let key = Arc::new(site::key::open(uri).unwrap_or_else(|| Ok(weft_keys::open(uri)?))?);
    opened.push((uri.to_owned(), key.clone()));
    Ok(key)
}

/// Whether `uri` is the path of a missing file.
pub fn is_missing_file(uri: &Path) -> bool {
    Location::of(uri).is_file() && !is_taken(uri)
}

/// Creates a key if `uri` is the path of a missing file. Returns whether it created one.
pub fn create_missing_file(uri: &Path) -> Result<bool, Error> {
    let is_missing = is_missing_file(uri);
    if is_missing {
        weft_keys::create(uri, Scheme::MlDsa44)?;
    }
    Ok(is_missing)
}

/// The path to which the files of `key` append their endings, such as `.next`.
pub fn stem(uri: &Path, key: &Key) -> Result<PathBuf, Error> {
    let stem = account_file::stem(uri, key.public_key().id()).ok_or_else(|| {
        Error::usage("cannot find the folder for the files of the key: HOME is not set")
            .next("set HOME or XDG_CONFIG_HOME, or StateDirectory= in a systemd unit")
    })?;
    if let Some(folder) = stem.parent().filter(|_| !Location::of(uri).is_file()) {
        // The code that writes a file reports a missing folder, as for a read-only key file.
        let _ = fs::create_dir_all(folder);
    }
    Ok(stem)
}

/// Sets the next step after a key file failed to open. The failure of a URI has its own.
pub fn next_for_file(failure: Error, uri: &Path, step: &str) -> Error {
    if Location::of(uri).is_file() { failure.next(step) } else { failure }
}

fn opened() -> MutexGuard<'static, Vec<(PathBuf, Arc<Key>)>> {
    OPENED.lock()
}
