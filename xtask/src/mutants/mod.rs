//! Mutation tests: `cargo xtask mutants` breaks one rule at a time and checks that a test fails.
//!
//! Each mutant, of a node ([`list`]), of [`epochs`], of [`devices`] or of paid [`sessions`], names
//! an invariant, a function and the change that breaks the rule. A mutant is *killed* when the
//! tests named beside it fail. A mutant that does not compile is an error. Each one builds anew, so
//! all take about an hour.
//!
//! With `--seeds`, the campaign of the simulator searches for each mutant, and the command prints
//! how many seeds that took. The campaign does not find all mutants within its time limit.
//!
//! Invariant: the working tree is never touched. Mutants are made in a copy of the last commit
//! below `target`.

mod agreements;
mod change;
mod corrections;
mod delivery;
mod devices;
mod epochs;
mod function;
mod gateway;
mod keys;
mod list;
mod offline;
mod peers;
mod promises;
mod receipts;
mod reports;
mod sessions;
mod templates;
mod vm;

use std::{
    fs,
    path::{Path, PathBuf},
    process,
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};

use self::change::Change;
use crate::inputs::git;
use crate::nextest;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// A rule with a change that breaks it.
struct Mutant {
    /// Name for the command line.
    name: &'static str,
    /// The broken rule (docs/spec/consensus.md lists those of consensus).
    invariant: &'static str,
    /// Folder of the package.
    package: &'static str,
    /// `Type::function`, a free function or a constant. One item of the package has this name.
    function: &'static str,
    change: Change,
    /// Arguments of cargo-nextest for the tests that must fail: `--test NAME`, or `-p NAME --lib`.
    tests: &'static str,
}

/// The text of a file with a mutant, and without.
struct Mutated {
    path: PathBuf,
    good: String,
    broken: String,
}

impl Mutant {
    /// Finds the function below `root` and changes its text. No file is written.
    ///
    /// Several functions may have the name if the change fits one of them only.
    fn apply(&self, root: &Path) -> Result<Mutated> {
        let Self { name, package, function, change, .. } = self;
        let mut made = Vec::new();
        let mut failed = Vec::new();
        for path in rust_files(&root.join(package).join("src"))? {
            let good =
                fs::read_to_string(&path).with_context(|| format!("cannot read {path:?}"))?;
            for body in function::find(&good, function) {
                match change.apply(good.get(body.clone()).unwrap_or_default()) {
                    Ok(changed) => {
                        let mut broken = good.clone();
                        broken.replace_range(body, &changed);
                        made.push(Mutated { path: path.clone(), good: good.clone(), broken });
                    }
                    Err(error) => failed.push(format!("{}: {error}", path.display())),
                }
            }
        }
        let count = made.len();
        let failed = if failed.is_empty() { "no such name".to_owned() } else { failed.join("; ") };
        <[Mutated; 1]>::try_from(made).map(|[one]| one).map_err(|_| {
            anyhow!("{name}: {count} functions `{function}` in {package} fit, not 1 ({failed})")
        })
    }
}

/// All Rust files below a folder, but for those that hold only tests.
fn rust_files(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut open = vec![folder.to_owned()];
    while let Some(folder) = open.pop() {
        let entries = fs::read_dir(&folder).with_context(|| format!("cannot read {folder:?}"))?;
        for entry in entries {
            let path = entry?.path();
            let is_test = path.file_stem().is_some_and(|stem| stem == "tests");
            if path.is_dir() && !is_test {
                open.push(path);
            } else if path.extension().is_some_and(|end| end == "rs") && !is_test {
                files.push(path);
            }
        }
    }
    Ok(files)
}

/// The mutants of all lists.
fn all() -> impl Iterator<Item = &'static Mutant> {
    list::MUTANTS
        .iter()
        .chain(epochs::MUTANTS)
        .chain(delivery::MUTANTS)
        .chain(devices::MUTANTS)
        .chain(sessions::MUTANTS)
        .chain(peers::MUTANTS)
        .chain(promises::MUTANTS)
        .chain(corrections::MUTANTS)
        .chain(gateway::MUTANTS)
        .chain(receipts::MUTANTS)
        .chain(reports::MUTANTS)
        .chain(offline::MUTANTS)
        .chain(keys::MUTANTS)
        .chain(vm::MUTANTS)
        .chain(templates::MUTANTS)
        .chain(agreements::MUTANTS)
}

/// Runs all mutants.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    // The result is recorded for the working tree, and the mutants are made in the last commit.
    let edits = git(shell.root(), "status --porcelain -- . :!*.md")?;
    ensure!(edits.is_empty(), "mutants are made in the last commit; commit these first:\n{edits}");
    Ok(Passed { note: format!("{} killed", run(shell, "")?), unchecked: None })
}

/// Runs the mutants whose name contains a part of `only` (separated by commas). Returns their
/// number.
pub(crate) fn run(shell: &Shell, only: &str) -> Result<usize> {
    let mut count = 0;
    let mut survivors = Vec::new();
    each(shell, only, |mutant, grounds| {
        let Mutant { name, invariant, .. } = mutant;
        count += 1;
        let killed = shell.part(name, || {
            ensure!(grounds.fails_tests(mutant)?, "SURVIVED {name}: {invariant}");
            shell.say(&format!("killed   {name}: {invariant}"))
        });
        if let Err(error) = killed {
            survivors.push(*name);
            shell.say(&format!("{error:#}"))?;
        }
        Ok(())
    })?;
    ensure!(survivors.is_empty(), "no test noticed: {}", survivors.join(", "));
    Ok(count)
}

