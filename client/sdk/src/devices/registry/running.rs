//! Running gateways of this machine, which a command finds from any folder.
//!
//! Each gateway of the user keeps a run file with the path of its registry in the folder `gateways`
//! beside the default key.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use weft_registry::{ACCOUNT_FILE, RunFile, Token, URL_FILE};
use weft_text::argument::DEVICES;

use crate::{
    Error, Notes,
    account::default_key_file,
    devices::names::{REGISTRY, is_in_use, nearby_registry},
};

/// Registry of the shipped systemd unit, whose user has no home folder.
const SERVICE_REGISTRY: &str = "/var/lib/weft-gateway/devices.toml";

/// Lists `registry` as that of a running gateway, until the drop. `None` without a home folder.
pub fn announce(registry: &Path) -> Option<RunFile> {
    let folder = folder()?;
    fs::create_dir_all(&folder).ok()?;
    for ended in run_files().filter(|file| RunFile::read(file).is_none()) {
        let _ = fs::remove_file(ended);
    }
    let registry = std::path::absolute(registry).ok()?;
    RunFile::create(&folder.join(Token::generate()?.as_str()), registry.to_str()?).ok()
}

/// The HTTP address of the gateway that runs with `registry`.
pub(crate) fn url_of(registry: &Path) -> Option<String> {
    RunFile::read_local(&registry.with_file_name(URL_FILE))
}

/// The registry of the current folder, or else that of the only gateway of this machine. The error
/// says why no registry may be created.
pub(crate) fn find_registry(notes: Notes) -> (PathBuf, Option<Error>) {
    let nearby = nearby_registry();
    if is_in_use(nearby) {
        return (nearby.into(), None);
    }
    let mut found = BTreeSet::from_iter(run_files().filter_map(|file| RunFile::read(&file)));
    let service = Path::new(SERVICE_REGISTRY).with_file_name(ACCOUNT_FILE).try_exists();
    let is_closed = service.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::PermissionDenied);
    let is_closed = is_closed && Path::new(SERVICE_REGISTRY).parent().is_some_and(Path::exists);
    if found.is_empty() && (is_closed || service.unwrap_or(false)) {
        found.insert(SERVICE_REGISTRY.to_owned());
    }
    match Vec::from_iter(found).as_slice() {
        [] => (nearby.into(), crate::site::finder::unusable_site()),
        [only] if !(is_closed && only == SERVICE_REGISTRY) => {
            notes.note(&format!("using {only} of the gateway; {DEVICES} selects another registry"));
            (only.into(), None)
        }
        others => {
            let others = others.join(", ");
            let cause = format!("this folder has no registry, and gateways here use {others}");
            let next = format!(
                "select one with {DEVICES:#}, as a user who may read it; for a further gateway, \
                 select {REGISTRY}"
            );
            (nearby.into(), Some(Error::usage(cause).next(next)))
        }
    }
}

/// Whether a gateway of this user runs outside of a site.
pub(crate) fn has_any() -> bool {
    run_files().any(|file| RunFile::read(&file).is_some())
}

fn folder() -> Option<PathBuf> {
    Some(default_key_file().ok()?.with_file_name("gateways"))
}

/// Omits the drafts of starting gateways.
fn run_files() -> impl Iterator<Item = PathBuf> {
    let entries = folder().and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten();
    entries.flatten().map(|entry| entry.path()).filter(|file| file.extension().is_none())
}
