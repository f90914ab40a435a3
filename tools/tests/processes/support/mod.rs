//! Test support: runs `weft` and stops all processes, even if a test fails.

mod nodes;
mod process;
mod proxy;

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;

pub(crate) use nodes::Nodes;
pub(crate) use process::Process;
pub(crate) use proxy::{CUT, TIMEOUT, proxy};
pub(crate) use weft_testing::{DEADLINE, base_port};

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

/// Sends an HTTP request as the device with `token`. Returns status and body, if there is a
/// response.
pub(crate) fn http(
    address: &str,
    method: &str,
    path: &str,
    token: &str,
    body: &str,
) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let length = body.len();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer {token}\r\n\
         Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    stream.write_all(head.as_bytes()).ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    let answer = String::from_utf8_lossy(&answer);
    let status = answer.split(' ').nth(1)?.parse().ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let is_chunked = head.contains("transfer-encoding: chunked");
    Some((status, if is_chunked { join_chunks(body) } else { body.to_owned() }))
}

/// The text of a chunked body, up to its first chunk that is incomplete or not text.
fn join_chunks(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((length, later)) = rest.split_once("\r\n")
        && let Ok(length) = usize::from_str_radix(length, 16)
        && let Some((chunk, later)) = later.split_at_checked(length)
    {
        text += chunk;
        rest = later.strip_prefix("\r\n").unwrap_or_default();
    }
    text
}
