//! Restore: puts the places of a backup file back.
//!
//! Invariant: nothing is deleted, and nothing of a running service is moved. All places are on
//! disk in private drafts before the first one gets its name.

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use serde::Serialize;
use weft_client::host::machine_time;
use weft_gateway::GatewayFiles;

use super::{
    Manifest, Place,
    extract::{CheckedBackup, set_mode},
};
use crate::failure::Failure;

/// Depth below a place at which the lock of a store can lie.
const LOCK_DEPTH_MAX: u32 = 3;

/// Treatment of a place that exists with other content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existing {
    Refuse,
    Keep,
    MoveAside,
}

/// Result for one place. The names of the fields are part of the interface.
#[derive(Debug, Serialize)]
pub(crate) struct RestoredPlace {
    pub(crate) path: PathBuf,
    /// False if the place existed and was kept.
    pub(crate) restored: bool,
    /// New path of the earlier content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) moved_to: Option<PathBuf>,
}

/// Restores `file` to its places, or into the folder `to`.
pub(crate) fn restore(
    file: &Path,
    to: Option<&Path>,
    existing: Existing,
) -> Result<(Manifest, Vec<RestoredPlace>), Failure> {
    let backup = CheckedBackup::open(file)?;
    let mut places = Vec::new();
    let mut locks = Vec::new();
    let ending = format!("replaced-{}", machine_time().as_millis());
    for place in &backup.manifest.places {
        let path = to.map_or_else(|| place.path.clone(), |folder| folder.join(&place.name));
        let is_free = is_free(&path);
        let restored =
            is_free || (existing != Existing::Keep && !backup.equals(&place.name, &path));
        let moved_to = (restored && !is_free).then(|| path.with_added_extension(&ending));
        if existing != Existing::Keep {
            lock_stores(&path, LOCK_DEPTH_MAX, &mut locks)?;
        }
        places.push(RestoredPlace { path, restored, moved_to });
    }
    let taken = places.iter().filter(|place| place.moved_to.is_some());
    let taken = Vec::from_iter(taken.map(|place| place.path.display().to_string()));
    if existing == Existing::Refuse && !taken.is_empty() {
        return Err(Failure::usage(format!("other data exists at {}", taken.join(", "))).next(
            "--missing restores only the missing places, --replace moves the existing ones aside, \
             and --to FOLDER selects another folder; nothing was changed",
        ));
    }
    if existing == Existing::Keep {
        refuse_mixture(&backup, &places)?;
    }
    if cfg!(windows) {
        // Windows renames no folder with an open file, which also protects a running service.
        locks.clear();
    }
    install(&backup, &places).map_err(|error| {
        Failure::failed(format!("cannot restore {}: {error}", file.display())).next(
            "check free space and permissions, and repeat the command with --missing; a place that \
             is a mount point needs --to FOLDER",
        )
    })?;
    Ok((backup.manifest, places))
}

/// Refuses a partial restore that has no effect, or whose files do not fit the kept ones. An older
/// `private.toml` beside a newer registry would make a later device public.
fn refuse_mixture(backup: &CheckedBackup, places: &[RestoredPlace]) -> Result<(), Failure> {
    let all = || backup.manifest.places.iter().zip(places);
    let changed = |is_meant: fn(&Place) -> bool| {
        let kept = all().filter(|(place, result)| is_meant(place) && !result.restored);
        let changed = kept.filter(|(place, result)| !backup.equals(&place.name, &result.path));
        Vec::from_iter(changed.map(|(_, result)| result.path.display().to_string())).join(", ")
    };
    let replace = "--replace restores all, and moves the existing data aside; nothing was changed";
    if !places.iter().any(|place| place.restored) {
        let cause = "no file or directory is missing as a whole, and a part cannot return alone";
        return Err(Failure::usage(cause).next(replace));
    }
    let account = changed(|place| place.name == GatewayFiles::ACCOUNT);
    if !account.is_empty() {
        let cause = format!("the existing files are those of another gateway, as {account} shows");
        return Err(Failure::usage(cause).next(replace));
    }
    let registry = changed(|place| place.is_registry);
    if !registry.is_empty() && all().any(|(place, result)| place.is_registry && result.restored) {
        let cause = format!("a file of the registry is missing, and others changed: {registry}");
        return Err(Failure::usage(cause).next(
            "use a newer backup, or move the changed files away and repeat the command; nothing \
             was changed",
        ));
    }
    Ok(())
}

fn install(backup: &CheckedBackup, places: &[RestoredPlace]) -> io::Result<()> {
    let mut folders = Vec::new();
    let mut drafts = BTreeMap::new();
    let named = backup.manifest.places.iter().map(|place| place.name.as_str()).zip(places);
    let named = Vec::from_iter(named.filter(|(_, place)| place.restored));
    for (name, place) in &named {
        let parent = Path::new(".").join(place.path.parent().unwrap_or(&place.path));
        create_private_folder(&parent)?;
        let folder = tempfile::Builder::new().prefix(".weft-restore-").tempdir_in(parent)?;
        set_mode(folder.path(), 0o700)?;
        drafts.insert(*name, folder.path().join("draft"));
        folders.push(folder);
    }
    backup.extract(&drafts)?;
    // First all old data leaves, so that an interruption leaves no mixture of old and new.
    for (_, place) in &named {
        place.moved_to.iter().try_for_each(|aside| weft_durable::rename(&place.path, aside))?;
    }
    for (name, place) in &named {
        if cfg!(windows) && place.path.is_dir() {
            // Not each file system of Windows replaces an empty folder.
            fs::remove_dir(&place.path)?;
        }
        weft_durable::rename(drafts.get(name).expect("each place has a draft"), &place.path)?;
    }
    Ok(())
}

fn create_private_folder(folder: &Path) -> io::Result<()> {
    let missing = Vec::from_iter(folder.ancestors().take_while(|it| !it.exists()));
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(folder)?;
    missing.into_iter().try_for_each(weft_durable::sync_parent)
}

/// Whether `path` is missing, or an empty folder.
fn is_free(path: &Path) -> bool {
    let is_empty = || fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
    path.symlink_metadata().ok().is_none_or(|found| found.is_dir() && is_empty())
}

/// Takes the lock of each store in `folder`, so that no service runs or starts there.
fn lock_stores(folder: &Path, depth: u32, locks: &mut Vec<File>) -> Result<(), Failure> {
    if let Ok(lock) = File::open(folder.join("lock")) {
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(Failure::failed(format!("a running program uses {}", folder.display()))
                .next("stop that gateway, seller or buyer; nothing was changed"));
        }
        locks.push(lock);
        return Ok(());
    }
    let Some(depth) = depth.checked_sub(1) else { return Ok(()) };
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.try_for_each(|entry| lock_stores(&entry.path(), depth, locks))
}
