//! Handler: runs the program of `weft peer listen --exec` for one request.
//!
//! Invariant: no shell interprets the name or the data of a request.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    path::Path,
    process::{Child, Command, ExitStatus},
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_device::peer::{Request, Session};

/// Time after which the program is killed: half of the time for which the peer waits.
const RUN_TIME_MAX: Duration = Duration::from_secs(30);
const POLL_PERIOD: Duration = Duration::from_millis(5);
const OUTPUT_BYTES_MAX: usize = Session::MESSAGE_BYTES_MAX - 1;

/// Whether a program can use `name` as an argument and as a relative path. The scope `hall/*`
/// also matches `hall/../key`.
pub(super) fn is_plain(name: &str) -> bool {
    !name.starts_with(['-', '/']) && name.split('/').all(|part| part != "..")
}

/// A process that is killed when dropped.
pub(super) struct RunningProgram {
    child: Child,
    output: File,
}

impl RunningProgram {
    /// Starts `program ACTION NAME` with `data` as its input.
    pub(super) fn start(
        program: &Path,
        peer: &str,
        request: &Request,
        data: &[u8],
    ) -> io::Result<Self> {
        // Files instead of pipes: a program that does not read its input blocks nothing.
        let mut input = tempfile::tempfile()?;
        let output = tempfile::tempfile()?;
        input.write_all(data)?;
        input.rewind()?;
        let mut command = Command::new(program);
        command.arg(request.action.to_string()).arg(request.plain_name()).env("WEFT_PEER", peer);
        Ok(Self { child: command.stdin(input).stdout(output.try_clone()?).spawn()?, output })
    }

    /// Waits for a successful end, and returns the output.
    pub(super) async fn output(mut self) -> io::Result<Vec<u8>> {
        let status = self.wait().await?;
        if !status.success() {
            return Err(io::Error::other(format!("the program ended with {status}")));
        }
        let mut output = &self.output;
        let mut bytes = Vec::new();
        output.rewind()?;
        if output.take(OUTPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > OUTPUT_BYTES_MAX {
            return Err(io::Error::other(format!("the output exceeds {OUTPUT_BYTES_MAX} bytes")));
        }
        Ok(bytes)
    }

    async fn wait(&mut self) -> io::Result<ExitStatus> {
        let start = Instant::now();
        while start.elapsed() < RUN_TIME_MAX {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            sleep(POLL_PERIOD).await;
        }
        Err(io::Error::other(format!("the program was killed after {} s", RUN_TIME_MAX.as_secs())))
    }
}

impl Drop for RunningProgram {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
