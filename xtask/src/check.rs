//! Run of a check: selects the steps, runs them side by side, and names each omitted check.

use std::env;
use std::panic::catch_unwind;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail};

use crate::progress::{Progress, WHOLE};
use crate::report::tail;
use crate::schedule::Schedule;
use crate::shell::Shell;
use crate::steps::{Passed, STEPS, Step, Tier, with_artefacts};

const PASSED_EARLIER: &str = "passed with these inputs; delete target/check/passed to repeat";
const POSTPONED: &str = "CHECK_MINUTES had passed; the next run continues with them";

/// Extent of a check. Each scope includes the commit tier.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope<'a> {
    /// No further step. This run stops after a failure; the longer ones report all failures.
    Commit,
    /// The steps of the submission tier whose inputs differ from this commit.
    Since(&'a str),
    /// The steps of the submission tier that have not passed with their present inputs.
    All,
    /// Every step that has not passed with its present inputs. From the start, that takes hours.
    Release,
}

/// Runs the steps of `scope`.
pub(crate) fn run(scope: Scope<'_>) -> Result<()> {
    let start = Instant::now();
    let last_start = last_start()?;
    let mut summary = Summary::default();
    let mut selected = Vec::new();
    for step in STEPS.iter().filter(|step| !step.is_artefact()) {
        match omission(step, scope)? {
            Some(reason) => summary.omit(step, reason),
            None if remembers(step, scope) => match progress(step)?.passed(WHOLE) {
                Some(unchecked) => {
                    summary.omit(step, PASSED_EARLIER);
                    summary.unchecked.extend(unchecked.lines().map(str::to_owned));
                }
                None => selected.push(step),
            },
            None => selected.push(step),
        }
    }
    println!("To run: {}.", Vec::from_iter(selected.iter().map(|step| step.name)).join(", "));
    let mut schedule = Schedule::new(with_artefacts(&selected));
    println!("Each step gets its line when it ends. The output is in target/check.");
    println!("{:<13} {:<6} {:>8} {:>8} {:>8}", "step", "result", "start", "time", "CPU");
    let (sender, ended) = sync_channel(STEPS.len());
    thread::scope(|threads| {
        loop {
            while let Some(step) = schedule.next_start() {
                let progress = progress(step)?;
                if !remembers(step, scope) {
                    progress.forget()?;
                }
                let shell = Shell::logging(step.name, step.load)?.recording(progress);
                let sender = sender.clone();
                threads.spawn(move || sender.send((step, StepRun::of(step, shell))).is_ok());
            }
            if !schedule.is_running() {
                return anyhow::Ok(());
            }
            let (step, run) = ended.recv()?;
            schedule.handle_end(step);
            if run.result.is_err() && (scope == Scope::Commit || step.is_artefact()) {
                for cancelled in schedule.cancel() {
                    summary.omit(cancelled, "an earlier step failed");
                }
            }
            if last_start.is_some_and(|last| start.elapsed() > last) {
                for postponed in schedule.cancel_submission_tier() {
                    summary.omit(postponed, POSTPONED);
                }
            }
            summary.report(step, run, start);
        }
    })?;
    let times = [Duration::ZERO, start.elapsed(), summary.cpu_time];
    println!("{}", row("all", summary.failed.is_empty(), times));
    summary.end()
}

/// Runs one step after its artefacts, with the output on the terminal.
pub(crate) fn one(step: &Step) -> Result<()> {
    for step in with_artefacts(&[step]) {
        let progress = progress(step)?;
        progress.forget()?;
        let passed = run_and_record(step, &Shell::streaming()?.recording(progress))?;
        println!("{}: ok {}", step.name, passed.note);
        if let Some(unchecked) = passed.unchecked {
            println!("{unchecked}");
        }
    }
    Ok(())
}

/// The time after which no step of the submission tier starts.
fn last_start() -> Result<Option<Duration>> {
    let minutes = env::var("CHECK_MINUTES").unwrap_or_default();
    if minutes.is_empty() {
        return Ok(None);
    }
    let parsed = minutes.parse::<u16>();
    let parsed = parsed.with_context(|| format!("CHECK_MINUTES={minutes} is no whole number"))?;
    Ok(Some(Duration::from_mins(parsed.into())))
}

/// Whether an earlier success with the same inputs counts. Below a release, the commit tier always
/// runs.
fn remembers(step: &Step, scope: Scope<'_>) -> bool {
    scope == Scope::Release || matches!(step.tier, Tier::Submission)
}

fn progress(step: &Step) -> Result<Progress> {
    Progress::open(Shell::streaming()?.root(), step.name, step.inputs)
}

fn run_and_record(step: &Step, shell: &Shell) -> Result<Passed> {
    let passed = step.run(shell)?;
    shell.record(WHOLE, passed.unchecked.as_deref().unwrap_or_default())?;
    Ok(passed)
}

/// Reason why `scope` omits `step`; `None` if the step belongs to it.
fn omission(step: &Step, scope: Scope<'_>) -> Result<Option<&'static str>> {
    Ok(match (step.tier, scope) {
        (Tier::Submission, Scope::Commit) => Some("only with --since COMMIT or --all"),
        (Tier::Submission, Scope::Since(base)) => {
            let sources = step.inputs.resolve(Shell::streaming()?.root())?;
            if sources.differ_from(base)? { None } else { Some("inputs unchanged") }
        }
        (Tier::Artefact | Tier::Commit | Tier::Submission, _) | (_, Scope::Release) => None,
        (Tier::Release, _) => Some("only with --release"),
    })
}

/// A step that ran with its output in a log.
struct StepRun {
    result: Result<Passed>,
    start: Instant,
    time: Duration,
    shell: Shell,
}

impl StepRun {
    fn of(step: &Step, shell: Shell) -> Self {
        let start = Instant::now();
        // Without a result, the check would wait for ever.
        let result = catch_unwind(|| run_and_record(step, &shell));
        let result = result.unwrap_or_else(|_| Err(anyhow!("the step panicked")));
        Self { result, start, time: start.elapsed(), shell }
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
    cpu_time: Duration,
}

impl Summary {
    fn omit(&mut self, step: &Step, reason: &'static str) {
        match self.omitted.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(step.name),
            None => self.omitted.push((reason, vec![step.name])),
        }
    }

    /// Prints the line of a step, and the end of the log if the step failed.
    fn report(&mut self, step: &Step, run: StepRun, check_start: Instant) {
        let cpu_time = run.shell.cpu_time();
        self.cpu_time += cpu_time;
        let row = row(step.name, run.result.is_ok(), [run.start - check_start, run.time, cpu_time]);
        match run.result {
            Ok(passed) => {
                println!("{}", format!("{row}  {}", passed.note).trim_end());
                self.unchecked.extend(passed.unchecked);
            }
            Err(error) => {
                println!("{row}\n{}{error:#}", tail(&run.shell.transcript()));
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

fn row(name: &str, has_passed: bool, times: [Duration; 3]) -> String {
    let verdict = if has_passed { "ok" } else { "FAILED" };
    let times = times.map(|time| format!("{:>6} s", time.as_secs())).join(" ");
    format!("{name:<13} {verdict:<6} {times}")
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
        let scopes = [Scope::Commit, Scope::All, Scope::Release].map(selected);
        for (pair, added) in scopes.windows(2).zip(["slow", "mutants"]) {
            assert!(pair[0].iter().all(|name| pair[1].contains(name)), "{pair:?}");
            assert!(pair[1].contains(&added) && !pair[0].contains(&added), "{added}");
        }
        assert_eq!(scopes[2].len(), STEPS.len());
    }
}
