//! File of a backup key: saves the secret that opens backups, and gives the site its public half.
//!
//! Invariant: the secret is on disk before the site encrypts for it, and no file is overwritten.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

use weft_sdk::site::finder;
use weft_site::{
    Folder,
    archive::{BackupKey, PublicBackupKey},
    backup::{self, BackupStatus, NewBackupKey},
};
use weft_site_api::SiteClient;
use weft_text::files::canonical_path;

use crate::{failure::Failure, output::Output};

/// A site, as this command reaches it.
pub(crate) enum SelectedSite {
    Running(SiteClient),
    Stopped(Folder),
}

/// Lets `site` encrypt for the key in `file`, which is created if it is missing.
pub(crate) async fn install(
    file: &Path,
    replace: bool,
    site: &SelectedSite,
    output: Output,
) -> Result<PublicBackupKey, Failure> {
    let (present, folder) = match site {
        SelectedSite::Running(site) => {
            (site.get::<BackupStatus>(&["backups"]).await?.key, finder::folder_at(site.url()))
        }
        SelectedSite::Stopped(folder) => (backup::key_in(folder)?, Some(folder.path().to_owned())),
    };
    if let Some(folder) = folder {
        require_outside(file, &folder)?;
    }
    let key = if file.exists() {
        BackupKey::load(file)?
    } else {
        if let Some(present) = &present
            && !replace
        {
            return Err(NewBackupKey::refusal(present).into());
        }
        create(file)?
    };
    let new = NewBackupKey { key: key.public(), replace };
    match site {
        SelectedSite::Running(site) => {
            site.post::<BackupStatus>(&["backup-key"], &new).await?;
        }
        SelectedSite::Stopped(folder) => new.store(folder)?,
    }
    if let Some(earlier) = present.filter(|present| *present != new.key) {
        output.note(&format!("note: keep the key {earlier} as long as its backups"));
    }
    Ok(new.key)
}

/// In the site's folder, the key would be lost together with the site.
fn require_outside(file: &Path, folder: &Path) -> Result<(), Failure> {
    let parent = std::path::absolute(file).ok().and_then(|it| canonical_path(it.parent()?).ok());
    let folder = canonical_path(folder).ok();
    if parent.zip(folder).is_some_and(|(parent, folder)| parent.starts_with(folder)) {
        return Err(Failure::usage(format!("{} would be a part of the site", file.display()))
            .next("select a file outside of the site's folder"));
    }
    Ok(())
}

/// Saves a new key in `file`, which must not exist.
pub(crate) fn create(file: &Path) -> Result<BackupKey, Failure> {
    let key = BackupKey::generate();
    save(&key, file).map_err(|error| {
        Failure::failed(format!("cannot write {}: {error}", file.display()))
            .next("select a new file in a writable folder; nothing was changed")
    })?;
    Ok(key)
}

fn save(key: &BackupKey, path: &Path) -> io::Result<()> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(path)?;
    file.write_all(key.file_text().as_bytes())?;
    file.sync_all()?;
    weft_durable::sync_parent(path)
}
