//! Child processes of the program `weft`, and folders for their files.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    sync::OnceLock,
    time::Duration,
};

use tokio::task::spawn_blocking;
use weft_cli::{failure::Failure, ports::Ports, program, time::now_ms};
use weft_testing::{ChildProcess, Wait, reserve_node_ports};

/// Longest wait for a process to shut down. A node with a large store first ends its compactions.
const STOP: Wait = Wait::new(Duration::from_secs(3_600), Duration::from_millis(10));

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

/// A command of the selected program, or else of the `weft` beside this program. Its standard
/// input is empty.
pub(super) fn weft() -> Command {
    let program = SELECTED_WEFT.get().cloned().unwrap_or_else(|| program::find("weft"));
    let mut command = Command::new(program);
    command.stdin(Stdio::null());
    command
}

/// Fails unless another program of Weft is installed.
pub(super) fn require(name: &str) -> Result<(), Failure> {
    Command::new(program::find(name)).arg("--version").output().map(drop).map_err(|error| {
        Failure::failed(format!("cannot run {name}: {error}"))
            .next(format!("build {name}, and put the program beside weft-bench or in PATH"))
    })
}

/// Runs a command of [`weft`] to its end, and fails unless it succeeds.
pub(super) async fn run_to_end(mut command: Command) -> Result<(), Failure> {
    let line = Vec::from_iter(command.get_args().map(|arg| arg.to_string_lossy())).join(" ");
    let ended = spawn_blocking(move || command.output()).await.map_err(Failure::failed)?;
    let ended = ended.map_err(Failure::failed)?;
    if ended.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&ended.stderr);
    Err(Failure::failed(format!("`weft {line}` failed: {}", errors.trim())))
}

/// A node, gateway, site, seller or exporter that runs beside the benchmark. Killed when dropped.
pub(super) struct Service {
    child: ChildProcess,
    /// Names the process in errors, such as "the gateway".
    name: String,
    log: PathBuf,
}

impl Service {
    /// Starts `command` without waiting for it. `log` gets its standard error.
    pub(super) fn spawn(name: &str, command: &mut Command, log: &Path) -> Result<Self, Failure> {
        let child = ChildProcess::spawn(command, log)
            .map_err(|error| Failure::failed(format!("cannot start {name}: {error}")))?;
        Ok(Self { child, name: name.to_owned(), log: log.to_owned() })
    }

    /// Starts `command`, and waits for its first line of output, which reports that it accepts
    /// connections.
    pub(super) async fn start(
        name: &str,
        mut command: Command,
        log: &Path,
    ) -> Result<Self, Failure> {
        let mut service = Self::spawn(name, command.stdout(Stdio::piped()), log)?;
        let (_, output) = service.child.take_pipes();
        let has_line = spawn_blocking(move || {
            let mut line = String::new();
            let read = output.map(|output| BufReader::new(output).read_line(&mut line));
            matches!(read, Some(Ok(1..)))
        });
        if has_line.await.unwrap_or(false) {
            return Ok(service);
        }
        Err(service.failure_with_log("did not start"))
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has ended.
    pub(super) fn ended(&mut self) -> Result<Option<ExitStatus>, Failure> {
        self.child.ended().map_err(Failure::failed)
    }

    /// Fails if the process has ended by itself.
    pub(super) fn check_running(&mut self) -> Result<(), Failure> {
        match self.ended()? {
            None => Ok(()),
            Some(status) => Err(self.failure_with_log(&format!("ended early ({status})"))),
        }
    }

    /// Sends SIGTERM, and waits for the exit status.
    pub(super) async fn stop(&mut self) -> Result<ExitStatus, Failure> {
        self.child.terminate().map_err(Failure::failed)?;
        let late = self.failure("does not stop");
        STOP.try_until_async(late, async || Ok(self.ended()?.is_some())).await?;
        self.child.wait().map_err(Failure::failed)
    }

    pub(super) fn kill(&mut self) {
        self.child.end();
    }

    /// A failure that names the process and its log. `what` continues the name: "does not stop".
    pub(super) fn failure(&self, what: &str) -> Failure {
        Failure::failed(format!("{} {what}", self.name))
            .next(format!("check {}", self.log.display()))
    }

    /// Like [`Self::failure`], and quotes the last error in the log, or else its last line.
    pub(super) fn failure_with_log(&self, what: &str) -> Failure {
        let log = self.child.errors();
        let error = log.lines().rfind(|line| line.starts_with("error"));
        let quoted = error.or_else(|| log.lines().next_back()).unwrap_or("no message");
        self.failure(&format!("{what}: {quoted}"))
    }
}
