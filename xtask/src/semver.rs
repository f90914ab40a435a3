//! Comparison of the Rust API of the last commit with the released one, by cargo-semver-checks.
//!
//! The tool would build the dependencies of each package anew, twice. This step lets rustdoc
//! describe each whole workspace in one build folder, and passes the descriptions to the tool.
//!
//! The tool cannot follow a re-export from another package. So the released keys of `weft-node`
//! are compared with `weft-keys`, and the node's test `key_paths` checks the re-exports.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::setup::SEMVER;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// The release whose API must keep working.
const RELEASED: &str = "7eac6116";
const FOLDER: &str = "target/semver";
const RUSTDOC_FLAGS: &str = "-Z unstable-options --output-format json --document-private-items \
                             --document-hidden-items --cap-lints allow";

/// Fails if a library of the release is gone, or has lost or changed a public item.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    describe(shell, RELEASED, "released")?;
    describe(shell, "HEAD", "current")?;
    split_node(&shell.root().join(FOLDER).join("released"))?;
    let (mut count, mut broken) = (0, Vec::new());
    for entry in fs::read_dir(shell.root().join(FOLDER).join("released"))? {
        let file = entry?.file_name().display().to_string();
        let Some(library) = file.strip_suffix(".json") else { continue };
        // Without a release type, the tool would derive the permitted changes from the versions.
        let compare = format!(
            "semver-checks --release-type minor --baseline-rustdoc {FOLDER}/released/{file} \
             --current-rustdoc {FOLDER}/current/{file}"
        );
        if shell.run(&SEMVER.command(shell, &compare)?).is_err() {
            broken.push(library.to_owned());
        }
        count += 1;
    }
    ensure!(count > 0, "rustdoc described no library of {RELEASED}");
    ensure!(broken.is_empty(), "the API of {RELEASED} is broken in {}", broken.join(", "));
    Ok(Passed { note: format!("{count} libraries as at {RELEASED}"), unchecked: None })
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

/// Divides the description of `weft-node` in `folder` between that library and `weft-keys`. Each
/// item stays reachable from exactly one of both roots.
fn split_node(folder: &Path) -> Result<()> {
    let mut library: Value = serde_json::from_slice(&fs::read(folder.join("weft_node.json"))?)?;
    let root = library.get("root").context("rustdoc named no root module")?.clone();
    let field = |id: &Value, path: &str| library.pointer(&format!("/index/{id}/{path}"));
    let items = |id: &Value| {
        let items = field(id, "inner/module/items").and_then(Value::as_array);
        items.cloned().with_context(|| format!("item {id} of weft_node is no module"))
    };
    let (mut node, mut keys) = (Vec::new(), Vec::new());
    for id in items(&root)? {
        match field(&id, "inner/use/name").or(field(&id, "name")).and_then(Value::as_str) {
            Some("keys") => keys.extend(items(&id)?),
            Some("key_file" | "Seed") => keys.push(id),
            _ => node.push(id),
        }
    }
    ensure!(!keys.is_empty(), "weft_node of {RELEASED} has no keys; remove `split_node`");
    for (name, items) in [("weft_node", node), ("weft_keys", keys)] {
        for (path, value) in [("name", name.into()), ("inner/module/items", items.into())] {
            let field = library.pointer_mut(&format!("/index/{root}/{path}"));
            *field.with_context(|| format!("the root of weft_node has no {path}"))? = value;
        }
        fs::write(folder.join(format!("{name}.json")), library.to_string())?;
    }
    Ok(())
}

fn replace(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to).with_context(|| format!("cannot remove {to:?}"))?;
    }
    #[expect(clippy::disallowed_methods, reason = "a build folder needs no sync")]
    fs::rename(from, to).with_context(|| format!("cannot move {from:?}"))
}
