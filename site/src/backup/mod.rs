//! Backup of a site: its whole folder at one instant, from the folder or from the running site.
//!
//! Invariant: node and gateway are in one snapshot, which equals the folder after a kill. So the
//! ledger of a backup has each body that its gateway knows as final.

mod state;

use std::{io::Write as _, path::Path, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use weft_gateway::GatewayFiles;
use weft_sdk::{Error, ErrorKind, site::SiteClient};

pub(crate) use self::state::BackupState;
use crate::{
    archive::{Backup, BackupKey, Draft, Manifest, PublicBackupKey},
    first_start::require_files,
    folder::{Folder, read_optional, write_secret},
    settings::SiteSettings,
    site::Site,
};

/// The kind of a site's backup, in its manifest.
pub const KIND: &str = "site";

/// Silence after which a download counts as cut.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A complete backup file.
pub struct WrittenBackup {
    pub manifest: Manifest,
    pub bytes: u64,
    /// False if the site has no backup key.
    pub is_encrypted: bool,
    /// Why the site does not know of this backup, if it does not.
    pub unrecorded: Option<Error>,
}

/// Request and answer of `POST /last-backup`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LastBackup {
    /// The time in the manifest.
    pub(crate) time: u64,
}

/// Request of `POST /backup-key`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewBackupKey {
    pub key: PublicBackupKey,
    /// Whether the key may take the place of another one.
    #[serde(default)]
    pub replace: bool,
}

/// Answer of `GET /backups`, and of each change of key and schedule.
#[derive(Serialize, Deserialize)]
pub struct BackupStatus {
    pub key: Option<PublicBackupKey>,
    /// The time of the newest backup, in ms since the Unix epoch, as all times here.
    pub last_backup: Option<u64>,
    /// The times of the newest downloads. The oldest is first.
    pub downloads: Vec<u64>,
}

impl NewBackupKey {
    /// The error for a second key without `replace`.
    pub fn refusal(present: &PublicBackupKey) -> Error {
        Error::new(ErrorKind::Refused, format!("the site has the backup key {present}"))
            .next("if that key is lost or stolen, add --replace; nothing was changed")
    }
}

/// Writes and checks the backup of a folder whose site this process cannot ask. The file is
/// encrypted if the folder has a backup key. Blocks.
pub fn copy(folder: &Folder, file: &Path) -> Result<WrittenBackup, Error> {
    let backup = folder.as_owner(|| take(folder))?;
    let key = folder.as_owner(|| Ok(BackupState::open(folder)?.get().key.clone()))?;
    let bytes = backup.write_checked(file, key.as_ref())?;
    let recorded = folder.as_owner(|| record(folder, backup.manifest.time));
    Ok(WrittenBackup {
        manifest: backup.manifest,
        bytes,
        is_encrypted: key.is_some(),
        unrecorded: recorded.err(),
    })
}

/// Writes the backup of a running site. The file gets its name only with the right digest.
pub async fn download(site: &SiteClient, file: &Path) -> Result<WrittenBackup, Error> {
    let cut = || {
        Error::new(ErrorKind::Unreachable, "the download of the backup was cut")
            .next("repeat the command, or check the log of the site; no file was changed")
    };
    let mut draft = Draft::create(file)?;
    let check_key = BackupKey::generate();
    let query = [("accept", "age".to_owned()), ("check_key", check_key.public().to_string())];
    let mut answer = site.download(&["backup"], &query).await?;
    loop {
        match timeout(SILENCE_MAX, answer.next_bytes()).await {
            Ok(Ok(Some(bytes))) => draft.append(|file| file.write_all(&bytes))?,
            Ok(Ok(None)) => break,
            _ => return Err(cut()),
        }
    }
    let checked = draft.check(&check_key).map_err(|_| cut())?;
    let is_encrypted = checked.is_encrypted();
    let manifest = checked.into_manifest();
    // The restore of another kind writes to the paths that the file names.
    if manifest.kind != KIND || manifest.places.len() != 1 {
        return Err(Error::failed("the download is not the backup of a site")
            .next("check the program that runs the site; no file was changed"));
    }
    draft.require_outside(&manifest)?;
    let bytes = draft.finish()?;
    let last = LastBackup { time: manifest.time };
    let recorded = site.post::<LastBackup>(&["last-backup"], &last).await;
    Ok(WrittenBackup { manifest, bytes, is_encrypted, unrecorded: recorded.err() })
}

/// Takes the snapshot. Refuses a site that could not start from it. Blocks.
pub(crate) fn take(folder: &Folder) -> Result<Backup, Error> {
    let settings = SiteSettings::load(folder)?.filter(|settings| settings.is_created);
    let settings = settings.ok_or_else(|| {
        Error::usage(format!("{} has no site", folder.path().display()))
            .next("pass the folder of `weft up` with --dir DIR")
    })?;
    require_files(folder)?;
    // Under this lock, no change of a device is half written.
    let gateway = settings.gateway(folder)?;
    let (_, _registry_lock) = GatewayFiles::of(&gateway).all().map_err(Error::usage)?;
    // Each payment changes this folder, and an id that is newer than the ledger does no harm.
    Backup::take_with_records(KIND, folder.path(), Path::new("owner.key.changes"))
}

pub(crate) fn status(site: &Site) -> BackupStatus {
    let state = site.backups.get();
    BackupStatus {
        key: state.key.clone(),
        last_backup: last_time(&site.plan.folder),
        downloads: state.downloads.clone(),
    }
}

pub(crate) fn record(folder: &Folder, time: u64) -> Result<(), Error> {
    write_secret(&folder.last_backup(), &format!("{time}\n"))
}

/// The time of the last backup, in ms since the Unix epoch.
pub(crate) fn last_time(folder: &Folder) -> Option<u64> {
    read_optional(&folder.last_backup()).ok()??.trim().parse().ok()
}
