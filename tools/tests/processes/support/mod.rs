//! Test support: runs `weft` and stops all processes, even if a test fails.

mod nodes;
mod process;
mod proxy;

use std::{
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;

pub(crate) use nodes::Nodes;
pub(crate) use process::Process;
pub(crate) use proxy::{CUT, TIMEOUT, proxy};
pub(crate) use weft_testing::{DEADLINE, base_port, http_request as http};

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
pub(crate) fn run(dir: &Path, args: &[&str]) -> Ended {
    ended(weft(dir, args).stdin(Stdio::null()))
}

/// Runs a command to its end.
pub(crate) fn ended(command: &mut Command) -> Ended {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap_or(-1);
    Ended { code, out: text(output.stdout), err: text(output.stderr) }
}
