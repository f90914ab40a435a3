//! Backup of a site: its whole folder at one instant, from the folder or from the running site.
//!
//! Invariant: node and gateway are in one snapshot, which equals the folder after a kill. So the
//! ledger of a backup has each body that its gateway knows as final.
//!
//! Invariant: erased readings leave the files before the snapshot, and the file is encrypted,
//! unless the owner waives that. A site with a backup key always encrypts.

mod rotation;
pub(crate) mod schedule;
mod shared;
mod sold;
mod state;

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{
    runtime,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use weft_api::machine_time;
use weft_core::time::Time;
use weft_gateway::{GatewayFiles, hosted::purge_stopped};
use weft_registry::{OperatorToken, Retentions};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::SiteClient;

pub use self::schedule::{ListedSchedule, NewSchedule};
pub(crate) use self::{
    schedule::{BackupHealth, Backups},
    state::BackupState,
};
use crate::{
    alarms,
    api::readings::prove_waiting,
    archive::{Backup, BackupKey, Draft, Manifest, PublicBackupKey},
    first_start::require_files,
    folder::{Folder, cannot_use, read_optional, write_secret},
    received,
    settings::SiteSettings,
    site::Site,
};

/// The kind of a site's backup, in its manifest.
pub const KIND: &str = "site";

/// The place for the files that a backup has in another form, below the folder of the site.
const SCRATCH: &str = "backup-draft";

/// Silence after which a download counts as cut.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Longest wait for the proof of the waiting readings. The backup has them in any case.
const FLUSH_TIME: Duration = Duration::from_secs(5);

/// Time for the seller to seal these readings. A restored site does not sell the unsealed ones.
const SEAL_TIME: Duration = Duration::from_secs(3);

/// Treatment of erased readings that are still in the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Erased {
    /// Removes them first, and writes no backup if that fails.
    #[default]
    Purge,
    /// For a site that cannot remove them now, and needs a backup all the more.
    Keep,
}

/// The protections that the owner waives for one backup.
#[derive(Clone, Copy, Debug)]
pub struct Waivers {
    pub erased: Erased,
    /// Whether a site without a backup key may write plain text.
    pub unencrypted: bool,
}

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
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct LastBackup {
    /// The time in the manifest.
    pub(crate) time: u64,
}

/// Request of `POST /backup-key`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewBackupKey {
    pub key: PublicBackupKey,
    /// Whether the key may take the place of another one.
    #[serde(default)]
    pub replace: bool,
}

/// Answer of `GET /backups`, and of each change of key and schedule.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct BackupStatus {
    pub key: Option<PublicBackupKey>,
    pub schedule: Option<ListedSchedule>,
    /// The time of the newest backup, in ms since the Unix epoch, as all times here.
    pub last_backup: Option<u64>,
    /// The times of the newest downloads. The oldest is first.
    pub downloads: Vec<u64>,
    /// Notes on the backups, and on the change that this answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl NewBackupKey {
    /// The error for a second key without `replace`.
    pub fn refusal(present: &PublicBackupKey) -> Error {
        Error::new(ErrorKind::Refused, format!("the site has the backup key {present}"))
            .next("if that key is lost or stolen, add --replace; nothing was changed")
    }

    /// Makes this the key of a stopped site. Blocks.
    pub fn store(&self, folder: &Folder) -> Result<(), Error> {
        folder.as_owner(|| {
            load_settings(folder)?;
            let _lock = folder.lock()?;
            BackupState::open(folder)?.update(|state| self.apply(state)).map(drop)
        })
    }

    /// Returns the earlier key.
    pub(crate) fn apply(&self, state: &mut BackupState) -> Result<Option<PublicBackupKey>, Error> {
        match &state.key {
            // An unnoticed change would leave the owner with a key that opens none of the later
            // backups.
            Some(present) if *present != self.key && !self.replace => Err(Self::refusal(present)),
            _ => Ok(state.set_key(&self.key, machine_time().as_millis())),
        }
    }
}

/// The backup key in the folder of a site. Blocks.
pub fn key_in(folder: &Folder) -> Result<Option<PublicBackupKey>, Error> {
    folder.as_owner(|| {
        load_settings(folder)?;
        Ok(BackupState::open(folder)?.get().key.clone())
    })
}

/// Writes and checks the backup of a folder whose site this process cannot ask. The file is
/// encrypted if the folder has a backup key. Blocks.
pub fn copy(folder: &Folder, file: &Path, waivers: Waivers) -> Result<WrittenBackup, Error> {
    let key = key_in(folder)?;
    if key.is_none() && !waivers.unencrypted {
        return Err(no_key());
    }
    if waivers.erased == Erased::Purge {
        folder.as_owner(|| purge(folder))?;
    }
    let backup = folder.as_owner(|| take(folder, waivers.erased, None, || {}))?;
    let bytes = backup.write(file, key.as_ref())?;
    let recorded = folder.as_owner(|| record(folder, backup.manifest.time));
    Ok(WrittenBackup {
        manifest: backup.manifest,
        bytes,
        is_encrypted: key.is_some(),
        unrecorded: recorded.err(),
    })
}

/// Fails unless the running site encrypts its backups.
pub async fn require_key(site: &SiteClient) -> Result<(), Error> {
    match site.get::<BackupStatus>(&["backups"]).await?.key {
        Some(_) => Ok(()),
        None => Err(no_key()),
    }
}

/// The refusal of a backup in plain text.
pub fn no_key() -> Error {
    Error::usage("the site has no backup key, and a backup has the keys to its money")
        .next("run `weft backup key KEY_FILE` once, or add --unencrypted")
}

