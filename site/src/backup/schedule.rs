//! Schedule: writes one encrypted backup per day into a folder, and deletes the oldest ones.
//!
//! Invariant: a file is deleted only after a newer one is on disk, checked and recorded.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
};

use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, task::spawn_blocking};
use weft_api::machine_time;
use weft_durable::DiskSpace;
use weft_node::DiskLevel;
use weft_sdk::Error;
use weft_text::format::{date, quote};

use super::{
    Erased,
    rotation::{self, KEEP_MAX, WrittenFile},
    state::{BackupState, Schedule},
};
use crate::{
    archive::{Backup, Draft, PublicBackupKey},
    disk,
    folder::Folder,
    schedule::{Attempts, folder::TargetFolder},
    site::Site,
    state_file::StateFile,
};

/// Lead over the certain time from which the date of a backup is wrong, in ms.
const CLOCK_LEAD_MS: u64 = 24 * 3_600_000;

/// Request of `POST /backup-schedule`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewSchedule {
    /// An absolute path on the machine of the site.
    #[cfg_attr(test, schema(value_type = String))]
    pub folder: PathBuf,
    /// The number of backups to keep, from 1 to 1,000.
    pub keep: u16,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedSchedule {
    #[cfg_attr(test, schema(value_type = String))]
    pub folder: PathBuf,
    pub keep: u16,
    /// The time of its newest backup; `None` until the first one for this folder and key.
    pub last: Option<u64>,
    /// Whether the backup of today is still to come.
    pub due: bool,
    /// Why the last attempt failed.
    pub failure: Option<String>,
}

/// The backups of a running site.
pub(crate) struct Backups {
    pub(crate) state: StateFile<BackupState>,
    attempts: Attempts<()>,
}

/// The state of the schedule for the alarms.
#[derive(Debug)]
pub(crate) enum BackupHealth {
    /// No backup is missing, or none is scheduled.
    Fine,
    /// An attempt is about to tell.
    Pending,
    /// A cause, a semicolon and a next step.
    Problem(String),
}

impl Backups {
    pub(crate) fn open(folder: &Folder) -> Result<Arc<Self>, Error> {
        let state = BackupState::open(folder)?;
        Ok(Arc::new(Self { state, attempts: Attempts::new() }))
    }

    pub(crate) fn health(&self) -> BackupHealth {
        let state = self.state.get();
        let Some(schedule) = &state.schedule else { return BackupHealth::Fine };
        if let Some(text) = self.attempts.failure(&()) {
            return BackupHealth::Problem(format!("the daily backup has failed: {text}"));
        }
        match missed_warning(schedule) {
            Some(warning) => BackupHealth::Problem(warning),
            None if schedule.is_due(now()) => BackupHealth::Pending,
            None => BackupHealth::Fine,
        }
    }

    pub(super) fn listed(&self) -> Option<ListedSchedule> {
        let schedule = self.state.get().schedule.clone()?;
        Some(ListedSchedule {
            due: schedule.is_due(now()),
            failure: self.attempts.failure(&()),
            folder: schedule.folder,
            keep: schedule.keep,
            last: schedule.last,
        })
    }

    /// Ends the pause after a failure, because the owner has changed something.
    pub(crate) fn retry(&self) {
        self.attempts.retry();
    }

    /// Writes `backup`, and then deletes the files that it makes dispensable. Blocks.
    fn write(&self, site: &Folder, backup: &Backup, target: &Target) -> Result<(), Error> {
        let Target { file, folder, key, may_rotate } = target;
        // The name is stored before the write, so that the next attempt finds the draft after a
        // kill.
        let earlier = self.state.update(|state| Ok(state.begun.replace(file.clone())))?;
        earlier.iter().for_each(|earlier| Draft::remove_abandoned(earlier));
        // The files of a long doubt about the clock can have filled the disk.
        if *may_rotate
            && require_room(site, folder, backup.bytes()).is_err()
            && let Some(schedule) = &self.state.get().schedule
            && schedule.folder == *folder
        {
            self.rotate(folder, schedule.keep)?;
        }
        require_room(site, folder, backup.bytes())?;
        // The write would replace that backup, which can have other content under the same name.
        if file.symlink_metadata().is_ok() {
            return Err(Error::failed(format!("{} exists", file.display())).next("check the clock"));
        }
        backup.write(file, Some(key))?;
        let written =
            WrittenFile::of(file).map_err(|error| target_folder(site, folder).unusable(&error))?;
        let time = backup.manifest.time;
        super::record(site, time)?;
        let keep = self.state.update(|state| {
            rotation::remember(&mut state.written, written);
            state.restored = None;
            // The owner can have changed key or folder meanwhile.
            let is_current = state.key.as_ref() == Some(key);
            let schedule = state.schedule.as_mut().filter(|it| is_current && it.folder == *folder);
            Ok(schedule.map(|schedule| {
                schedule.last = Some(time);
                schedule.keep
            }))
        })?;
        // A file for an earlier key or folder is no reason to delete another backup.
        match keep {
            Some(keep) if *may_rotate => self.rotate(folder, keep),
            _ => Ok(()),
        }
    }

