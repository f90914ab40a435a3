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
use tempfile::TempDir;
use weft_api::machine_time;
use weft_core::time::Time;
use weft_gateway::GatewayFiles;
use weft_sdk::Error;
use weft_trade::restores;

use super::{
    MARKET_KIND, Place,
    extract::{CheckedBackup, set_mode},
};

/// Depth below a place at which the lock of a store can lie.
const LOCK_DEPTH_MAX: u32 = 3;

/// Treatment of a place that exists with other content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    Refuse,
    Keep,
    MoveAside,
}

/// Result for one place. The names of the fields are part of the interface.
#[derive(Debug, Serialize)]
pub struct RestoredPlace {
    pub path: PathBuf,
    /// False if the place existed and was kept.
    pub restored: bool,
    /// New path of the earlier content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<PathBuf>,
}

impl RestoredPlace {
    /// The place at `path`, whose present content moves aside.
    pub(crate) fn replacing(path: PathBuf) -> Self {
        let moved_to = (!is_free(&path)).then(|| path.with_added_extension(aside_ending()));
        Self { path, restored: true, moved_to }
    }
}

/// Restores `backup` to its places, or into the folder `to`.
pub fn restore(
    backup: &CheckedBackup,
    to: Option<&Path>,
    existing: Existing,
) -> Result<Vec<RestoredPlace>, Error> {
    let mut places = Vec::new();
    let mut locks = Vec::new();
    let ending = aside_ending();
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
        return Err(Error::usage(format!("other data exists at {}", taken.join(", "))).next(
            "--missing restores only the missing places, --replace moves the existing ones aside, \
             and --to FOLDER selects another folder; nothing was changed",
        ));
    }
    if existing == Existing::Keep {
        refuse_mixture(backup, &places)?;
    }
    if cfg!(windows) {
        // Windows renames no folder with an open file, which also protects a running service.
        locks.clear();
    }
    install(backup, &places, |draft| match backup.manifest.kind.as_str() {
        MARKET_KIND => restores::record(draft, Time::from_millis(backup.manifest.time)),
        _ => Ok(()),
    })?;
    Ok(places)
}

fn aside_ending() -> String {
    format!("replaced-{}", machine_time().as_millis())
}

/// Refuses a partial restore that has no effect, or whose files do not fit the kept ones. An older
/// `private.toml` beside a newer registry would make a later device public.
fn refuse_mixture(backup: &CheckedBackup, places: &[RestoredPlace]) -> Result<(), Error> {
    let all = || backup.manifest.places.iter().zip(places);
    let changed = |is_meant: fn(&Place) -> bool| {
        let kept = all().filter(|(place, result)| is_meant(place) && !result.restored);
        let changed = kept.filter(|(place, result)| !backup.equals(&place.name, &result.path));
        Vec::from_iter(changed.map(|(_, result)| result.path.display().to_string())).join(", ")
    };
    let replace = "--replace restores all, and moves the existing data aside; nothing was changed";
    if !places.iter().any(|place| place.restored) {
        let cause = "no file or directory is missing as a whole, and a part cannot return alone";
        return Err(Error::usage(cause).next(replace));
    }
    let account = changed(|place| place.name == GatewayFiles::ACCOUNT);
    if !account.is_empty() {
        let cause = format!("the existing files are those of another gateway, as {account} shows");
        return Err(Error::usage(cause).next(replace));
    }
    let registry = changed(|place| place.is_registry);
    if !registry.is_empty() && all().any(|(place, result)| place.is_registry && result.restored) {
        let cause = format!("a file of the registry is missing, and others changed: {registry}");
        return Err(Error::usage(cause).next(
            "use a newer backup, or move the changed files away and repeat the command; nothing \
             was changed",
        ));
    }
    Ok(())
}

/// Creates the restored places. `adjust` can change the draft of each one.
pub(crate) fn install(
    backup: &CheckedBackup,
    places: &[RestoredPlace],
    mut adjust: impl FnMut(&Path) -> Result<(), Error>,
) -> Result<(), Error> {
    let failed = |error: io::Error| {
        Error::failed(format!("cannot restore the backup: {error}")).next(
            "check free space and permissions, and repeat the command, for a gateway or a seller \
             with --missing; a place that is a mount point needs --to FOLDER",
        )
    };
    let mut folders = Vec::new();
    let mut drafts = BTreeMap::new();
    let named = backup.manifest.places.iter().map(|place| place.name.as_str()).zip(places);
    let named = Vec::from_iter(named.filter(|(_, place)| place.restored));
    for (name, place) in &named {
        let folder = create_draft_folder(&place.path).map_err(failed)?;
        drafts.insert(*name, folder.path().join("draft"));
        folders.push(folder);
    }
    backup.extract(&drafts).map_err(failed)?;
    drafts.values().try_for_each(|draft| adjust(draft))?;
    // First all old data leaves, so that an interruption leaves no mixture of old and new.
    for (_, place) in &named {
        if let Some(aside) = &place.moved_to {
            weft_durable::rename(&place.path, aside).map_err(failed)?;
        }
    }
    for (name, place) in &named {
        if cfg!(windows) && place.path.is_dir() {
            // Not each file system of Windows replaces an empty folder.
            fs::remove_dir(&place.path).map_err(failed)?;
        }
        let draft = drafts.get(name).expect("each place has a draft");
        weft_durable::rename(draft, &place.path).map_err(failed)?;
    }
    Ok(())
}

/// Creates a private folder beside `place`.
fn create_draft_folder(place: &Path) -> io::Result<TempDir> {
    // The draft lies beside its place, because a rename cannot cross file systems.
    let parent = Path::new(".").join(place.parent().unwrap_or(place));
    create_private_folder(&parent)?;
    let folder = tempfile::Builder::new().prefix(".weft-restore-").tempdir_in(parent)?;
    set_mode(folder.path(), 0o700).map(|()| folder)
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
fn lock_stores(folder: &Path, depth: u32, locks: &mut Vec<File>) -> Result<(), Error> {
    if let Ok(lock) = File::open(folder.join("lock")) {
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(Error::failed(format!("a running program uses {}", folder.display()))
                .next("stop that gateway, seller or buyer; nothing was changed"));
        }
        locks.push(lock);
        return Ok(());
    }
    let Some(depth) = depth.checked_sub(1) else { return Ok(()) };
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.try_for_each(|entry| lock_stores(&entry.path(), depth, locks))
}
