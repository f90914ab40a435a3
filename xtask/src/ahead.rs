//! Builds of later steps, which use the idle cores of earlier steps.
//!
//! The builds have their own target folders and the lowest priority, so they delay no test.
//!
//! Invariant: no result depends on them. Each step repeats its builds, and reports their errors.

use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::shell::Command;
use crate::{bare, data};

const POLL: Duration = Duration::from_millis(200);

/// The builds that can precede the step of this name.
pub(crate) fn builds_of(step: &str) -> Vec<Command> {
    match step {
        "bare" => bare::builds(),
        "data" => data::builds(),
        _ => Vec::new(),
    }
}

/// Runs `builds` one after the other, until the sender of `end` is dropped.
pub(crate) fn run(root: &Path, builds: &[Command], end: &Receiver<()>) {
    for build in builds {
        let mut build = build.clone().through("nice -n 19").prepare(root);
        let Ok(mut child) = build.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
            return;
        };
        while matches!(child.try_wait(), Ok(None)) {
            if end.recv_timeout(POLL) != Err(RecvTimeoutError::Timeout) {
                // An error means that the build has ended.
                drop(child.kill().and_then(|()| child.wait()));
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn a_failed_build_is_passed_over_and_the_end_stops_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let builds = ["false", "touch reached", "sleep 600", "touch beyond"].map(Command::new);
        let (running, end) = sync_channel(0);
        let (root, reached) = (folder.path(), folder.path().join("reached"));
        std::thread::scope(|threads| {
            let builder = threads.spawn(move || run(root, &builds, &end));
            while !reached.exists() && !builder.is_finished() {
                std::thread::sleep(POLL);
            }
            drop(running);
        });
        assert!(reached.exists() && !root.join("beyond").exists());
    }
}
