//! Linters and type checkers for Python and JavaScript.
//!
//! Versions are pinned in `xtask/lint` and installed below `target/tools`. Tests need no type
//! annotations. If Python or npm is missing, the last lines name the missing check.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, Result, bail};

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Exempt files: those that are older than this step.
const EXEMPT: &[&str] = &[
    "client/python/examples/post.py",
    "client/python/weft_client/device.py",
    "core/tests/data/pay_chain.py",
    "web/explorer/account/account.js",
    "web/explorer/app.js",
    "web/explorer/ledger/commit.js",
    "web/explorer/ledger/proof.js",
    "web/explorer/ledger/transaction.js",
    "web/explorer/live/canvas.js",
    "web/explorer/live/dag.js",
    "web/explorer/live/lanes.js",
    "web/explorer/live/picture.js",
    "web/explorer/market/market.js",
    "web/explorer/network/network.js",
    "web/explorer/search/search.js",
    "web/explorer/shared/dom.js",
    "web/explorer/shared/node.js",
    "web/explorer/shared/said.js",
    "web/explorer/shared/words.js",
    "simulations/src/report/player.js",
    "testing/browser/explorer.py",
];

/// Made by the step `wasm` from checked sources.
const BUNDLE: &str = "web/explorer/client.js";

const PYTHON: &str = "target/tools/python";
const RUFF: &str = "target/tools/python/bin/ruff";
const MYPY: &str = "target/tools/python/bin/mypy --cache-dir target/tools/mypy \
                    --ignore-missing-imports --no-error-summary";
const ESLINT: &str = "node target/tools/javascript/node_modules/eslint/bin/eslint.js \
                      --config xtask/lint/eslint.config.mjs";
const TSC: &str = "node target/tools/javascript/node_modules/@typescript/native/bin/tsc \
                   --pretty false";
/// Has the list of the files, because tsc takes no list together with a file of settings.
const TSC_PROJECT: &str = "target/tsconfig.json";

/// Checks every file that is not exempt.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    let mut notes = Vec::new();
    let mut unchecked = Vec::new();
    let python = files(shell, &["*.py", "*.pyi"])?;
    if shell.has("python3") {
        check_python(shell, &python)?;
        notes.push(format!("{} files in Python", python.len()));
    } else {
        unchecked.push("Python (install python3 and python3-venv first)");
    }
    let javascript = files(shell, &["*.js", "*.mjs", "*.ts"])?;
    if shell.has("npm") {
        check_javascript(shell, &javascript)?;
        notes.push(format!("{} in JavaScript and TypeScript", javascript.len()));
    } else {
        unchecked.push("JavaScript (install Node.js 26 and npm first)");
    }
    let unchecked = (!unchecked.is_empty())
        .then(|| format!("not checked: new files in {}", unchecked.join(" and ")));
    Ok(Passed { note: notes.join(", "), unchecked })
}

/// Files that git tracks or would track, by pattern, without the exempt ones.
fn files(shell: &Shell, patterns: &[&str]) -> Result<Vec<String>> {
    let list = "git -c safe.directory=* ls-files --cached --others --exclude-standard";
    let list = Command::new(&format!("{list} -- {}", patterns.join(" ")));
    let (listed, said) = shell.output(&list)?;
    if !listed {
        bail!("{list}: {said}");
    }
    let is_there = |path: &&str| shell.root().join(path).is_file();
    let checked =
        said.lines().filter(|path| !EXEMPT.contains(path) && *path != BUNDLE).filter(is_there);
    Ok(checked.map(str::to_owned).collect())
}

fn check_python(shell: &Shell, files: &[String]) -> Result<()> {
    let wanted = read(shell, "xtask/lint/requirements.txt")?;
    if read(shell, &format!("{PYTHON}/installed")).ok().as_ref() != Some(&wanted) {
        shell.run(&Command::new(&format!("python3 -m venv --clear {PYTHON}")))?;
        let install = "bin/pip install --quiet --requirement xtask/lint/requirements.txt";
        shell.run(&Command::new(&format!("{PYTHON}/{install}")))?;
        write(shell, &format!("{PYTHON}/installed"), &wanted)?;
    }
    let all = files.join(" ");
    shell.run(&Command::new(&format!("{RUFF} check --config xtask/lint/ruff.toml {all}")))?;
    shell.run(&Command::new(&format!(
        "{RUFF} format --check --config xtask/lint/ruff.toml {all}"
    )))?;
    // By folder: files of the same name in two folders are no conflict.
    let mut folders: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for path in files {
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        folders.entry(folder).or_default().push(path);
    }
    for (folder, paths) in folders {
        let strict = if is_test(folder) { "" } else { "--strict" };
        let check = Command::new(&format!("{MYPY} {strict} {}", paths.join(" ")));
        // Other folders use the modules of `testing` that run the program `weft` and a network.
        let shared = "testing/support:testing/compat:testing/python:testing/year:client/python";
        shell.run(&check.env("MYPYPATH", shared))?;
    }
    Ok(())
}

fn is_test(folder: &str) -> bool {
    folder.split('/').any(|part| part == "tests")
}

fn check_javascript(shell: &Shell, files: &[String]) -> Result<()> {
    let all = files.join(" ");
    shell.run(&Command::new(&format!("{ESLINT} {all}")))?;
    let listed = Vec::from_iter(files.iter().map(|path| format!("../{path}")));
    let project = format!(r#"{{"extends": "../xtask/lint/tsconfig.json", "files": {listed:?}}}"#);
    write(shell, TSC_PROJECT, &project)?;
    // It reads exempt files too where others import them: what it says of those does not count.
    let (_, said) = shell.output(&Command::new(&format!("{TSC} --project {TSC_PROJECT}")))?;
    let counts = |line: &&str| !EXEMPT.iter().any(|path| line.starts_with(path));
    let errors: Vec<&str> = said.lines().filter(counts).collect();
    if !errors.is_empty() {
        shell.say(&errors.join("\n"))?;
        bail!("tsc found errors in JavaScript");
    }
    Ok(())
}

fn read(shell: &Shell, path: &str) -> Result<String> {
    fs::read_to_string(shell.root().join(path)).with_context(|| format!("cannot read {path}"))
}

fn write(shell: &Shell, path: &str, text: &str) -> Result<()> {
    let path = shell.root().join(path);
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).with_context(|| format!("cannot make {folder:?}"))?;
    }
    fs::write(&path, text).with_context(|| format!("cannot write {path:?}"))
}
