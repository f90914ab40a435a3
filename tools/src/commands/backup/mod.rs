//! `weft backup`: writes all files of a site, gateway, seller or buyer into one file, also while
//! that service runs.
//!
//! Invariant: each backup has secrets, so none is written in plain text without `--unencrypted`.

mod key;
mod schedule;

use std::path::{Path, PathBuf};

use serde_json::json;
use weft_gateway::GatewayFiles;
use weft_keys::Location;
use weft_sdk::site::finder;
use weft_site::{
    Folder,
    archive::{Backup, BackupKey},
    backup::{self, BackupStatus, Erased, Waivers, WrittenBackup},
};
use weft_site_api::SiteClient;
use weft_text::files::beside;

use crate::{
    failure::Failure, files::backup_key::SelectedSite, output::Output, service::gateway::FileArgs,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    service: Service,
}

#[derive(Debug, clap::Subcommand)]
enum Service {
    /// Back up a site: its keys, ledger, devices and readings. Also works with a remote login
    Site {
        /// File to write, encrypted for the key of `weft backup key`. An earlier backup is replaced
        file: PathBuf,
        /// Folder of the site [default: the site of the context, or the one site of this user]
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
        /// Write the backup although the site cannot remove erased readings from its files now
        #[arg(long)]
        with_erased: bool,
        /// If the site has no backup key: write the keys to its money in plain text
        #[arg(long)]
        unencrypted: bool,
    },
    /// Create the key with which the site encrypts each backup. Only you keep its secret
    Key(key::Args),
    /// Let the site write an encrypted backup each day, and delete the oldest ones
    Schedule(schedule::Args),
    /// Show the site's backup key, its schedule, and the times of the newest downloads
    Status,
    /// Back up a gateway: its key, registry files, queue and stores. Use the flags of the gateway
    Gateway {
        #[command(flatten)]
        target: BackupFile,
        #[command(flatten)]
        files: FileArgs,
    },
    /// Back up the records of a seller or buyer, without the key of the account
    Market {
        #[command(flatten)]
        target: BackupFile,
        /// Directory with the records of sales and purchases [default: those of all your accounts]
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

/// The backup of a service that stores no backup key.
#[derive(Debug, clap::Args)]
struct BackupFile {
    /// File to write. An earlier backup is replaced
    file: PathBuf,
    /// Encrypt for the key in this file, which `weft backup key FILE --no-site` creates
    #[arg(long, value_name = "FILE")]
    backup_key: Option<PathBuf>,
    /// Write the secrets in plain text
    #[arg(long, conflicts_with = "backup_key")]
    unencrypted: bool,
}

impl BackupFile {
    fn write(&self, backup: Backup, output: Output) -> Result<(), Failure> {
        let key = match &self.backup_key {
            // A key that replaced a moved one unasked would be lost together with this machine.
            Some(file) => Some(BackupKey::load(file)?.public()),
            None if self.unencrypted => None,
            None => {
                return Err(Failure::usage("the backup would have secrets in plain text").next(
                    "run `weft backup key KEY_FILE --no-site` once and add --backup-key KEY_FILE, \
                     or add --unencrypted",
                ));
            }
        };
        let bytes = backup.write(&self.file, key.as_ref())?;
        let is_encrypted = key.is_some();
        let written =
            WrittenBackup { manifest: backup.manifest, bytes, is_encrypted, unrecorded: None };
        show(&self.file, &written, output)
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.service {
        Service::Site { file, dir, with_erased, unencrypted } => {
            let erased = if with_erased { Erased::Keep } else { Erased::Purge };
            let waivers = Waivers { erased, unencrypted };
            let written = match select_site(dir)? {
                SelectedSite::Running(site) => download(&site, &file, waivers, output).await?,
                SelectedSite::Stopped(folder) => backup::copy(&folder, &file, waivers)?,
            };
            if let Some(error) = &written.unrecorded {
                output.note(&format!("note: the site has not noted the backup: {}", error.cause()));
            }
            show(&file, &written, output)
        }
        Service::Key(args) => key::run(args, output).await,
        Service::Schedule(args) => schedule::run(args, &running_site()?, output).await,
        Service::Status => {
            let status = running_site()?.get::<BackupStatus>(&["backups"]).await?;
            schedule::show(&status, output)
        }
        Service::Gateway { target, files } => target.write(take_gateway(&files, output)?, output),
        Service::Market { target, dir } => {
            let backup = Backup::take_market(&dir.unwrap_or_default())?;
            output.note("note: the backup lacks the key of the account; back that key up once");
            target.write(backup, output)
        }
    }
}

fn running_site() -> Result<SiteClient, Failure> {
    finder::selected_site(&weft_sdk::Settings::default()).ok_or_else(|| finder::missing().into())
}

/// The site in `dir`, or else that of the context or the only one of this user.
fn select_site(dir: Option<PathBuf>) -> Result<SelectedSite, Failure> {
    if dir.is_none()
        && let Some(site) = finder::selected_site(&weft_sdk::Settings::default())
    {
        return Ok(SelectedSite::Running(site));
    }
    let folders = dir.map_or_else(finder::folders, |dir| vec![dir]);
    let folder = match folders.as_slice() {
        [] => return Err(finder::missing().into()),
        [folder] => Folder::at(folder)?,
        several => {
            let names = Vec::from_iter(several.iter().map(|folder| folder.display().to_string()));
            return Err(Failure::usage(format!("there are several sites: {}", names.join(", ")))
                .next("select one with --dir DIR"));
        }
    };
    Ok(match finder::client_of(folder.path()) {
        Ok(site) => SelectedSite::Running(site),
        Err(_) => SelectedSite::Stopped(folder),
    })
}

async fn download(
    site: &SiteClient,
    file: &Path,
    waivers: Waivers,
    output: Output,
) -> Result<WrittenBackup, Failure> {
    let written = backup::download(site, file, waivers).await?;
    // The file is complete, so missing notes are no failure.
    if let Ok(status) = site.get::<BackupStatus>(&["backups"]).await {
        status.notes.iter().for_each(|note| output.note(note));
    }
    Ok(written)
}

fn show(file: &Path, written: &WrittenBackup, output: Output) -> Result<(), Failure> {
    let WrittenBackup { manifest, bytes, is_encrypted, .. } = written;
    let places = Vec::from_iter(manifest.places.iter().map(|it| it.path.display().to_string()));
    let file = file.display().to_string();
    let value = json!({ "file": file, "kind": manifest.kind, "time": manifest.time,
        "bytes": bytes, "places": places, "encrypted": is_encrypted });
    let advice = if *is_encrypted { "only the backup key opens it" } else { "keep it secret" };
    output.show(&value, || {
        format!("wrote {file}, {bytes} bytes; {advice}. It has:\n  {}", places.join("\n  "))
    })
}

fn take_gateway(args: &FileArgs, output: Output) -> Result<Backup, Failure> {
    let config = args.load(None, output)?;
    let own = &config.gateway;
    let tls = &config.tls;
    let (mut paths, _lock) = GatewayFiles::of(&config).all()?;
    if !paths.contains(&own.data_dir) {
        return Err(Failure::usage(format!("{} has no queue", own.data_dir.display()))
            .next("pass the flags and the environment with which the gateway has run"));
    }
    let is_registry =
        |path: &&PathBuf| **path == own.devices_file || path.extension() == Some("toml".as_ref());
    let registry = Vec::from_iter(paths.iter().filter(is_registry).cloned());
    if !Location::of(&own.key_file).is_file() {
        output.note("note: the backup lacks the key, which is no file; back it up at its source");
    }
    let of_key = [".account", ".next"].map(|ending| beside(&own.key_file, ending));
    let named = [&own.ca_file, &tls.certificate_file, &tls.key_file].map(Clone::clone);
    let more = of_key.into_iter().chain(named).chain(args.config.clone());
    paths.extend(more.filter(|path| path.is_file()));
    let mut backup = Backup::take("gateway", &paths)?;
    backup.mark_registry(&registry);
    Ok(backup)
}
