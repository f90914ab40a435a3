//! `weft up`: runs a site, and first creates it.

mod banner;
mod service;

use std::{
    env,
    io::{IsTerminal as _, stderr, stdout},
    path::PathBuf,
    pin::pin,
    process::Command,
    time::Duration,
};

use clap::value_parser;
use tokio::time::{Instant, timeout};
use weft_core::time::Span;
use weft_node::{Setting, config::LogConfig};
use weft_sdk::site::finder;
use weft_site::{
    Folder, Site, StartOptions,
    alarms::outage::{Outage, is_disk_at_fault},
    copies,
};
use weft_text::format::quote;

use self::banner::Banner;
use crate::{
    args::parse_setting,
    failure::{CANNOT_LISTEN, Exit, Failure},
    output::Output,
    program,
    service::{
        logs, readiness,
        site::{End, note_outage, serve},
    },
    signals::shutdown_signal,
};

/// Longest wait for the network at the first start, and at a later one.
const FIRST_START_TIME: Duration = Duration::from_secs(120);
const LATER_START_TIME: Duration = Duration::from_secs(20);

/// Passes the length of an outage on to the next start, whose clock would otherwise be in doubt.
const OUTAGE_VARIABLE: &str = "WEFT_OUTAGE_MS";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Folder with all files of the site [default: ~/.local/share/weft/site, or that of your site]
    #[arg(long, value_name = "DIR", env = finder::VARIABLE)]
    dir: Option<PathBuf>,
    /// Name by which partners know the site [default: that of this machine, or of the ticket]
    #[arg(long)]
    name: Option<String>,
    /// Join the network of the site that has made this ticket with `weft invite`
    #[arg(long, value_name = "TICKET", env = "WEFT_JOIN", hide_env_values = true)]
    join: Option<String>,
    /// HTTP port. At the first start, the ports for HTTPS and partners follow it [default: 4880]
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_530))]
    port: Option<u16>,
    /// Name or IP address at which partners reach the site [default: those of this machine]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Change a setting for good, such as ports.mqtt=1884, gateway.queue.proof_interval=5m,
    /// `public_url=URL` behind a proxy or a tunnel, or partners.NAME=HOST for a member whose new
    /// address has not arrived
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
    /// After a restore: sign without the ledger of the partners, and cut off those that are ahead
    #[arg(long)]
    accept_rollback: bool,
    /// After a second history: keep the site's own ledger aside, and follow that of the network.
    /// Readings, devices and shares stay, and `weft status` lists the lost payments
    #[arg(long)]
    rejoin: bool,
    /// As root: run the site of /var/lib/weft-site as a system service, also after a reboot
    /// [default: on, if that site exists and this user has none]
    #[arg(long, conflicts_with_all = ["dir", "log"])]
    service: bool,
    /// Log filter: a level such as info, or TARGET=LEVEL, separated by commas [default: warn]
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// The site has started itself again, and has printed its banner before
    #[arg(long, hide = true)]
    restarted: bool,
    /// The unit of the system service starts the site, so no person has named the folder
    #[arg(long, hide = true, env = "WEFT_UNATTENDED")]
    unattended: bool,
    /// The time for which this process has waited for the start, in ms
    #[arg(long, hide = true, env = OUTAGE_VARIABLE, default_value_t = 0)]
    outage_ms: u64,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let is_restarted = args.restarted;
    let mut has_banner = is_restarted;
    let is_unattended = args.unattended;
    let outage_ms = args.outage_ms;
    let Args { dir, name, join, port, host, set, accept_rollback, rejoin, service, log, .. } = args;
    let ticket = join.filter(|ticket| !ticket.is_empty());
    let options = StartOptions {
        name,
        port,
        host,
        ticket,
        set,
        accepts_rollback: accept_rollback,
        rejoins: rejoin,
    };
    if service || (dir.is_none() && finder::is_service_meant()?) {
        return service::start(options, output).await;
    }
    weft_site::memory::use_small_pages();
    logs::start(log.as_deref(), &LogConfig { filter: "warn".into(), ..LogConfig::default() })?;
    let mut asked = pin!(shutdown_signal());
    let dir = dir.map_or_else(unselected_folder, Ok)?;
    let folder = Folder::at(&dir)?;
    folder.require_own()?;
    if is_unattended {
        refuse_missing_site(&folder)?;
    }
    let lock = folder.lock()?;
    check_copies(&folder, output)?;
    // The disk can have room again by the time that the start reports its failure.
    let was_disk_at_fault = is_disk_at_fault(&folder);
    let prepared = tokio::select! {
        asked = &mut asked => return asked,
        prepared = weft_site::prepare(&folder, options, finder::remember) => prepared,
    };
    let is_prepared = prepared.is_ok();
    let served = match prepared {
        Ok(mut prepared) => {
            prepared.node.outage = Span::from_millis(outage_ms);
            prepared.notes.iter().for_each(|note| output.note(note));
            let is_new = prepared.is_new;
            let on_start = async |site: &Site| -> Result<(), Failure> {
                readiness::report(output);
                if !has_banner {
                    show_banner(site, &folder, is_new, output).await?;
                    has_banner = true;
                }
                Ok(())
            };
            serve(&folder, prepared, on_start, asked.as_mut(), output).await
        }
        // Only a person passes wrong flags, and reads the answer.
        Err(error) if error.kind() != Exit::Failed && !is_unattended && !is_restarted => {
            return Err(error.into());
        }
        Err(error) => Err(error.into()),
    };
    let ended = Instant::now();
    let outage = match served {
        Ok(End::Asked) => return Ok(()),
        Ok(End::Restart { outage }) => outage,
        Err(failure) => {
            let retry = await_retry(&folder, failure, is_restarted, was_disk_at_fault, output);
            tokio::select! {
                asked = &mut asked => return asked,
                retry = retry => retry?,
            }
            Duration::from_millis(outage_ms) + ended.elapsed()
        }
    };
    // The signal can have come during the shutdown.
    if timeout(Duration::ZERO, asked).await.is_ok() {
        return Ok(());
    }
    drop(lock);
    let mut command = own_program();
    if is_prepared {
        // The other flags have changed the folder for good, or must not apply again.
        command.args(["up", "--dir"]).arg(folder.path()).env_remove("WEFT_JOIN");
        command.args(has_banner.then_some("--restarted"));
        command.args(log.map(|filter| format!("--log={filter}")));
        command.args(output.is_json().then_some("--json"));
    } else {
        command.args(env::args_os().skip(1));
    }
    Err(restart(&mut command, outage))
}

