//! Child processes with a log, which end with their owner.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, ChildStdout, Command, ExitStatus},
    thread,
};

/// A child process. Killed when dropped; prints its log during a panic.
pub struct ChildProcess {
    child: Child,
    log: PathBuf,
}

impl ChildProcess {
    /// Starts `command`, and appends its standard error to `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        Ok(Self { child: command.stderr(file).spawn()?, log: log.to_owned() })
    }

    /// Takes the pipes that the command has requested.
    pub const fn take_pipes(&mut self) -> (Option<ChildStdin>, Option<ChildStdout>) {
        (self.child.stdin.take(), self.child.stdout.take())
    }

    /// Process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Standard error so far.
    pub fn errors(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Kills the process if it is running.
    pub fn end(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) -> io::Result<()> {
        // Small systems have `kill` only in their shell.
        let sent = Command::new("/bin/sh").args(["-c", &format!("kill {}", self.id())]).output()?;
        let ended = || io::Error::other("cannot stop a process: it has already ended");
        sent.status.success().then_some(()).ok_or_else(ended)
    }

    /// Exit status of the process, if it has ended.
    pub fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Waits until the process ends by itself.
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait()
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.end();
        if thread::panicking() {
            eprintln!("{}:\n{}", self.log.display(), self.errors());
        }
    }
}