/// Lets the campaign of the simulator search for the selected mutants.
pub(crate) fn hunt(only: &str) -> Result<()> {
    each(&Shell::streaming()?, only, |mutant, grounds| {
        println!("{}: {}", mutant.name, grounds.seeds(mutant)?);
        Ok(())
    })
}

/// Makes one selected mutant after the other, and calls `look` with each.
fn each(
    shell: &Shell,
    only: &str,
    mut look: impl FnMut(&Mutant, &Grounds<'_>) -> Result<()>,
) -> Result<()> {
    let is_selected = |mutant: &&Mutant| only.split(',').any(|part| mutant.name.contains(part));
    let mut selected: Vec<&Mutant> = all().filter(is_selected).collect();
    ensure!(!selected.is_empty(), "no mutant has `{only}` in its name; see xtask/src/mutants");
    // Neighbours then build the same packages again.
    selected.sort_by_key(|mutant| (mutant.package, mutant.tests));
    shell.export("HEAD", TREE)?;
    let grounds = Grounds { shell, tree: shell.root().join(TREE) };
    for mutant in selected {
        let Mutated { path, good, broken } = mutant.apply(&grounds.tree)?;
        fs::write(&path, broken)?;
        let looked = look(mutant, &grounds);
        fs::write(&path, good)?;
        looked?;
    }
    Ok(())
}

const TREE: &str = "target/mutants/tree";
const BUILD: &str = "target/mutants/build";
const EDIT: &str = ".cargo/edit.toml";
const OPTIMISED_CORE: &str = "profile.dev.package.weft-core.opt-level=2";

/// Exit code of cargo-nextest if the tests were built, and one of them failed.
const TEST_FAILED: i32 = 100;

/// The copy of the sources in which mutants are built and run.
struct Grounds<'a> {
    shell: &'a Shell,
    tree: PathBuf,
}

impl Grounds<'_> {
    fn run(&self, command: Command) -> Result<process::Output> {
        let build = self.shell.root().join(BUILD).display().to_string();
        let command = command.env("CARGO_TARGET_DIR", &build).env("CARGO_INCREMENTAL", "1");
        command.prepare(&self.tree).output().with_context(|| format!("cannot run: {command}"))
    }

    /// Whether a test fails for a mutant that compiles. The first failure ends the tests.
    fn fails_tests(&self, mutant: &Mutant) -> Result<bool> {
        // Test programs share one build, and run whole networks. `--lib` would select all packages.
        let shared = format!("{} --config {OPTIMISED_CORE}", nextest::WORKSPACE);
        let build = if mutant.tests.starts_with("-p ") { "" } else { &shared };
        let arguments =
            format!("--profile mutants --run-ignored all --config {EDIT} {build} {}", mutant.tests);
        let ran = self.run(nextest::command(self.shell, &arguments)?)?;
        match ran.status.code() {
            Some(0) => Ok(false),
            Some(TEST_FAILED) => Ok(true),
            _ => bail!("{} ran no test:\n{}", mutant.name, String::from_utf8_lossy(&ran.stderr)),
        }
    }

    /// Runs the campaign on a mutant. Returns the first seed that fails, or the number of seeds.
    fn seeds(&self, mutant: &Mutant) -> Result<String> {
        let built = self.run(Command::new("cargo build --package weft-simulations"))?;
        let errors = String::from_utf8_lossy(&built.stderr);
        ensure!(built.status.success(), "{} does not compile:\n{errors}", mutant.name);
        let name = match mutant.name.split('-').next() {
            Some("epoch") => "epochs",
            Some("agreement") => "agreements",
            _ => "finality",
        };
        let campaign = format!(
            "cargo run --package weft-simulations -- dst --campaign {name} --until-broken {MINUTES}"
        );
        let ran = self.run(Command::new(&campaign))?;
        let said = String::from_utf8_lossy(&ran.stdout);
        let broken = said.lines().filter(|line| line.contains(": seed "));
        let range = said.lines().filter(|line| line.contains("seeds from"));
        let lines = broken.take(1).chain(range).map(|line| line.chars().take(SHOWN).collect());
        Ok(lines.collect::<Vec<String>>().join("; "))
    }
}

/// Longest part of a line of the campaign that is shown, in characters.
const SHOWN: usize = 160;

/// Time limit of the campaign for one mutant.
const MINUTES: &str = "--minutes 3";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutant_applies_to_the_present_sources() -> Result<()> {
        let shell = Shell::streaming()?;
        let errors: Vec<String> = all()
            .filter_map(|mutant| mutant.apply(shell.root()).err())
            .map(|error| format!("{error:#}"))
            .collect();
        ensure!(errors.is_empty(), "correct xtask/src/mutants:\n{}", errors.join("\n"));
        Ok(())
    }
}