/// Writes the backup of a running site. The file gets its name only with the right digest.
pub async fn download(
    site: &SiteClient,
    file: &Path,
    waivers: Waivers,
) -> Result<WrittenBackup, Error> {
    // The backup before an upgrade can come from a site that would send plain text unasked.
    if !waivers.unencrypted {
        require_key(site).await?;
    }
    let cut = || {
        Error::new(ErrorKind::Unreachable, "the download of the backup was cut")
            .next("repeat the command, or check the log of the site; no file was changed")
    };
    let mut draft = Draft::create(file)?;
    // The owner's key is not available here, so a second, temporary key lets this command check the
    // file.
    let check_key = BackupKey::generate();
    let mut query = vec![("accept", "age".to_owned()), ("check_key", check_key.public().into())];
    if waivers.erased == Erased::Keep {
        query.push(("erased", "keep".to_owned()));
    }
    if waivers.unencrypted {
        query.push(("unencrypted", true.to_string()));
    }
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

/// Takes the snapshot of the site of this process.
pub(crate) async fn take_running(site: &Site, erased: Erased) -> Result<Backup, Error> {
    if !matches!(timeout(FLUSH_TIME, prove_waiting(site)).await, Ok(Ok(()))) {
        tracing::info!("the backup has readings that are not proved yet");
    }
    if erased == Erased::Purge {
        site.parts()?.queue.purge_erased().await.map_err(not_purged)?;
        alarms::forget_erased(site).await.map_err(|error| not_purged(error.cause()))?;
    }
    if !site.sales.get().offered.is_empty() {
        sleep(SEAL_TIME).await;
    }
    let now = site.node.certain_time();
    let folder = site.plan.folder.clone();
    // A journal that takes no entries must not prevent the backup.
    let history = timeout(FLUSH_TIME, site.alarms.hold_history()).await.ok();
    let pause = (site.sales.pause(), history);
    let taken = spawn_blocking(move || take(&folder, erased, Some(now), || drop(pause)));
    taken.await.map_err(Error::failed)?
}

/// Removes the erased readings from the files of a stopped site. Opens no store of a site without
/// erasures, whose folder can be that of an earlier release. Blocks.
fn purge(folder: &Folder) -> Result<(), Error> {
    let erasures = Retentions::load(&folder.registry())?;
    if !has_spans(&erasures) {
        return Ok(());
    }
    let purge = async {
        purge_stopped(&folder.gateway(), &folder.registry()).await.map_err(not_purged)?;
        alarms::forget_erased_in(folder, &erasures).await.map_err(|it| not_purged(it.cause()))
    };
    // A thread and a runtime of its own, whose further threads inherit the rights of this one.
    let run = || {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(Error::failed)?.block_on(purge)
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn has_spans(erasures: &Retentions) -> bool {
    erasures.devices.values().any(|rules| !rules.erased.is_empty())
}

fn not_purged(cause: impl std::fmt::Display) -> Error {
    let cause = format!("the backup would have erased readings: {cause}");
    Error::new(ErrorKind::Refused, cause).next(
        "retry once the site runs without warnings of `weft doctor`, or accept them with \
         `weft backup site FILE --with-erased`",
    )
}

/// Takes the snapshot, calls `resume`, and then purges the seller's store. Retentions apply only
/// with `now`, which a stopped site lacks. Blocks.
fn take(
    folder: &Folder,
    erased: Erased,
    now: Option<Time>,
    resume: impl FnOnce(),
) -> Result<Backup, Error> {
    // The copies of one backup must stay out of the snapshot of another.
    static TAKING: Mutex<()> = Mutex::new(());
    let _taking = TAKING.lock();
    remove_scratch(folder)?;
    let shared = received::stored_devices(folder)?;
    let mut backup = snapshot(folder)?;
    resume();
    shared::leave_out(folder, shared, &mut backup)?;
    if erased == Erased::Purge {
        sold::leave_out_erased(folder, &mut backup, now)
            .map_err(|error| not_purged(error.cause()))?;
    }
    Ok(backup)
}

/// A kill can leave rewritten files, which no snapshot may take.
fn remove_scratch(folder: &Folder) -> Result<(), Error> {
    let path = folder.path().join(SCRATCH);
    match fs::remove_dir_all(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(cannot_use(&path, &error)),
        _ => Ok(()),
    }
}

fn load_settings(folder: &Folder) -> Result<SiteSettings, Error> {
    let settings = SiteSettings::load(folder)?.filter(|settings| settings.is_created);
    settings.ok_or_else(|| {
        Error::usage(format!("{} has no site", folder.path().display()))
            .next("pass the folder of `weft up` with --dir DIR")
    })
}

/// Refuses a site that could not start from its snapshot. Blocks.
fn snapshot(folder: &Folder) -> Result<Backup, Error> {
    let settings = load_settings(folder)?;
    require_files(folder)?;
    // Under this lock, no change of a device is half written.
    let gateway = settings.gateway(folder)?;
    let (_, _registry_lock) = GatewayFiles::of(&gateway).all().map_err(Error::usage)?;
    // Each payment changes this folder, and an id that is newer than the ledger does no harm.
    let records = Path::new("owner.key.changes");
    // No erasure of a partner would reach a backup. A restored site fetches the copies again.
    let omitted = Path::new(crate::folder::SHARED);
    let mut backup = Backup::take_with_records(KIND, folder.path(), records, omitted)?;
    // These open the running site, and a restored one creates its own.
    for token in [folder.local_login(), OperatorToken::beside(&folder.registry()).path()] {
        backup.leave_out(token.strip_prefix(folder.path()).unwrap_or(&token));
    }
    Ok(backup)
}

pub(crate) fn status(site: &Site) -> BackupStatus {
    let state = site.backups.state.get();
    BackupStatus {
        key: state.key.clone(),
        schedule: site.backups.listed(),
        notes: Vec::new(),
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
