//! Test support: runs `weft` and stops all processes, even if a test fails.

mod dev;
mod gateway;
mod nodes;
mod process;
mod proxy;

use std::{
    io::Read,
    path::Path,
    process::{Command, Stdio},
    sync::mpsc::{Receiver, sync_channel},
    thread,
    time::Duration,
};

use serde_json::Value;
use weft_testing::Wait;

pub(crate) use dev::Dev;
pub(crate) use gateway::Gateway;
pub(crate) use nodes::Nodes;
pub(crate) use process::Process;
pub(crate) use proxy::{CUT, TIMEOUT, proxy};
pub(crate) use weft_testing::{DEADLINE, base_port, http_request as http};

/// Time limit of a command. It is below that of a test, so that a hanging command shows its output.
const COMMAND_WAIT: Wait = Wait::new(Duration::from_secs(200), Duration::from_millis(5));

/// The command `weft` in `dir`, with a clean environment.
pub(crate) fn weft(dir: &Path, args: &[&str]) -> Command {
    if cfg!(target_os = "macos") {
        // Raises the default limit of 256 open files, which the tests together exceed.
        weft_durable::OpenFiles::of_process();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_weft"));
    command.current_dir(dir).args(args).env_clear().env("HOME", dir);
    command
}

/// Parses a JSON value that a command printed.
#[track_caller]
pub(crate) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text:?}"))
}

/// Exit code and output of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ended {
    /// Fails unless the exit code is 0. Returns standard output.
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert_eq!(self.code, 0, "{self:?}");
        self.out
    }

    /// Fails unless the exit code is `code` and standard error contains all `parts`, without a
    /// panic.
    #[track_caller]
    pub(crate) fn fails(self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{self:?}");
        assert!(!self.err.contains("panicked"), "{self:?}");
        for part in parts {
            assert!(self.err.contains(part), "{part:?} is missing: {self:?}");
        }
    }
}

/// Runs `weft` to its end, with an empty standard input.
#[track_caller]
pub(crate) fn run(dir: &Path, args: &[&str]) -> Ended {
    ended(&mut weft(dir, args))
}

/// Runs a command to its end, with an empty standard input.
#[track_caller]
pub(crate) fn ended(command: &mut Command) -> Ended {
    ended_with(command, Stdio::null(), Stdio::piped())
}

/// Runs a command to its end. After [`COMMAND_WAIT`], kills it and fails with its output.
#[track_caller]
pub(crate) fn ended_with(
    command: &mut Command,
    input: impl Into<Stdio>,
    output: impl Into<Stdio>,
) -> Ended {
    let mut child = command.stdin(input).stdout(output).stderr(Stdio::piped()).spawn().unwrap();
    let pipes = [read_to_end(child.stdout.take()), read_to_end(child.stderr.take())];
    let is_late = COMMAND_WAIT.retry(|| child.try_wait().unwrap().ok_or(())).is_err();
    if is_late {
        child.kill().unwrap();
    }
    let code = child.wait().unwrap().code().unwrap_or(-1);
    let [out, err] = pipes.map(|pipe| {
        let bytes = pipe.recv_timeout(DEADLINE).expect("no child of the command keeps its output");
        String::from_utf8(bytes).unwrap()
    });
    assert!(!is_late, "{command:?} does not end\noutput: {out}\nerrors: {err}");
    Ended { code, out, err }
}

/// Reads a pipe in a thread of its own, so that a full pipe never blocks the command.
fn read_to_end(pipe: Option<impl Read + Send + 'static>) -> Receiver<Vec<u8>> {
    let (sender, receiver) = sync_channel(1);
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            pipe.read_to_end(&mut bytes).unwrap();
        }
        // The receiver is gone only if the test has already failed.
        let _ = sender.send(bytes);
    });
    receiver
}
