//! System service: stops, starts and extends the systemd unit of the site. Needs root.

use std::{fs, io, path::Path, process::Command, time::Duration};

use tokio::time::{Instant, sleep};
use weft_sdk::site::finder::{SERVICE_FOLDER, status_of};
use weft_site_api::api::SiteStatus;
use weft_text::files::canonical_path;

use crate::{failure::Failure, output::Output};

const UNIT: &str = "weft-site.service";

/// The addition to the unit that opens the folders of backups for writing.
const DROP_IN: &str = "/etc/systemd/system/weft-site.service.d/backups.conf";

/// Longest wait for the answer of a starting service, and the pause between two looks.
const START_TIME: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(200);

/// Whether systemd runs this machine, and has the unit.
pub(crate) fn is_installed() -> bool {
    Path::new("/run/systemd/system").is_dir() && on_unit(&["cat"]).is_ok()
}

/// Whether the service runs, or is about to start again.
pub(crate) fn is_active() -> bool {
    let state = on_unit(&["show", "--property=ActiveState", "--value"]);
    state.is_ok_and(|state| matches!(state.trim(), "active" | "activating"))
}

pub(crate) fn stop() -> Result<(), Failure> {
    on_unit(&["stop"]).map(drop)
}

/// Starts the service, now and after each reboot.
pub(crate) fn start() -> Result<(), Failure> {
    on_unit(&["enable"])?;
    on_unit(&["start"]).map(drop).map_err(with_start_advice)
}

/// Waits for a status that `is_ready` accepts, and in the end takes any status.
pub(crate) async fn await_status(is_ready: fn(&SiteStatus) -> bool) -> Result<SiteStatus, Failure> {
    let deadline = Instant::now() + START_TIME;
    loop {
        match status_of(Path::new(SERVICE_FOLDER)).await {
            Ok(status) if is_ready(&status) || Instant::now() > deadline => return Ok(status),
            Err(_) if Instant::now() > deadline || on_unit(&["is-failed", "--quiet"]).is_ok() => {
                let failure = Failure::failed("the service of the site does not start");
                return Err(with_start_advice(failure));
            }
            _ => sleep(POLL).await,
        }
    }
}

/// Creates a missing `folder` for the user of the service, lets the unit write to it, and restarts
/// the service. An existing folder keeps its owner, because it can have the files of others.
pub(super) async fn allow_writes_to(folder: &Path, output: Output) -> Result<(), Failure> {
    let name = folder.display();
    let resolved = create_for_service(folder).map_err(|error| {
        let next = match error.kind() {
            io::ErrorKind::PermissionDenied => {
                "run this with sudo, and name a new folder, or one of the user weft"
            }
            _ => "check that its disk is mounted and writable",
        };
        Failure::usage(format!("cannot give {name} to the service: {error}")).next(next)
    })?;
    let setting = writable_path(&resolved).ok_or_else(|| {
        Failure::usage(format!("systemd cannot name the folder {name}"))
            .next("select a path without quotes, backslashes and control characters")
    })?;
    add_to_drop_in(&setting).map_err(|error| {
        let next = match error.kind() {
            io::ErrorKind::PermissionDenied => "run this with sudo",
            _ => "check that the disk of /etc is writable, and has free space",
        };
        Failure::failed(format!("cannot write {DROP_IN}: {error}")).next(next)
    })?;
    output.note(&format!("note: {DROP_IN} lets the service write to {name}; it restarts now"));
    systemctl(&["daemon-reload"])?;
    on_unit(&["restart"]).map_err(with_start_advice)?;
    await_status(|_| true).await.map(drop)
}

/// The setting that opens `folder`. With the `-`, the site also starts while that disk is absent.
fn writable_path(folder: &Path) -> Option<String> {
    let is_special = |it: char| it.is_control() || matches!(it, '"' | '\\');
    let path = folder.to_str().filter(|path| !path.contains(is_special))?;
    Some(format!("ReadWritePaths=\"-{}\"", path.replace('%', "%%")))
}

/// Earlier folders stay, so that the present schedule still works if the new one is refused.
fn add_to_drop_in(setting: &str) -> io::Result<()> {
    let path = Path::new(DROP_IN);
    let text = match fs::read_to_string(path) {
        Ok(text) if text.lines().any(|line| line == setting) => return Ok(()),
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            "# Written by `weft backup schedule` and `weft schedule`.\n[Service]".to_owned()
        }
        Err(error) => return Err(error),
    };
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    weft_durable::replace_file(path, format!("{}\n{setting}\n", text.trim_end()).as_bytes())
}

/// Returns the path without links.
fn create_for_service(folder: &Path) -> io::Result<std::path::PathBuf> {
    #[cfg(unix)]
    if !folder.exists() {
        use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown};

        let user = fs::metadata(SERVICE_FOLDER)?;
        fs::DirBuilder::new().mode(0o700).create(folder)?;
        // Some file systems have no owners. The site then finds out whether it can write.
        let _ = lchown(folder, Some(user.uid()), Some(user.gid()));
        weft_durable::sync_parent(folder)?;
    }
    canonical_path(folder)
}

fn with_start_advice(failure: Failure) -> Failure {
    failure.next(format!("`journalctl -u {UNIT}` has the cause"))
}

fn on_unit(words: &[&str]) -> Result<String, Failure> {
    systemctl(&[words, &[UNIT]].concat())
}

fn systemctl(words: &[&str]) -> Result<String, Failure> {
    let next = format!("without systemd, run `weft up --dir {SERVICE_FOLDER}` as the user weft");
    let ran = Command::new("systemctl").args(words).output();
    let ran =
        ran.map_err(|error| Failure::failed(format!("cannot run systemctl: {error}")).next(&next))?;
    if ran.status.success() {
        return Ok(String::from_utf8_lossy(&ran.stdout).into_owned());
    }
    let cause = String::from_utf8_lossy(&ran.stderr);
    Err(Failure::failed(format!("systemctl {} failed: {}", words.join(" "), cause.trim()))
        .next(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_cannot_add_settings_to_the_unit() {
        let setting = |path: &str| writable_path(Path::new(path));
        assert_eq!(setting("/mnt/my 100%").unwrap(), "ReadWritePaths=\"-/mnt/my 100%%\"");
        for path in ["/mnt/a\nUser=root", "/mnt/a\" \"/etc", "/mnt/a\\"] {
            assert_eq!(setting(path), None);
        }
    }
}
