//! `weft up --service`: prepares the site of the system, and lets systemd run it.
//!
//! The first start happens here, so its errors appear in the terminal, and no unit has a ticket.

use tokio::{runtime::Builder, task::spawn_blocking};
use weft_sdk::{Error, site::finder};
use weft_site::{Folder, Prepared, SiteSettings, StartOptions, request_console_links};

use super::{banner::Banner, check_copies};
use crate::{failure::Failure, output::Output, service::system};

pub(super) async fn start(options: StartOptions, output: Output) -> Result<(), Failure> {
    let folder = Folder::of_service()?;
    check_copies(&folder, output)?;
    // A site that runs with its earlier settings would not start again with unreadable ones.
    folder.as_owner(|| SiteSettings::load(&folder))?;
    // A service that is still starting does not answer yet.
    let was_running = system::is_active();
    system::stop()?;
    let prepared = prepare_as_owner(&folder, options).await;
    // A refused flag must not leave the sensors without their site.
    let started = if prepared.is_ok() || was_running { system::start() } else { Ok(()) };
    if prepared.is_err()
        && let Err(failure) = &started
    {
        output.note(&format!("warning: the service has stopped: {}", failure.cause()));
    }
    let prepared = prepared?;
    started?;
    prepared.notes.iter().for_each(|note| output.note(note));

    let status = system::await_status(|status| status.usable).await?;
    let is_new = prepared.is_new;
    // Without links, the banner names the command that prints them.
    let links = &request_console_links(&folder).await.unwrap_or_default();
    Banner { folder: folder.path(), status: &status, links, is_new, sudo: "sudo " }.show(output)?;
    output.note("for commands without sudo: weft login $(sudo weft login --new)");
    Ok(())
}

async fn prepare_as_owner(folder: &Folder, options: StartOptions) -> Result<Prepared, Failure> {
    let folder = folder.clone();
    let prepare = move || {
        folder.as_owner(|| {
            let _lock = folder.lock()?;
            // The threads of the program's runtime have the rights of root.
            let runtime = Builder::new_current_thread().enable_all().build();
            let prepared = weft_site::prepare(&folder, options, finder::remember);
            runtime.map_err(Error::failed)?.block_on(prepared)
        })
    };
    Ok(spawn_blocking(prepare).await.map_err(Error::failed)??)
}
