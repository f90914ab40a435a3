//! Comparison of the Rust API of the last commit with the released one, by cargo-semver-checks.
//!
//! The tool would build the dependencies of each package anew, twice. This step lets rustdoc
//! describe each whole workspace in one build folder, and passes the descriptions to the tool.
//!
//! The tool cannot follow a re-export from another package, so `reexports` inlines those first.

mod reexports;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::setup::SEMVER;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// The last release of each version. Their APIs must keep working. The newest one is first, because
/// it has the largest API, and the step ends at the first failure.
const RELEASES: [&str; 3] = ["8ba6a9fd", "6d2d8ec4", "f9514399"];
const FOLDER: &str = "target/semver";
const RUSTDOC_FLAGS: &str = "-Z unstable-options --output-format json --document-private-items \
                             --document-hidden-items --cap-lints allow";

/// Fails if a library of a release is gone, or has lost or changed a public item.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    describe(shell, "HEAD", "current")?;
    let notes = RELEASES.iter().map(|release| compare(shell, release));
    Ok(Passed { note: notes.collect::<Result<Vec<_>>>()?.join(", "), unchecked: None })
}

fn compare(shell: &Shell, release: &str) -> Result<String> {
    describe(shell, release, "released")?;
    let mut count = 0;
    let mut broken = Vec::new();
    for entry in fs::read_dir(shell.root().join(FOLDER).join("released"))? {
        let file = entry?.file_name().display().to_string();
        let Some(library) = file.strip_suffix(".json") else { continue };
        let current = shell.root().join(FOLDER).join("current");
        let load = |name: &str| {
            let bytes = fs::read(current.join(format!("{name}.json"))).ok()?;
            serde_json::from_slice(&bytes).ok()
        };
        let mut inlined = load(library).with_context(|| format!("library {library} is gone"))?;
        reexports::inline(&mut inlined, load);
        fs::write(shell.root().join(FOLDER).join("inlined.json"), inlined.to_string())?;
        // Without a release type, the tool would derive the permitted changes from the versions.
        let compare = format!(
            "semver-checks --release-type minor --baseline-rustdoc {FOLDER}/released/{file} \
             --current-rustdoc {FOLDER}/inlined.json"
        );
        if shell.run(&SEMVER.command(shell, &compare)?).is_err() {
            broken.push(library.to_owned());
        }
        count += 1;
    }
    ensure!(count > 0, "rustdoc described no library of {release}");
    ensure!(broken.is_empty(), "the API of {release} is broken in {}", broken.join(", "));
    Ok(format!("{count} libraries as at {release}"))
}

/// Writes one JSON file per library of `commit` to the folder `name`.
fn describe(shell: &Shell, commit: &str, name: &str) -> Result<()> {
    shell.export(commit, &format!("{FOLDER}/tree"))?;
    let doc = Command::new(&format!(
        "cargo doc --locked --workspace --all-features --lib --no-deps \
         --manifest-path {FOLDER}/tree/Cargo.toml --target-dir {FOLDER}/build"
    ));
    // The variable lets a stable rustdoc write JSON.
    shell.run(&doc.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", RUSTDOC_FLAGS))?;
    let folder = shell.root().join(FOLDER);
    replace(&folder.join("build/doc"), &folder.join(name))
}

fn replace(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to).with_context(|| format!("cannot remove {to:?}"))?;
    }
    #[expect(clippy::disallowed_methods, reason = "a build folder needs no sync")]
    fs::rename(from, to).with_context(|| format!("cannot move {from:?}"))
}
