//! `weft backup schedule` and `weft backup status`: the daily backups of a site.

use std::{path::PathBuf, time::Duration};

use tokio::time::sleep;
use weft_site::backup::{BackupStatus, NewSchedule};
use weft_site_api::SiteClient;
use weft_text::format::date;

use crate::{failure::Failure, output::Output, service::target_folder};

/// Number of backups that a new schedule keeps.
const KEEP_DEFAULT: u16 = 7;

/// Pause between two looks at the first backup.
const POLL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Folder on the machine of the site, best on another disk
    #[arg(required_unless_present = "off")]
    folder: Option<PathBuf>,
    /// Number of backups to keep [default: as before, or 7]
    #[arg(long, value_name = "N")]
    keep: Option<u16>,
    /// End the daily backups. Their files stay
    #[arg(long, conflicts_with_all = ["folder", "keep"])]
    off: bool,
}

pub(super) async fn run(args: Args, site: &SiteClient, output: Output) -> Result<(), Failure> {
    let Some(folder) = args.folder else {
        return show(&site.delete::<BackupStatus>(&["backup-schedule"], &[]).await?, output);
    };
    let folder = target_folder::resolve(site, folder)?;
    // A repeat without --keep must not delete backups.
    let before = site.get::<BackupStatus>(&["backups"]).await?.schedule;
    let keep = args.keep.or(before.map(|schedule| schedule.keep)).unwrap_or(KEEP_DEFAULT);
    let new = NewSchedule { folder, keep };
    let request = async || site.post(&["backup-schedule"], &new).await;
    let mut status: BackupStatus = target_folder::allow(site, &new.folder, request, output).await?;
    status.notes.iter().for_each(|note| output.note(note));
    while let Some(schedule) = status.schedule.as_ref().filter(|schedule| schedule.due) {
        if let Some(failure) = &schedule.failure {
            return Err(Failure::failed(format!("the backup has failed: {failure}"))
                .next("the schedule is stored, and the site tries again each hour"));
        }
        sleep(POLL).await;
        status = site.get(&["backups"]).await?;
    }
    show(&status, output)
}

pub(super) fn show(status: &BackupStatus, output: Output) -> Result<(), Failure> {
    output.show(status, || {
        let key = status.key.as_ref().map(ToString::to_string);
        let key = key.unwrap_or_else(|| "none, so backups are not encrypted".to_owned());
        let mut lines = vec![format!("key        {key}")];
        match &status.schedule {
            Some(schedule) => {
                let folder = schedule.folder.display();
                lines.push(format!("schedule   daily into {folder}, keeps {}", schedule.keep));
                lines
                    .extend(schedule.failure.iter().map(|failure| format!("failed     {failure}")));
            }
            None => lines.push("schedule   none".to_owned()),
        }
        lines.push(format!("newest     {}", status.last_backup.map_or("none".to_owned(), date)));
        lines.extend(status.downloads.iter().map(|time| format!("download   {}", date(*time))));
        lines.join("\n")
    })
}