    fn rotate(&self, folder: &Path, keep: u16) -> Result<(), Error> {
        for old in rotation::dispensable(&self.state.get().written, folder, keep) {
            fs::remove_file(&old.path).map_err(|error| {
                Error::failed(format!("cannot delete {}: {error}", old.path.display()))
                    .next("the newer backups are complete; check the permissions of the folder")
            })?;
            self.state.update(|state| {
                state.written.retain(|other| *other != old);
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// The place and the key of one backup.
struct Target {
    file: PathBuf,
    folder: PathBuf,
    key: PublicBackupKey,
    /// False if a wrong clock can have made this backup due.
    may_rotate: bool,
}

/// Runs until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    let backups = &site.backups;
    loop {
        let state = backups.state.get();
        if let Some(key) = &state.key
            && let Some(schedule) = &state.schedule
            && schedule.is_due(now())
            && !backups.attempts.is_paused(&())
        {
            // The receivers hear of a missed backup, however fast it is made up.
            site.alarms.report_backups(backups.health());
            let failure = attempt(site, schedule, key).await.err().map(|error| {
                tracing::warn!(%error, "the daily backup has failed");
                error.to_string()
            });
            // A failure says nothing about a folder that the owner has chosen meanwhile.
            let present = backups.state.get().schedule.clone();
            let is_current = present.is_some_and(|it| it.folder == schedule.folder);
            backups.attempts.record((), if is_current { failure } else { None });
        }
        backups.attempts.await_turn().await;
    }
}

/// Stores a schedule whose folder the site can write to. Returns warnings for the owner.
pub(crate) async fn set(site: &Site, new: NewSchedule) -> Result<Vec<String>, Error> {
    let NewSchedule { folder, keep } = new;
    if site.backups.state.get().key.is_none() {
        return Err(Error::usage("the schedule needs a backup key")
            .next("run `weft backup key FILE` first"));
    }
    if !(1..=KEEP_MAX).contains(&keep) {
        return Err(Error::usage(format!("cannot keep {keep} backups"))
            .next(format!("select a number from 1 to {KEEP_MAX}")));
    }
    let own = site.plan.folder.clone();
    let prepared = spawn_blocking(move || target_folder(&own, &folder).prepare());
    let folder = prepared.await.map_err(Error::failed)??;
    let mut notes = Vec::new();
    if is_same_disk(site.plan.folder.path(), &folder) {
        notes.push(format!(
            "warning: {} is on the disk of the site; copy its files to another disk regularly",
            folder.display()
        ));
    }
    notes.extend(site.alarms.unheard("a failed backup").map(|text| format!("note: {text}")));
    site.backups.state.update(|state| {
        state.set_schedule(folder, keep, now());
        Ok(())
    })?;
    site.backups.retry();
    Ok(notes)
}

pub(crate) fn missed_warning(schedule: &Schedule) -> Option<String> {
    let since = date(schedule.missed_since(now())?);
    Some(format!(
        "the daily backup was missed, there is none since {since}; a running site makes it up, \
         and `weft backup status` shows the result"
    ))
}

async fn attempt(site: &Site, schedule: &Schedule, key: &PublicBackupKey) -> Result<(), Error> {
    if let Some(restored) = site.backups.state.get().restored {
        let folder = schedule.folder.clone();
        let name = site.name().to_owned();
        let check = spawn_blocking(move || require_newest(&folder, &name, restored));
        check.await.map_err(Error::failed)??;
    }
    let backup = super::take_running(site, Erased::Purge).await?;
    let file = schedule.folder.join(file_name(site.name(), backup.manifest.time));
    let may_rotate = site.node.certain_time().as_millis() + CLOCK_LEAD_MS >= backup.manifest.time;
    let target = Target { file, folder: schedule.folder.clone(), key: key.clone(), may_rotate };
    let backups = site.backups.clone();
    let folder = site.plan.folder.clone();
    let (sender, written) = oneshot::channel();
    // Not a task of the runtime, for which the stop of the site would wait.
    let write = move || drop(sender.send(backups.write(&folder, &backup, &target)));
    thread::Builder::new().name("backup".into()).spawn(write).map_err(Error::failed)?;
    written.await.map_err(Error::failed)?
}

/// `farm-2027-01-04-020000.backup`, with the time in UTC.
fn file_name(site: &str, time: u64) -> String {
    let second = String::from_iter(date(time).chars().take("2027-01-04 02:00:00".len()));
    format!("{site}-{}.backup", second.replace(' ', "-").replace(':', ""))
}

/// Fails if `folder` has a later backup of `site` than the `restored` one. The next file would have
/// the newest name, and lack the readings and keys of that backup. Blocks.
pub(crate) fn require_newest(folder: &Path, site: &str, restored: u64) -> Result<(), Error> {
    let own = file_name(site, restored);
    let shape = |name: &str| name.strip_prefix(site).map(|it| it.replace(char::is_numeric, "0"));
    // The attempt itself reports a folder that is gone.
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let names = Vec::from_iter(names.filter(|name| shape(name) == shape(&own)));
    // A name in the future is that of a wrong clock, and says nothing about the order. If the
    // restored backup has one, either its clock or the present one is wrong.
    let latest = file_name(site, now() + CLOCK_LEAD_MS);
    let plausible = names.iter().filter(|name| **name <= latest).max();
    let (newest, relation) = match names.iter().max() {
        _ if own <= latest => (plausible.filter(|name| **name > own), "is"),
        Some(last) if *last > own => (Some(last), "is"),
        _ => (plausible, "can be"),
    };
    let Some(newest) = newest.map(|name| folder.join(name)) else { return Ok(()) };
    let cause = format!("{} {relation} newer than the restored backup", newest.display());
    Err(Error::failed(cause).next(format!(
        "restore that file, or continue from the older state with `weft backup schedule {}`",
        quote(folder.display())
    )))
}

/// Refuses a folder that is gone, and a backup that would take the room of new readings.
fn require_room(site: &Folder, folder: &Path, bytes: u64) -> Result<(), Error> {
    tempfile::NamedTempFile::new_in(folder)
        .map_err(|error| target_folder(site, folder).unusable(&error))?;
    // A site with a full disk needs its backups, and a small file takes little from the sensors.
    let is_small = DiskSpace::of(folder).is_some_and(|space| bytes <= space.total / 1_000);
    let avoided = if is_small { DiskLevel::Reserve } else { DiskLevel::NoBulk };
    let lack = if is_same_disk(site.path(), folder) {
        disk::lack_of_room(folder, bytes, avoided)
    } else {
        DiskSpace::of(folder).and_then(|space| disk::lack(space.free, bytes))
    };
    let Some(lack) = lack else { return Ok(()) };
    Err(Error::failed(format!("{} {lack}", folder.display()))
        .next("free space, or select a folder on another disk"))
}

fn target_folder<'a>(site: &'a Folder, folder: &'a Path) -> TargetFolder<'a> {
    TargetFolder { site, path: folder, command: "weft backup schedule".to_owned() }
}

fn is_same_disk(one: &Path, other: &Path) -> bool {
    cfg_select! {
        unix => {
            use std::os::unix::fs::MetadataExt as _;

            let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
            device(one) == device(other)
        }
        _ => one.components().next() == other.components().next(),
    }
}

fn now() -> u64 {
    machine_time().as_millis()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_backup_of_the_same_site_holds_the_schedule() {
        let folder = tempfile::tempdir().unwrap();
        let time = 1_700_000_000_500;
        let add = |name: &str| fs::write(folder.path().join(name), "").unwrap();
        add(&file_name("farm", time - 1_000));
        add(&file_name("farm", time));
        add(&file_name("farm-3", time + 1_000));
        add("farm-notes.backup");
        let future = now() + 2 * CLOCK_LEAD_MS;
        add(&file_name("farm", future));
        require_newest(folder.path(), "farm", time).unwrap();

        let newer = file_name("farm", time + 1_000);
        add(&newer);
        let error = require_newest(folder.path(), "farm", time).unwrap_err();
        assert!(error.cause().contains(&newer), "{error}");
        let error = require_newest(folder.path(), "farm", future).unwrap_err();
        assert!(error.cause().contains(&format!("{newer} can be newer")), "{error}");
    }
}
