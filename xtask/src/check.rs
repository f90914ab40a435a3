//! Run of a check: selects the steps, runs them in order, and names each check that did not run.

use std::collections::BTreeMap;
use std::io::{Write as _, stdout};
use std::panic::resume_unwind;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::ahead;
use crate::inputs::Changes;
use crate::report::tail;
use crate::shell::Shell;
use crate::steps::{BACKGROUND, Passed, STEPS, Step, Tier};

/// Extent of a check. Each scope includes the commit tier.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope<'a> {
    /// No further step.
    Commit,
    /// The steps of the submission tier whose inputs differ from this commit.
    Since(&'a str),
    /// The whole submission tier, with the step `data`.
    Data,
    /// The whole submission tier, and the step `sql`.
    All,
    /// Every step. The run takes hours, so it continues after a failure.
    Release,
}

/// Runs the steps of `scope`.
pub(crate) fn run(scope: Scope<'_>) -> Result<()> {
    let start = Instant::now();
    let omissions = STEPS.iter().map(|step| omission(step, scope));
    let omissions = omissions.collect::<Result<Vec<_>>>()?;
    let mut summary = Summary::default();
    thread::scope(|threads| {
        let steps = || STEPS.iter().zip(omissions.iter().copied());
        let selected = || steps().filter(|(_, omission)| omission.is_none()).map(|(step, _)| step);
        let builds: Vec<_> = selected().flat_map(|step| ahead::builds_of(step.name)).collect();
        let root = Shell::streaming()?.root().to_owned();
        let (_until_the_last_step, end) = sync_channel(0);
        threads.spawn(move || ahead::run(&root, &builds, &end));
        let mut running = BTreeMap::new();
        for (step, omission) in steps() {
            let has_stopped = !summary.failed.is_empty() && scope != Scope::Release;
            let starts_now = |early: &&Step| BACKGROUND.contains(&(early.name, step.name));
            for early in selected().filter(starts_now).filter(|_| !has_stopped) {
                running.insert(early.name, threads.spawn(|| StepRun::of(early)));
            }
            if let Some(reason) = omission.or(has_stopped.then_some("an earlier step failed")) {
                summary.omit(step, reason);
                continue;
            }
            print!("{:<10} ", step.name);
            // Standard output is buffered by line, and the name must appear before the step ends.
            stdout().flush()?;
            let run = match running.remove(step.name) {
                Some(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                None => StepRun::of(step),
            };
            summary.report(step, run?);
        }
        anyhow::Ok(())
    })?;
    let verdict = if summary.failed.is_empty() { "ok" } else { "FAILED" };
    println!("{:<10} {verdict:<6} {:>8}", "all", seconds(start.elapsed()));
    summary.end()
}

/// Runs one step, with its output on the terminal.
pub(crate) fn one(step: &Step) -> Result<()> {
    let passed = (step.run)(&Shell::streaming()?)?;
    println!("{}: ok {}", step.name, passed.note);
    if let Some(unchecked) = passed.unchecked {
        println!("{unchecked}");
    }
    Ok(())
}

/// Reason why `scope` omits `step`; `None` if the step runs.
fn omission(step: &Step, scope: Scope<'_>) -> Result<Option<&'static str>> {
    Ok(match (step.tier, scope) {
        (Tier::Submission(_), Scope::Commit) => Some("only with --since COMMIT or --all"),
        (Tier::Submission(inputs), Scope::Since(base)) => {
            let is_changed = Changes::since(&Shell::streaming()?, base)?.touch(inputs)?;
            (!is_changed).then_some("inputs unchanged")
        }
        (Tier::Commit | Tier::Submission(_), _) | (Tier::Release, Scope::Release) => None,
        (Tier::Release, Scope::All) if step.name == "sql" => None,
        (Tier::Release, _) => Some("only with --release"),
    })
}

/// A step that ran with its output in a log.
struct StepRun {
    result: Result<Passed>,
    time: Duration,
    shell: Shell,
}

impl StepRun {
    fn of(step: &Step) -> Result<Self> {
        let (shell, start) = (Shell::logging(step.name)?, Instant::now());
        let result = (step.run)(&shell);
        Ok(Self { result, time: start.elapsed(), shell })
    }
}

/// Content of the last lines.
#[derive(Default)]
struct Summary {
    /// Parts of steps that could not be checked.
    unchecked: Vec<String>,
    /// Names of omitted steps, by reason.
    omitted: Vec<(&'static str, Vec<&'static str>)>,
    failed: Vec<&'static str>,
}

impl Summary {
    fn omit(&mut self, step: &Step, reason: &'static str) {
        match self.omitted.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(step.name),
            None => self.omitted.push((reason, vec![step.name])),
        }
    }

    /// Completes the line of a step, and shows the end of the log if the step failed.
    fn report(&mut self, step: &Step, StepRun { result, time, shell }: StepRun) {
        let time = seconds(time);
        match result {
            Ok(passed) => {
                println!("{}", format!("ok     {time:>8}  {}", passed.note).trim_end());
                self.unchecked.extend(passed.unchecked);
            }
            Err(error) => {
                println!("FAILED {time:>8}\n{}{error:#}", tail(&shell.transcript()));
                self.failed.push(step.name);
            }
        }
    }

    /// Prints the checks that did not run. Fails if a step failed.
    fn end(self) -> Result<()> {
        for line in self.unchecked {
            println!("{line}");
        }
        for (reason, names) in self.omitted {
            println!("not run ({reason}): {}", names.join(", "));
        }
        if self.failed.is_empty() {
            return Ok(());
        }
        let line = |name| {
            format!("{name} failed; output: target/check/{name}.log; repeat: cargo xtask {name}")
        };
        bail!(self.failed.iter().map(line).collect::<Vec<_>>().join("\n"))
    }
}

fn seconds(time: Duration) -> String {
    format!("{}.{} s", time.as_secs(), time.subsec_millis() / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(scope: Scope<'_>) -> Vec<&'static str> {
        let runs = |step: &&Step| omission(step, scope).unwrap().is_none();
        STEPS.iter().filter(runs).map(|step| step.name).collect()
    }

    #[test]
    fn each_scope_extends_the_one_before() {
        let scopes = [Scope::Commit, Scope::Data, Scope::All, Scope::Release].map(selected);
        let last = scopes.each_ref().map(|names| *names.last().unwrap());
        assert_eq!(last, ["reference", "slow", "sql", "mutants"]);
        assert!(scopes.windows(2).all(|pair| pair[1].starts_with(&pair[0])), "{scopes:?}");
        assert_eq!(scopes[3].len(), STEPS.len());
    }
}
