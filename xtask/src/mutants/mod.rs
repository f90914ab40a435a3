//! Mutation tests: `cargo xtask mutants` breaks one rule at a time and checks that a test fails.
//!
//! Each mutant, of a node ([`list`]), of [`epochs`], of [`devices`] or of paid [`sessions`], names
//! an invariant, a function and the change that breaks the rule. A mutant is *killed* when the
//! tests named beside it fail. A mutant that does not compile is an error. Each one builds anew, so
//! all take some minutes.
//!
//! With `--seeds`, the campaign of the simulator searches for each mutant, and the command prints
//! how many seeds that took. The campaign does not find all mutants within its time limit.
//!
//! Invariant: the working tree is never touched. Mutants are made in a copy of the last commit
//! below `target`.

mod agreements;
mod change;
mod devices;
mod epochs;
mod function;
mod gateway;
mod keys;
mod list;
mod offline;
mod peers;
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
use crate::shell::{Command, Shell};

/// A rule with a change that breaks it.
struct Mutant {
    /// Name for the command line.
    name: &'static str,
    /// The broken rule (docs/decisions/0009-finality.md lists those of consensus).
    invariant: &'static str,
    /// Folder of the package.
    package: &'static str,
    /// `Type::function`, a free function or a constant. One item of the package has this name.
    function: &'static str,
    change: Change,
    /// Arguments of `cargo test` for the tests that must fail.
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
        let (mut made, mut failed) = (Vec::new(), Vec::new());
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
        .chain(devices::MUTANTS)
        .chain(sessions::MUTANTS)
        .chain(peers::MUTANTS)
        .chain(gateway::MUTANTS)
        .chain(receipts::MUTANTS)
        .chain(reports::MUTANTS)
        .chain(offline::MUTANTS)
        .chain(keys::MUTANTS)
        .chain(vm::MUTANTS)
        .chain(templates::MUTANTS)
        .chain(agreements::MUTANTS)
}

/// Runs all mutants, or those whose name contains a part of `only` (separated by commas).
pub(crate) fn run(only: &str) -> Result<()> {
    let mut survivors = Vec::new();
    each(only, |mutant, grounds| {
        let is_killed = grounds.fails_tests(mutant)?;
        let Mutant { name, invariant, .. } = mutant;
        println!("{} {name}: {invariant}", if is_killed { "killed  " } else { "SURVIVED" });
        if !is_killed {
            survivors.push(mutant.name);
        }
        Ok(())
    })?;
    ensure!(survivors.is_empty(), "no test noticed: {}", survivors.join(", "));
    Ok(())
}

/// Lets the campaign of the simulator search for the selected mutants.
pub(crate) fn hunt(only: &str) -> Result<()> {
    each(only, |mutant, grounds| {
        println!("{}: {}", mutant.name, grounds.seeds(mutant)?);
        Ok(())
    })
}

/// Makes one selected mutant after the other, and calls `look` with each.
fn each(only: &str, mut look: impl FnMut(&Mutant, &Grounds) -> Result<()>) -> Result<()> {
    let shell = Shell::streaming()?;
    let folder = shell.root().join("target/mutants");
    let grounds = Grounds { tree: fresh_tree(&shell, &folder)?, build: folder.join("build") };
    let is_selected = |mutant: &&Mutant| only.split(',').any(|part| mutant.name.contains(part));
    for mutant in all().filter(is_selected) {
        let Mutated { path, good, broken } = mutant.apply(&grounds.tree)?;
        fs::write(&path, broken)?;
        let looked = look(mutant, &grounds);
        fs::write(&path, good)?;
        looked?;
    }
    Ok(())
}

/// Copies the sources of the last commit to a separate folder.
fn fresh_tree(shell: &Shell, folder: &Path) -> Result<PathBuf> {
    let tree = folder.join("tree");
    if tree.exists() {
        fs::remove_dir_all(&tree).with_context(|| format!("cannot empty {tree:?}"))?;
    }
    fs::create_dir_all(&tree).with_context(|| format!("cannot make {tree:?}"))?;
    let archive = folder.join("tree.tar");
    let [archive_text, tree_text] = [&archive, &tree].map(|path| path.display().to_string());
    shell.run(&Command::new(&format!("git archive --output {archive_text} HEAD")))?;
    // With the present time (-m): an interrupted run left files of a mutant that are newer than the
    // commit, and cargo would not build them again.
    shell.run(&Command::new(&format!("tar -xmf {archive_text} -C {tree_text}")))?;
    Ok(tree)
}

/// Folders in which mutants are built and run.
struct Grounds {
    tree: PathBuf,
    build: PathBuf,
}

impl Grounds {
    fn cargo(&self, line: &str) -> Result<process::Output> {
        let command = Command::new(&format!("cargo {line}"))
            .env("CARGO_TARGET_DIR", &self.build.display().to_string())
            .env("RUSTFLAGS", "--cap-lints allow");
        command.prepare(&self.tree).output().context("cannot run cargo")
    }

    fn build(&self, mutant: &Mutant, line: &str) -> Result<()> {
        let built = self.cargo(line)?;
        if !built.status.success() {
            bail!("{} does not compile:\n{}", mutant.name, String::from_utf8_lossy(&built.stderr));
        }
        Ok(())
    }

    /// Whether a test fails for a mutant that compiles.
    fn fails_tests(&self, mutant: &Mutant) -> Result<bool> {
        let build = mutant.tests.split(" -- ").next().unwrap_or_default();
        self.build(mutant, &format!("test --no-run {build}"))?;
        Ok(!self.cargo(&format!("test {}", mutant.tests))?.status.success())
    }

    /// Runs the campaign on a mutant. Returns the first seed that fails, or the number of seeds.
    fn seeds(&self, mutant: &Mutant) -> Result<String> {
        self.build(mutant, "build --package weft-simulations")?;
        let name = match mutant.name.split('-').next() {
            Some("epoch") => "epochs",
            Some("agreement") => "agreements",
            _ => "finality",
        };
        let campaign = format!(
            "run --package weft-simulations -- dst --campaign {name} --until-broken {MINUTES}"
        );
        let ran = self.cargo(&campaign)?;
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
