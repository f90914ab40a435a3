//! Steps of a check, in their order.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};

use crate::report::{tail, tests_summary};
use crate::shell::{Command, Shell};
use crate::{
    alerts, bare, compat, counts, data, deny, guides, reference, scripts, setup, tidy, tiny, unit,
    wasm,
};

/// Result of a step that passed.
#[derive(Default)]
pub(crate) struct Passed {
    /// Shown at the end of the step's line; may be empty.
    pub(crate) note: String,
    /// Missing checks with the reason; repeated in the last lines of the run.
    pub(crate) unchecked: Option<String>,
}

/// A named check.
pub(crate) struct Step {
    name: &'static str,
    about: &'static str,
    run: fn(&Shell) -> Result<Passed>,
}

/// The cheapest steps are first, so that a small error costs seconds, not minutes.
const STEPS: &[Step] = &[
    Step { name: "fmt", about: "every file is formatted", run: fmt },
    Step {
        name: "tidy",
        about: "sizes, language, layers, links, dead files, commit messages",
        run: tidy::step,
    },
    Step {
        name: "scripts",
        about: "linters and types of files in Python and JavaScript",
        run: scripts::step,
    },
    Step { name: "unit", about: "systemd accepts the units", run: unit::step },
    Step { name: "alerts", about: "each alert rule can fire", run: alerts::step },
    Step { name: "bare", about: "weft-core builds without std", run: bare::step },
    Step {
        name: "tiny",
        about: "the C client builds without an allocator; its size",
        run: tiny::step,
    },
    Step { name: "wasm", about: "the committed WebAssembly matches the sources", run: wasm::step },
    Step { name: "clippy", about: "no warning, in every set of features", run: clippy },
    Step { name: "doc", about: "docs of public and private items, no warning", run: doc },
    Step {
        name: "counts",
        about: "the hot paths take no more instructions than before",
        run: counts::step,
    },
    Step { name: "test", about: "all tests, examples in docs included", run: test },
    Step {
        name: "compat",
        about: "files and programs of users of released versions still work",
        run: compat::step,
    },
    Step {
        name: "reference",
        about: "the generated pages of docs/reference are up to date",
        run: reference::step,
    },
    Step { name: "guides", about: "the commands of the short guides work", run: guides::step },
    Step {
        name: "deny",
        about: "licences, sources and advisories of dependencies",
        run: deny::step,
    },
];

/// Steps of `check --data` (the first) and `check --all`, which build large libraries.
const OPTIONAL_STEPS: &[Step] = &[
    Step { name: "data", about: "weft-data; only with --data or --all", run: data::step },
    Step { name: "sql", about: "weft-data with SQL; only with --all", run: data::sql_step },
];

/// The step of that name.
pub(crate) fn find(name: &str) -> Option<&'static Step> {
    STEPS.iter().chain(OPTIONAL_STEPS).find(|step| step.name == name)
}

/// The names of all steps with what they check, one per line.
pub(crate) fn list() -> String {
    STEPS
        .iter()
        .chain(OPTIONAL_STEPS)
        .map(|step| format!("  {:<9} {}\n", step.name, step.about))
        .collect()
}

/// Runs one step, its output straight to the terminal.
pub(crate) fn one(name: &str) -> Result<()> {
    let step = find(name).ok_or_else(|| anyhow!("no step is called {name}"))?;
    let passed = (step.run)(&Shell::streaming()?)?;
    println!("{name}: ok {}", passed.note);
    if let Some(unchecked) = passed.unchecked {
        println!("{unchecked}");
    }
    Ok(())
}

/// Runs all usual steps and this number of `optional` ones, and stops at the first that fails.
pub(crate) fn check(optional: usize) -> Result<()> {
    let start = Instant::now();
    let mut unchecked = Vec::new();
    let mut installing = setup::Installing::begin()?;
    for step in STEPS.iter().chain(OPTIONAL_STEPS.iter().take(optional)) {
        if step.name == "deny"
            && let Some(installing) = installing.take()
        {
            installing.finish()?;
        }
        unchecked.extend(logged(step)?);
    }
    println!("{:<9} ok     {:>7}", "all", seconds(start.elapsed()));
    for line in unchecked {
        println!("{line}");
    }
    Ok(())
}

