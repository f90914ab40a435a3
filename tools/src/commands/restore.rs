//! `weft restore`: puts the files of a backup back, on this or on another host.

use std::path::{Path, PathBuf};

use weft_api::time_text::{self, TimeZone};
use weft_core::time::Time;
use weft_sdk::site::finder::{self, SERVICE_FOLDER};
use weft_site::{
    Folder,
    archive::{self, BackupKey, CheckedBackup, Existing, RestoredPlace},
    copies,
    restore::{self, RestoredSite},
};
use weft_text::format::quote;

use crate::{failure::Failure, output::Output, service::system};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File that `weft backup` wrote
    file: PathBuf,
    /// File with the backup key, for an encrypted backup
    #[arg(long, value_name = "FILE")]
    backup_key: Option<PathBuf>,
    /// Put each file and directory into this folder, under its own name; for a site, its new folder
    /// [default: the places that were backed up; for a site, the folder of `weft up`]
    #[arg(long, value_name = "FOLDER")]
    to: Option<PathBuf>,
    /// As root: restore a site for the system service, in /var/lib/weft-site. Stops the service,
    /// and starts it again
    #[arg(long, conflicts_with = "to")]
    service: bool,
    /// Leave the system service stopped after the restore
    #[arg(long, requires = "service")]
    no_start: bool,
    /// Restore only the missing files and directories, and keep the existing ones
    #[arg(long, conflicts_with = "replace")]
    missing: bool,
    /// Rename existing files and directories to NAME.replaced-TIME, and restore all
    #[arg(long)]
    replace: bool,
}

pub(crate) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let existing = match (args.missing, args.replace) {
        (true, _) => Existing::Keep,
        (_, true) => Existing::MoveAside,
        _ => Existing::Refuse,
    };
    let key = args.backup_key.as_deref().map(BackupKey::load).transpose()?;
    let backup = CheckedBackup::open(&args.file, key.as_ref())?;
    let manifest = &backup.manifest;
    let places = if manifest.kind == weft_site::backup::KIND {
        vec![restore_site(&backup, args, existing, output).await?]
    } else if args.service {
        return Err(Failure::usage("--service needs the backup of a site").next("omit the flag"));
    } else {
        archive::restore(&backup, args.to.as_deref(), existing)?
    };
    if manifest.places.iter().zip(&places).any(|(place, it)| place.is_registry && it.restored) {
        output.note(
            "warning: the registry is that of the backup; before you start the gateway, repeat \
             each later `weft device` command, or topics that were ignored since are published, \
             and tokens that were ended since work again",
        );
    }
    let shown = serde_json::to_value(&places).map_err(Failure::failed)?;
    let value =
        serde_json::json!({ "kind": manifest.kind, "time": manifest.time, "places": shown });
    output.show(&value, || {
        let time = time_text::format(Time::from_millis(manifest.time), &TimeZone::UTC);
        let mut lines = vec![format!("backup    {} of {time}", manifest.kind)];
        for place in &places {
            let action = if place.restored { "restored" } else { "kept" };
            lines.extend(place.moved_to.iter().map(|to| format!("moved to  {}", to.display())));
            lines.push(format!("{action:<9} {}", place.path.display()));
        }
        lines.join("\n")
    })
}

async fn restore_site(
    backup: &CheckedBackup,
    args: &Args,
    existing: Existing,
    output: Output,
) -> Result<RestoredPlace, Failure> {
    let service = args.service.then(|| PathBuf::from(SERVICE_FOLDER));
    let dir = service.or_else(|| args.to.clone()).or_else(finder::selected_folder);
    let folder = Folder::at(&dir.map_or_else(unselected_folder, Ok)?)?;
    let mut start = format!("weft up --dir {}", quote(folder.path().display()));
    if folder.path() == Path::new(SERVICE_FOLDER) {
        Folder::of_service()?;
        "sudo weft up --service".clone_into(&mut start);
    }
    let controls_service = args.service && system::is_installed();
    let restored = if controls_service {
        restore_service(backup, &folder, existing)?
    } else {
        restore::restore(backup, &folder, existing)?
    };
    // So that commands tell of the stopped site, and make no second account.
    finder::remember(folder.path());
    restored.notes.iter().for_each(|note| output.note(note));
    copies::warnings(&folder).iter().for_each(|warning| output.note(warning));
    if controls_service && !args.no_start {
        start_service(&folder).await.inspect_err(|_| {
            output.note(&format!("note: the files are restored; start the site with `{start}`"));
        })?;
        output.note("note: the service runs; `sudo weft doctor` shows what it waits for");
    } else {
        output.note(&format!("note: start the site with `{start}`"));
    }
    Ok(restored.place)
}

/// Stops the service only for a restore that is not refused, and starts it again after a failure.
fn restore_service(
    backup: &CheckedBackup,
    folder: &Folder,
    existing: Existing,
) -> Result<RestoredSite, Failure> {
    restore::plan(backup, folder, existing)?;
    let was_active = system::is_active();
    system::stop()?;
    let restored = restore::restore(backup, folder, existing);
    // In an empty folder, the service would fail, or found a new site.
    if restored.is_err() && was_active && folder.settings().exists() {
        system::start()?;
    }
    Ok(restored?)
}

async fn start_service(folder: &Folder) -> Result<(), Failure> {
    copies::refuse_running(folder)?;
    system::start()?;
    system::await_status(|_| true).await.map(drop)
}

/// The default folder, unless the user has a site elsewhere. Only the user knows whether the backup
/// is meant to replace that site.
fn unselected_folder() -> Result<PathBuf, Failure> {
    let next = "select the folder of the restored site with --to FOLDER; nothing was changed";
    let folder = finder::folder_to_start().map_err(|error| error.next(next))?;
    if finder::default_folder().as_ref() != Some(&folder) {
        return Err(Failure::usage(format!("you have a site in {}", folder.display())).next(next));
    }
    Ok(folder)
}
