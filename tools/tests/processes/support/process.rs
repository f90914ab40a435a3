//! A `weft` process that runs beside the test.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    path::Path,
    process::{ChildStdin, Command, ExitStatus, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, sync_channel},
    thread,
    time::Instant,
};

use weft_testing::ChildProcess;

use super::{DEADLINE, json, weft};

/// A running `weft`. Killed when dropped; prints its standard error if the test failed.
pub(crate) struct Process {
    child: ChildProcess,
    input: Option<ChildStdin>,
    lines: Receiver<String>,
}

impl Process {
    /// Starts `weft` in `dir`. Its standard error goes to the log `name`.
    pub(crate) fn start(dir: &Path, name: &str, args: &[&str]) -> Self {
        Self::spawn(dir, name, weft(dir, args))
    }

    /// Starts a prepared command.
    pub(crate) fn spawn(dir: &Path, name: &str, mut command: Command) -> Self {
        let log = dir.join(format!("{name}.log"));
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = ChildProcess::spawn(command, &log).unwrap();
        let (input, output) = child.take_pipes();
        let output = BufReader::new(output.unwrap());
        let (sender, lines) = sync_channel(4_096);
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { child, input, lines }
    }

    /// The next line of standard output.
    #[track_caller]
    pub(crate) fn line(&self) -> String {
        match self.lines.recv_timeout(DEADLINE) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => panic!("no line in time: {}", self.errors()),
            Err(RecvTimeoutError::Disconnected) => panic!("no further line: {}", self.errors()),
        }
    }

    /// The next line of standard output, as JSON.
    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        json(&self.line())
    }

    /// Reads lines up to the first one that contains `part`.
    #[track_caller]
    pub(crate) fn line_with(&self, part: &str) -> String {
        loop {
            let line = self.line();
            if line.contains(part) {
                return line;
            }
        }
    }

    /// Writes a line to its standard input.
    pub(crate) fn write(&mut self, line: &str) {
        writeln!(self.input.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Closes its standard input.
    pub(crate) fn end_input(&mut self) {
        self.input = None;
    }

    /// Kills the process. Like a crash of the machine, except for the page cache. Returns unread
    /// lines of its output.
    pub(crate) fn kill(mut self) -> Vec<String> {
        self.child.end();
        self.lines.iter().collect()
    }

    /// Sends SIGTERM and waits until the process has ended.
    pub(crate) fn terminate(self) -> ExitStatus {
        self.send_sigterm();
        self.wait()
    }

    pub(crate) fn send_sigterm(&self) {
        self.child.terminate().unwrap();
    }

    /// Waits until the process ends by itself.
    pub(crate) fn wait(mut self) -> ExitStatus {
        let start = Instant::now();
        // The end of its standard output marks the end of the process.
        while let Ok(line) = self.lines.recv_timeout(DEADLINE.saturating_sub(start.elapsed())) {
            drop(line);
        }
        assert!(start.elapsed() < DEADLINE, "it does not end: {}", self.errors());
        self.child.wait().unwrap()
    }

    /// Its standard error so far.
    pub(crate) fn errors(&self) -> String {
        self.child.errors()
    }
}