/// Runs one step with its output in a log, and shows the end of the log if it fails.
fn logged(step: &Step) -> Result<Option<String>> {
    let shell = Shell::logging(step.name)?;
    let start = Instant::now();
    print!("{:<9} ", step.name);
    // Else the name appears only once the step is over: standard output is buffered by line.
    std::io::Write::flush(&mut std::io::stdout())?;
    let result = (step.run)(&shell);
    let time = seconds(start.elapsed());
    match result {
        Ok(passed) => {
            println!("{}", format!("ok     {time:>7}  {}", passed.note).trim_end());
            Ok(passed.unchecked)
        }
        Err(error) => {
            println!("FAILED {time:>7}");
            print!("{}", tail(&shell.transcript()));
            let (name, error) = (step.name, format!("{error:#}"));
            bail!("{error}\nall output: target/check/{name}.log\nto reproduce: cargo xtask {name}")
        }
    }
}

fn seconds(time: Duration) -> String {
    format!("{}.{} s", time.as_secs(), time.subsec_millis() / 100)
}

fn fmt(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("cargo fmt --all --check"))?;
    // Workspaces of their own, so `--all` does not reach them.
    for alone in ["core/bare", "client/c", "tools/data"] {
        let fmt = format!("cargo fmt --manifest-path {alone}/Cargo.toml --check");
        shell.run(&Command::new(&fmt))?;
    }
    Ok(Passed::default())
}

fn clippy(shell: &Shell) -> Result<Passed> {
    let sets = [
        "cargo clippy --workspace --all-targets --all-features -- -D warnings",
        "cargo clippy --package weft-core --no-default-features -- -D warnings",
        "cargo clippy --package weft-core --no-default-features --features machine -- -D warnings",
        "cargo clippy --package weft-client --no-default-features -- -D warnings",
        "cargo clippy --package weft-client --features peer -- -D warnings",
        // A workspace of its own, in the folder where `tiny` built its macros and build scripts.
        "cargo clippy --release --locked --manifest-path client/c/Cargo.toml \
         --target-dir target/tiny -- -D warnings",
        "cargo clippy --release --locked --manifest-path client/c/Cargo.toml \
         --target-dir target/tiny --features verify -- -D warnings",
    ];
    for set in sets {
        shell.run(&Command::new(set))?;
    }
    Ok(Passed { note: format!("{} sets of features", sets.len()), unchecked: None })
}

fn doc(shell: &Shell) -> Result<Passed> {
    let doc = "cargo doc --workspace --all-features --no-deps --document-private-items";
    // With an example, dependencies have the features that they had for `clippy`, which checked
    // them. Without one, cargo checks some fifty packages again.
    let targets =
        "--lib --bin counts --bin weft --bin weft-bench --bin xtask --example weft-compat-client";
    shell.run(&Command::new(&format!("{doc} {targets}")).env("RUSTDOCFLAGS", "-D warnings"))?;
    Ok(Passed::default())
}

/// The campaigns run the seeds that failed once, and fresh ones that follow from the commit.
fn test(shell: &Shell) -> Result<Passed> {
    let seed = fresh_seed(shell).to_string();
    shell.run(&Command::new("cargo test --workspace --all-features").env("WEFT_SEED", &seed))?;
    let note = format!("{}, fresh seeds from {seed}", tests_summary(&shell.transcript()));
    Ok(Passed { note, unchecked: None })
}

/// The first of the seeds of this commit; 0 outside of a repository.
fn fresh_seed(shell: &Shell) -> u64 {
    let head = shell.output(&Command::new("git -c safe.directory=* rev-parse HEAD"));
    let id = head.map(|(_, id)| id).unwrap_or_default();
    id.get(..8).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
}
