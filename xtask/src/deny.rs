//! Licences, sources, bans and known vulnerabilities of all dependencies.
//!
//! The list of advisories is on a git host that not every network can reach. If the fetch fails,
//! the step uses an older copy on this machine. Without a copy the step passes, and names the
//! missing check. An advisory that concerns a dependency is always a failure.

use std::process::{self, Child, Output, Stdio};
use std::time::{Duration, Instant};
use std::{io, thread};

use anyhow::{Context as _, Result, bail};

use crate::setup::DENY;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Time limit for fetching and checking advisories. A network that drops packets would otherwise
/// delay a check for minutes.
const ADVISORIES_SECONDS_MAX: u64 = 60;
/// Message of cargo-deny if the list cannot be fetched.
const NOT_FETCHED: &str = "failed to fetch advisory database";
/// Message of cargo-deny if an advisory concerns a dependency.
const FOUND: &str = "advisories FAILED";

/// The checks that need no network. The graphs of warnings would hide an error in the log.
const CHECKS: &str = "check --hide-inclusion-graph bans licenses sources";

/// Runs the checks of `deny.toml`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&DENY.command(shell, CHECKS)?)?;
    shell.run(&DENY.command(shell, &format!("--manifest-path tools/data/Cargo.toml {CHECKS}"))?)?;
    let cause = match advisories(shell, &DENY.command(shell, "check advisories")?)? {
        Verdict::Clean => return Ok(Passed::default()),
        Verdict::Failed { cause, is_unreachable: true } => cause,
        Verdict::Failed { cause, .. } => bail!("cargo-deny could not run: {cause}"),
    };
    let offline = DENY.command(shell, "--offline check advisories")?;
    let note = match advisories(shell, &offline)? {
        Verdict::Clean => "advisories: checked against an OLD COPY",
        Verdict::Failed { .. } => "advisories: NOT CHECKED",
    };
    let unchecked = format!("{note}, database unreachable: {cause}");
    Ok(Passed { note: note.to_owned(), unchecked: Some(unchecked) })
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// No advisory concerns a dependency.
    Clean,
    /// The advisories were not checked, with the reason.
    Failed { cause: String, is_unreachable: bool },
}

fn advisories(shell: &Shell, command: &Command) -> Result<Verdict> {
    let command = command
        .clone()
        .env("GIT_TERMINAL_PROMPT", "0")
        .env("GIT_HTTP_LOW_SPEED_LIMIT", "1000")
        .env("GIT_HTTP_LOW_SPEED_TIME", "20");
    shell.say(&format!("$ {command}"))?;
    let child =
        spawn_group(command.prepare(shell.root()).stdout(Stdio::piped()).stderr(Stdio::piped()))
            .with_context(|| format!("cannot run: {command}"))?;
    let Some(output) = wait(child, Duration::from_secs(ADVISORIES_SECONDS_MAX))? else {
        let cause = format!("no answer in {ADVISORIES_SECONDS_MAX} s");
        return Ok(Verdict::Failed { cause, is_unreachable: true });
    };
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    shell.say(&said)?;
    classify(output.status.success(), &said).with_context(|| format!("this failed: {command}"))
}

/// Starts `command` so that [`wait`] can end the git below it too.
fn spawn_group(command: &mut process::Command) -> io::Result<Child> {
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(command, 0);
    command.spawn()
}

/// The output of `child`; `None` if it exceeded the time limit.
fn wait(child: Child, time: Duration) -> Result<Option<Output>> {
    let group = child.id();
    let start = Instant::now();
    // A thread reads the pipes: a child that fills them would never end.
    let reader = thread::spawn(move || child.wait_with_output());
    while !reader.is_finished() {
        if start.elapsed() > time {
            let kill = Command::new(&match cfg!(windows) {
                true => format!("taskkill /F /T /PID {group}"),
                false => format!("kill -KILL -- -{group}"),
            });
            kill.prepare(".".as_ref()).status().context("cannot run kill")?;
            return Ok(None);
        }
        thread::sleep(Duration::from_millis(50));
    }
    match reader.join() {
        Ok(output) => Ok(Some(output?)),
        Err(_) => bail!("the thread that reads cargo-deny's output panicked"),
    }
}

/// Distinguishes a network failure from an advisory. Only the advisory is an error.
fn classify(passed: bool, said: &str) -> Result<Verdict> {
    if passed {
        return Ok(Verdict::Clean);
    }
    if said.contains(FOUND) {
        bail!("an advisory concerns a dependency");
    }
    let fatal = said.lines().find(|line| line.starts_with("fatal:"));
    let cause = fatal.or_else(|| said.lines().find(|line| line.contains("[ERROR]")));
    let cause = cause.unwrap_or("it says nothing").trim().to_owned();
    Ok(Verdict::Failed { cause, is_unreachable: said.contains(NOT_FETCHED) })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_network_that_refuses_is_no_bad_dependency() -> Result<()> {
        let said = "\
2026-11-23 [ERROR] failed to fetch advisory database https://host/db with cli: failed to clone
Cloning into 'db'...
fatal: unable to access 'https://host/db/': Could not resolve host: host
";
        let cause = "fatal: unable to access 'https://host/db/': Could not resolve host: host";
        let verdict = Verdict::Failed { cause: cause.to_owned(), is_unreachable: true };
        assert_eq!(classify(false, said)?, verdict);
        Ok(())
    }

    #[test]
    fn any_other_failure_is_not_taken_for_the_network() {
        let said = "2026-11-23 [ERROR] failed to parse deny.toml";
        let verdict = classify(false, said);
        assert_matches!(verdict, Ok(Verdict::Failed { is_unreachable: false, .. }));
    }

    #[test]
    fn a_found_advisory_fails_and_silence_passes() {
        let found = "error[vulnerability]: use after free\n\nadvisories FAILED\n";
        assert!(classify(false, found).is_err());
        assert_matches!(classify(true, "advisories ok"), Ok(Verdict::Clean));
    }

    #[test]
    #[cfg_attr(not(unix), ignore = "needs the program sleep")]
    fn a_program_that_hangs_is_ended() -> Result<()> {
        let mut sleep = Command::new("sleep 600").prepare(".".as_ref());
        let child = spawn_group(&mut sleep)?;
        assert!(wait(child, Duration::from_millis(100))?.is_none());
        Ok(())
    }
}
