//! Used files: lists by which a missing file differs from a file that never existed.
//!
//! `gateway.used` beside the registry has one path per line. The first line of the registry repeats
//! the names of its companion files, because the registry can be restored alone.
//!
//! Invariant: a listed file that is missing causes an error, and never counts as empty.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _},
    path::{Path, PathBuf},
};

use crate::{
    RegistryError,
    owner::{self, Readers},
};

/// Name of the list.
pub const LIST: &str = "gateway.used";

/// Start of the comment in the registry.
const MARK: &str = "# Used with: ";

/// Bytes of the registry in which the comment is searched.
const MARK_BYTES_MAX: u64 = 4_096;

/// Returns the path of the list beside `registry`.
pub fn list_path(registry: &Path) -> PathBuf {
    registry.with_file_name(LIST)
}

/// Reads a list; `None` if the file is missing.
pub fn read_list(path: &Path) -> Result<Option<BTreeSet<String>>, RegistryError> {
    match weft_durable::read_text(path) {
        Ok(text) => {
            Ok(Some(text.lines().filter(|line| !line.is_empty()).map(Into::into).collect()))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(RegistryError::Unreadable { path: path.into(), cause }),
    }
}

/// Changes or creates a list. Writes only a change.
pub fn change_list(
    path: &Path,
    change: impl FnOnce(&mut BTreeSet<String>),
) -> Result<(), RegistryError> {
    let before = read_list(path)?;
    let mut names = before.clone().unwrap_or_default();
    change(&mut names);
    if before.as_ref() == Some(&names) {
        return Ok(());
    }
    let text = String::from_iter(names.iter().flat_map(|name| [name.as_str(), "\n"]));
    owner::replace(path, path, &text, Readers::All)
}

/// Returns the entries of the list beside `registry`, and those of its comment.
pub fn listed(registry: &Path) -> Result<BTreeSet<String>, RegistryError> {
    let mut names = read_list(&list_path(registry))?.unwrap_or_default();
    names.extend(marked(registry));
    Ok(names)
}

/// Returns the names in the comment of `registry`.
pub fn marked(registry: &Path) -> Vec<String> {
    let Ok(file) = File::open(registry) else { return Vec::new() };
    let mut lines = BufReader::new(file.take(MARK_BYTES_MAX)).lines().map_while(Result::ok);
    let names = lines.find_map(|line| Some(line.strip_prefix(MARK)?.to_owned()));
    names.unwrap_or_default().split_whitespace().map(Into::into).collect()
}

/// Returns the comment that lists `names`.
pub(crate) fn mark(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!("{MARK}{}\n", names.join(" ")) }
}

/// Fails if `path`, a missing file in the folder of `registry`, is listed.
pub(crate) fn check_unused(registry: &Path, path: &Path) -> Result<(), RegistryError> {
    if !listed(registry)?.contains(&file_name(path)) {
        return Ok(());
    }
    let cause =
        io::Error::other(format!("the file is missing, but was in use; {}", remedy(&[path])));
    Err(RegistryError::Unreadable { path: path.into(), cause })
}

/// Returns the last part of `path`, as a list has it.
pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns the next step for missing files.
pub fn remedy(paths: &[impl AsRef<Path>]) -> String {
    let flags = paths.iter().map(|path| format!(" --forget {}", path.as_ref().display()));
    format!(
        "restore from a backup (`weft restore FILE --missing`); after a removal on purpose, run \
         `weft gateway{}` with the usual flags of the gateway",
        String::from_iter(flags)
    )
}
