//! `weft up --service`: prepares the site of the system, and lets systemd run it.
//!
//! The first start happens here, so its errors appear in the terminal, and no unit has a ticket.

use std::{process::Command, time::Duration};

use tokio::{
    runtime::Builder,
    task::spawn_blocking,
    time::{Instant, sleep},
};
use weft_sdk::Error;
use weft_site::{
    Folder, Prepared, StartOptions,
    finder::{SERVICE_FOLDER, status_of},
    request_console_links,
};

use super::{FIRST_START_TIME, banner::Banner, check_copies};
use crate::{failure::Failure, output::Output};

const UNIT: &str = "weft-site.service";

/// Pause between two looks at the starting service.
const POLL: Duration = Duration::from_millis(200);

pub(super) async fn start(options: StartOptions, output: Output) -> Result<(), Failure> {
    let folder = Folder::of_service()?;
    check_copies(&folder, output)?;
    let was_running = status_of(folder.path()).await.is_ok();
    systemctl(&["stop"])?;
    let prepared = prepare_as_owner(&folder, options).await;
    // A refused flag must not leave the sensors without their site.
    if prepared.is_ok() || was_running {
        // Earlier failures would count against the limit of starts. This fails if there were none.
        let _ = systemctl(&["reset-failed"]);
        systemctl(&["enable", "--now"])?;
    }
    let prepared = prepared?;
    prepared.notes.iter().for_each(|note| output.note(note));

    let deadline = Instant::now() + FIRST_START_TIME;
    loop {
        match status_of(folder.path()).await {
            Ok(status) if status.usable || Instant::now() > deadline => {
                let is_new = prepared.is_new;
                // Without links, the banner names the command that prints them.
                let links = &request_console_links(&folder).await.unwrap_or_default();
                let banner =
                    Banner { folder: folder.path(), status: &status, links, is_new, sudo: "sudo " };
                banner.show(output)?;
                output.note("for commands without sudo: weft login $(sudo weft login --new)");
                return Ok(());
            }
            Err(_) if Instant::now() > deadline || systemctl(&["is-failed", "--quiet"]).is_ok() => {
                return Err(Failure::failed("the service of the site does not start")
                    .next(format!("`journalctl -u {UNIT}` has the cause")));
            }
            _ => sleep(POLL).await,
        }
    }
}

async fn prepare_as_owner(folder: &Folder, options: StartOptions) -> Result<Prepared, Failure> {
    let folder = folder.clone();
    let prepare = move || {
        folder.as_owner(|| {
            let _lock = folder.lock()?;
            // The threads of the program's runtime have the rights of root.
            let runtime = Builder::new_current_thread().enable_all().build();
            runtime.map_err(Error::failed)?.block_on(weft_site::prepare(&folder, options))
        })
    };
    Ok(spawn_blocking(prepare).await.map_err(Error::failed)??)
}

fn systemctl(words: &[&str]) -> Result<(), Failure> {
    let next = format!("without systemd, run `weft up --dir {SERVICE_FOLDER}` as the user weft");
    let ran = Command::new("systemctl").args(words).arg(UNIT).output();
    let ran =
        ran.map_err(|error| Failure::failed(format!("cannot run systemctl: {error}")).next(&next))?;
    if ran.status.success() {
        return Ok(());
    }
    let cause = String::from_utf8_lossy(&ran.stderr);
    Err(Failure::failed(format!("systemctl {} failed: {}", words.join(" "), cause.trim()))
        .next(next))
}