/// Returns only on failure. The new start keeps the process id, for a service manager.
fn restart(command: &mut Command, outage: Duration) -> Failure {
    let error = program::replace(command.env(OUTAGE_VARIABLE, outage.as_millis().to_string()));
    Failure::failed(format!("cannot restart the site: {error}")).next("start the site again")
}

/// Tells the receivers of a site that does not run. Returns when the next start is due, or with the
/// `failure` if a person has to act first.
async fn await_retry(
    folder: &Folder,
    failure: Failure,
    is_restarted: bool,
    was_disk_at_fault: bool,
    output: Output,
) -> Result<(), Failure> {
    let Some(outage) = Outage::open(folder) else { return Err(failure) };
    // A person at the start learns at once of an obstacle other than the disk. A site that has
    // restarted itself has nobody to start it again.
    let blames_disk = was_disk_at_fault || is_disk_at_fault(folder);
    let is_retried = (is_restarted && failure.exit() == Exit::Failed)
        || (failure.code() != Some(CANNOT_LISTEN) && blames_disk);
    if is_retried {
        note_outage(&failure, output);
        // `systemctl start`, and with it an upgrade of the package, must not wait for the disk.
        readiness::report(output);
        outage.sit_out(failure.cause()).await;
        return Ok(());
    }
    if is_restarted || !stderr().is_terminal() {
        outage.report(failure.cause()).await;
    }
    Err(failure)
}

fn own_program() -> Command {
    // An upgrade can have removed the file of the running program.
    let program = env::current_exe().ok().filter(|file| file.exists());
    Command::new(program.unwrap_or_else(|| program::find("weft")))
}

/// Fails if the user's site has left its folder, because later starts would prefer a new one.
fn unselected_folder() -> Result<PathBuf, Failure> {
    let folder = finder::folder_to_start()?;
    let Some(advice) = finder::moved_site_advice() else { return Ok(folder) };
    let create = format!("for a new site, add `--dir {}`", quote(folder.display()));
    Err(Failure::usage("cannot find your site; no new one was created")
        .next(format!("{advice}; if it is lost, run `weft restore BACKUP`; {create}")))
}

/// Fails if the service had a site that is gone. systemd does not restart after this exit code.
fn refuse_missing_site(folder: &Folder) -> Result<(), Failure> {
    if folder.settings().exists() || finder::moved_site_advice().is_none() {
        return Ok(());
    }
    let cause =
        format!("cannot find the site in {}; no new one was created", folder.path().display());
    Err(Failure::usage(cause).next(
        "mount its disk or move it back, and run `sudo systemctl start weft-site`; if it is lost, \
         run `sudo weft restore BACKUP --service`; for a new site, run `sudo weft up --service`",
    ))
}

fn check_copies(folder: &Folder, output: Output) -> Result<(), Failure> {
    copies::refuse_running(folder)?;
    copies::warnings(folder).iter().for_each(|warning| output.note(warning));
    Ok(())
}

async fn show_banner(
    site: &Site,
    folder: &Folder,
    is_new: bool,
    output: Output,
) -> Result<(), Failure> {
    let limit = if is_new { FIRST_START_TIME } else { LATER_START_TIME };
    if timeout(limit, site.await_usable()).await.is_err() {
        output.note("warning: the site does not reach its network yet; see `weft doctor`");
    }
    let status = site.status().await?;
    let links = &console_links(site, output);
    Banner { folder: folder.path(), status: &status, links, is_new, sudo: "" }.show(output)
}

/// Text that goes to no terminal gets no link, because others may read that log.
fn console_links(site: &Site, output: Output) -> Vec<String> {
    if !output.is_json() && !stdout().is_terminal() {
        return Vec::new();
    }
    site.issue_console_links().unwrap_or_else(|error| {
        output.note(&format!("warning: no link to the console: {}", error.cause()));
        Vec::new()
    })
}
