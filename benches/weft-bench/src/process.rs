//! Child processes of the program `weft`, and folders for their files.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::OnceLock,
};

use serde_json::Value;
use tokio::task::spawn_blocking;
use weft_cli::{failure::Failure, ports::Ports, program, time::now_ms};
use weft_testing::{ChildProcess, reserve_node_ports};

/// Argument for the folder of a benchmark.
#[derive(Debug, clap::Args)]
pub(super) struct FolderArgs {
    /// Folder for all files [default: temporary, removed after success]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl FolderArgs {
    /// Creates the folder for a run of `bench`.
    pub(super) fn create(&self, bench: &str) -> Result<Folder, Failure> {
        Folder::create(self.dir.as_deref(), &format!("weft-bench-{bench}-{}", now_ms()))
    }
}

/// A folder for the files of a benchmark.
pub(super) struct Folder {
    dir: PathBuf,
    /// Whether to remove the folder after success.
    is_temporary: bool,
}

impl Folder {
    /// Uses the empty folder `dir`, or creates the temporary folder `name` of this process.
    pub(super) fn create(dir: Option<&Path>, name: &str) -> Result<Self, Failure> {
        let is_temporary = dir.is_none();
        let name = format!("{name}-{}", std::process::id());
        let dir = dir.map_or_else(|| std::env::temp_dir().join(name), Path::to_owned);
        let failed = |error| Failure::failed(format!("cannot create {}: {error}", dir.display()));
        fs::create_dir_all(&dir).map_err(failed)?;
        let mut found = fs::read_dir(&dir).map_err(failed)?;
        if found.next().is_some() {
            let cause = format!("{} is not empty", dir.display());
            return Err(Failure::usage(cause).next("select a new folder with --dir DIR"));
        }
        Ok(Self { dir, is_temporary })
    }

    pub(super) fn path(&self) -> &Path {
        &self.dir
    }

    /// Removes a temporary folder. Errors are ignored, because the system removes it later.
    pub(super) fn remove_if_temporary(&self) {
        if self.is_temporary {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

/// Reserves the ports of `count` nodes until this process ends.
pub(super) fn free_ports(count: u16) -> Result<Vec<Ports>, Failure> {
    (0..count).map(|_| reserve_ports()).collect()
}

/// Reserves two ports, which no other benchmark or test on this machine then takes.
pub(super) fn reserve_ports() -> Result<Ports, Failure> {
    let (api, p2p) = reserve_node_ports().ok_or_else(|| {
        Failure::failed("no free ports on loopback").next("run fewer benchmarks at once")
    })?;
    Ok(Ports { api, p2p })
}

/// The program that runs nodes, gateways and commands, if the user has selected one.
static SELECTED_WEFT: OnceLock<PathBuf> = OnceLock::new();

/// Runs all nodes, gateways and commands of this process with the program at `path`.
pub(super) fn select_weft(path: &Path) -> Result<(), Failure> {
    let path = fs::canonicalize(path).map_err(|error| {
        Failure::usage(format!("cannot find {}: {error}", path.display()))
            .next("pass the path of a program weft to --program")
    })?;
    SELECTED_WEFT.get_or_init(|| path);
    Ok(())
}

/// A command of the selected program, or else of the `weft` beside this program.
pub(super) fn weft() -> Command {
    Command::new(SELECTED_WEFT.get().cloned().unwrap_or_else(|| program::find("weft")))
}

/// Fails unless another program of Weft is installed.
pub(super) fn require(name: &str) -> Result<(), Failure> {
    Command::new(program::find(name)).arg("--version").output().map(drop).map_err(|error| {
        Failure::failed(format!("cannot run {name}: {error}"))
            .next(format!("build {name}, and put the program beside weft-bench or in PATH"))
    })
}

/// Starts `weft` with `args`, without a wait. `log` gets its standard error.
pub(super) fn start_weft(args: &[String], log: &Path) -> Result<ChildProcess, Failure> {
    let mut command = weft();
    command.args(args);
    start_with(Stdio::null(), command, log)
}

/// Starts `weft` with `args` and waits for its first line of output, which reports that it accepts
/// connections. `what` names the process in errors, and `log` gets its standard error.
pub(super) async fn spawn(
    what: &str,
    args: &[String],
    log: &Path,
) -> Result<ChildProcess, Failure> {
    let mut command = weft();
    command.args(args);
    spawn_command(what, command, log).await
}

/// As [`spawn`], for a command of [`weft`] with an environment of its own.
pub(super) async fn spawn_command(
    what: &str,
    command: Command,
    log: &Path,
) -> Result<ChildProcess, Failure> {
    let mut child = start_with(Stdio::piped(), command, log)?;
    let (_, output) = child.take_pipes();
    let line = spawn_blocking(move || {
        let mut line = String::new();
        let read = output.map(|output| BufReader::new(output).read_line(&mut line));
        matches!(read, Some(Ok(1..)))
    });
    if line.await.unwrap_or(false) {
        return Ok(child);
    }
    let log_text = child.errors();
    let last = log_text.lines().last().unwrap_or("no message").to_owned();
    Err(Failure::failed(format!("the {what} did not start: {last}"))
        .next(format!("check {}", log.display())))
}

/// Runs `weft` in `dir`, and returns a text field of its output.
pub(super) async fn command(dir: &Path, line: &str, field: &str) -> Result<String, Failure> {
    let mut command = weft();
    command.args(line.split(' ')).arg("--json").stdin(Stdio::null());
    // Without a selected registry, a command would change that of a gateway of the user.
    command.current_dir(dir).env("WEFT_DEVICES", "devices.toml").env("WEFT_CONTEXT", "");
    let ended = spawn_blocking(move || command.output()).await.map_err(Failure::failed)?;
    let ended = ended.map_err(Failure::failed)?;
    if !ended.status.success() {
        let errors = String::from_utf8_lossy(&ended.stderr);
        return Err(Failure::failed(format!("`weft {line}` failed: {}", errors.trim())));
    }
    let value: Value = serde_json::from_slice(&ended.stdout).map_err(Failure::failed)?;
    Ok(value.get(field).and_then(Value::as_str).unwrap_or_default().to_owned())
}

fn start_with(output: Stdio, mut command: Command, log: &Path) -> Result<ChildProcess, Failure> {
    let args = Vec::from_iter(command.get_args().map(|arg| arg.to_string_lossy())).join(" ");
    ChildProcess::spawn(command.stdin(Stdio::null()).stdout(output), log)
        .map_err(|error| Failure::failed(format!("cannot run `weft {args}`: {error}")))
}
