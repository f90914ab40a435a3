//! Rules for manifests: what may use what, versions agree, and examples run.
//!
//! Only direct dependencies are checked, and tests may use any package.

use std::collections::BTreeMap;
use std::path::Path;

use super::source::numbered;
use super::{Finding, Repo};

/// Each top folder with the other folders that it may use. docs/ARCHITECTURE.md has the same table.
const MAY_USE: &[(&str, &str)] = &[
    ("modules", ""),
    ("core", "modules"),
    ("data", "core"),
    ("storage", "data core"),
    ("net", "storage/durable core"),
    ("api", "net storage/durable data core"),
    ("readings", "api net storage data core"),
    ("market", "readings api net storage/durable data core"),
    ("node", "api net storage data core modules"),
    ("gateway", "readings api net storage data core modules"),
    ("client", "market readings api storage/durable data core modules"),
    ("site", "client gateway node market readings api net storage data core modules"),
    ("tools", "site client gateway node market readings api net storage data core modules"),
    ("simulations", "market storage core modules"),
];

/// These measure and test all others.
const UNRESTRICTED: [&str; 2] = ["benches", "testing"];

/// The one exception to [`MAY_USE`]: `Settings::devices` can name the files of a stopped gateway.
const EXCEPTION: (&str, &str) = ("client/sdk", "weft-registry");

/// Packages that may use less than their top folder, with all that they may use of Weft.
const ONLY: &[(&str, &str)] = &[
    // Built without `std`, or for WebAssembly.
    ("modules/sdk", ""),
    ("modules/templates", "weft-module"),
    ("modules/vm", ""),
    ("core", "weft-mldsa weft-pow weft-vm"),
    ("data/formats", "weft-core"),
    ("data/report", "weft-core weft-formats"),
    ("data/trace", "weft-core"),
    ("api/delivery", "weft-core"),
    ("api/device", "weft-core"),
    ("api/views", "weft-core weft-delivery"),
    ("client/ffi", "weft-client weft-core weft-signer"),
    ("client/js/wasm", "weft-core weft-delivery weft-device weft-formats weft-market weft-views"),
    ("client/signer", "weft-core"),
    ("client/verifier", "weft-core weft-device weft-module weft-report weft-trace weft-views"),
    // Only its feature `host` uses `weft-api`.
    ("client", "weft-api weft-core weft-device"),
    // Browsers and the simulator run these machines, so they must not use `weft-api`.
    ("readings/sealed", "weft-core weft-durable weft-formats weft-views"),
    ("market", "weft-core weft-durable weft-formats weft-sealed"),
    // Each package with files uses it.
    ("storage/durable", ""),
    // The models of published results share no code with a node.
    ("simulations/kernel", "weft-core"),
    ("simulations/research", "weft-sim-kernel"),
];

/// What a server is made of. No package in `client/` has one.
const SERVER_LIBRARIES: [&str; 5] = ["axum", "hyper", "hyper-util", "weft-routes", "weft-tls"];

/// The packages in the compiled templates, and their version. Another version reorders the
/// functions of a template, which would give it a new id on the ledger with each release.
const IN_TEMPLATES: [&str; 2] = ["modules/sdk/Cargo.toml", "modules/templates/Cargo.toml"];
const TEMPLATE_VERSION: &str = "version = \"0.2.0\"";

