//! Copies: other folders of this user that hold the same site.
//!
//! Two running copies would sign with the same keys, and each would have only part of the readings.

use std::{fs, path::PathBuf};

use weft_sdk::{Error, site::finder};
use weft_text::files::canonical_path;

use crate::folder::Folder;

/// Fails if a copy of the site in `folder` runs.
pub fn refuse_running(folder: &Folder) -> Result<(), Error> {
    match find(folder).iter().find(|copy| finder::context_of(copy).is_some()) {
        Some(copy) => Err(Error::failed(format!("a copy of this site runs in {}", copy.display()))
            .next("use that one, or stop it for good; two copies would sign with the same keys")),
        None => Ok(()),
    }
}

/// A warning for each copy of the site in `folder`.
pub fn warnings(folder: &Folder) -> Vec<String> {
    let warning = |copy: PathBuf| {
        format!(
            "warning: {} has a copy of this site, whose readings may differ; use only one of \
             them, and rename the folder of the other",
            copy.display()
        )
    };
    find(folder).into_iter().map(warning).collect()
}

fn find(folder: &Folder) -> Vec<PathBuf> {
    let Ok(key) = fs::read(folder.node_key()) else { return Vec::new() };
    let own = canonical_path(folder.path()).ok();
    let mut others = finder::known_folders();
    others.retain(|other| canonical_path(other).ok() != own);
    others.retain(|other| {
        Folder::at(other).is_ok_and(|other| fs::read(other.node_key()).is_ok_and(|it| it == key))
    });
    others
}