/// Finds dependencies that are not allowed.
pub(super) fn directions(repo: &Repo) -> Vec<Finding> {
    let manifests =
        Vec::from_iter(repo.texts.iter().filter_map(|(path, manifest)| {
            Some((path, path.strip_suffix("/Cargo.toml")?, manifest))
        }));
    let mut homes = BTreeMap::new();
    for &(_, folder, manifest) in &manifests {
        if let Some(name) = package_name(manifest) {
            homes.insert(name, folder);
        }
    }
    let mut findings = Vec::new();
    for (path, folder, manifest) in manifests {
        for (line, name) in dependencies(manifest) {
            if !may_use(folder, name, homes.get(name).copied()) {
                let text = format!("{folder} must not depend on {name}; see docs/ARCHITECTURE.md");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

/// Whether the package in `folder` may use the package `name`, whose folder is `home`. A library of
/// others has no folder.
fn may_use(folder: &str, name: &str, home: Option<&str>) -> bool {
    let top = folder.split_once('/').map_or(folder, |(top, _)| top);
    if top == "client" && SERVER_LIBRARIES.contains(&name) {
        return false;
    }
    let Some(home) = home else { return true };
    if UNRESTRICTED.contains(&top) || (folder, name) == EXCEPTION {
        return true;
    }
    if let Some(packages) = row(ONLY, folder)
        && !packages.contains(&name)
    {
        return false;
    }
    let others = row(MAY_USE, top).unwrap_or_default();
    let home = Path::new(home);
    home.starts_with(top) || others.iter().any(|other| home.starts_with(other))
}

/// The words in the row of `folder`.
fn row(table: &[(&str, &'static str)], folder: &str) -> Option<Vec<&'static str>> {
    let (_, words) = table.iter().find(|(key, _)| *key == folder)?;
    Some(words.split_whitespace().collect())
}

fn package_name(manifest: &str) -> Option<&str> {
    let (_, rest) = manifest.split_once("[package]\nname = \"")?;
    Some(rest.split_once('"')?.0)
}

/// Finds versions that differ from that of the workspace. A workspace of its own cannot inherit it.
pub(super) fn versions(repo: &Repo) -> Vec<Finding> {
    let is_version = |(_, text): &(usize, &str)| text.starts_with("version = ");
    let root = repo.texts.get("Cargo.toml").and_then(|root| numbered(root).find(is_version));
    let Some((_, expected)) = root else { return Vec::new() };
    let manifests = repo.texts.iter().filter(|(path, _)| path.ends_with("/Cargo.toml"));
    let differing = manifests.filter_map(|(path, manifest)| {
        let expected =
            if IN_TEMPLATES.contains(&path.as_str()) { TEMPLATE_VERSION } else { expected };
        let (line, _) =
            numbered(manifest).find(is_version).filter(|(_, text)| *text != expected)?;
        Some(Finding { path: path.clone(), line, text: format!("write {expected}") })
    });
    differing.collect()
}

/// Finds libraries whose setting `doctest` does not match their comments. A run without examples
/// still compiles the whole library, and an example that never runs goes out of date.
pub(super) fn doctests(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, manifest) in &repo.texts {
        let Some(folder) = path.strip_suffix("Cargo.toml") else { continue };
        let sources = format!("{folder}src/");
        let is_in_workspace = manifest.contains("edition.workspace = true");
        if !is_in_workspace || !repo.texts.contains_key(&format!("{sources}lib.rs")) {
            continue;
        }
        let mut files = repo.texts.iter().filter(|(file, _)| file.starts_with(&sources));
        let has_examples = files.any(|(_, text)| has_example(text));
        let text = match (has_examples, manifest.contains("\ndoctest = false")) {
            (true, true) => "remove `doctest = false`, because the library has examples",
            (false, false) => "add `doctest = false` to [lib], because the library has no examples",
            _ => continue,
        };
        findings.push(Finding { path: path.clone(), line: 1, text: text.to_owned() });
    }
    findings
}

/// Whether the doc comments of a file contain code that rustdoc compiles.
fn has_example(text: &str) -> bool {
    let fences = text.lines().filter_map(|line| {
        let line = line.trim_start();
        let comment = line.strip_prefix("///").or_else(|| line.strip_prefix("//!"))?;
        comment.trim().strip_prefix("```")
    });
    // Each second fence closes a block.
    let mut languages = fences.step_by(2);
    text.contains("doc = include_str!")
        || languages.any(|language| ["", "rust", "no_run", "compile_fail"].contains(&language))
}

/// Line and name of all but the test dependencies.
fn dependencies(manifest: &str) -> Vec<(usize, &str)> {
    let mut inside = false;
    let mut found = Vec::new();
    for (line, text) in numbered(manifest) {
        if text.starts_with('[') {
            inside = text.ends_with("dependencies]") && !text.contains("dev-dependencies");
        } else if inside && let Some((name, _)) = text.split_once(['.', '=', ' ']) {
            found.push((line, name));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_uses_only_what_the_tables_allow() {
        for (folder, name, home, is_allowed) in [
            ("net/tls", "weft-durable", Some("storage/durable"), true),
            ("net", "weft-storage", Some("storage"), false),
            ("node", "weft-views", Some("api/views"), true),
            ("node", "weft-sealed", Some("readings/sealed"), false),
            ("gateway", "weft-trade", Some("market/trade"), false),
            ("gateway", "weft-registry", Some("gateway/registry"), true),
            ("client/sdk", "weft-registry", Some("gateway/registry"), true),
            ("client/python", "weft-registry", Some("gateway/registry"), false),
            ("client/sdk", "weft-gateway", Some("gateway"), false),
            ("client/sdk", "weft-routes", Some("api/routes"), false),
            ("client/sdk", "axum", None, false),
            ("market/trade", "axum", None, true),
            ("market/trade", "weft-api", Some("api"), true),
            ("market", "weft-api", Some("api"), false),
            ("benches/weft-bench", "weft", Some("tools"), true),
            ("unlisted", "weft-core", Some("core"), false),
        ] {
            assert_eq!(may_use(folder, name, home), is_allowed, "{folder} uses {name}");
        }
    }

    #[test]
    fn a_breach_is_found_unless_only_tests_have_it() {
        let storage = "[package]\nname = \"weft-storage\"\n";
        let says =
            "net/Cargo.toml:3: net must not depend on weft-storage; see docs/ARCHITECTURE.md";
        for (section, expected) in [("dependencies", vec![says]), ("dev-dependencies", vec![])] {
            let net = format!("[{section}]\nbytes = \"1\"\nweft-storage.workspace = true\n");
            let repo = Repo::of(&[("net/Cargo.toml", &net), ("storage/Cargo.toml", storage)]);
            assert_eq!(repo.shown(directions), expected);
        }
    }

    #[test]
    fn other_workspaces_repeat_the_version() {
        let [new, old] = ["version = \"0.2.0\"\n", "version = \"0.1.0\"\n"];
        let repo = Repo::of(&[("Cargo.toml", new), ("a/Cargo.toml", new), ("b/Cargo.toml", old)]);
        assert_eq!(repo.shown(versions), ["b/Cargo.toml:1: write version = \"0.2.0\""]);
    }

    #[test]
    fn only_a_library_with_examples_has_a_doctest_run() {
        let with_run = "edition.workspace = true\n";
        let without_run = "edition.workspace = true\n[lib]\ndoctest = false\n";
        let example = "/// ```\n/// run();\n/// ```\n";
        let drawing = "//! ```text\n//! a -> b\n//! ```\n";
        for (manifest, source, findings) in [
            (with_run, example, 0),
            (with_run, drawing, 1),
            (without_run, example, 1),
            (without_run, drawing, 0),
        ] {
            let repo = Repo::of(&[("a/Cargo.toml", manifest), ("a/src/lib.rs", source)]);
            assert_eq!(repo.shown(doctests).len(), findings, "{manifest}{source}");
        }
    }
}
