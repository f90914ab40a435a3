//! Rules for manifests: adapters use `core`, not each other, versions agree, and examples run.

use super::source::numbered;
use super::{Finding, Repo};

/// The top folders, from the lowest. The map in docs/ARCHITECTURE.md shows this order.
const FOLDERS: &[&str] = &[
    "modules",
    "core",
    "data",
    "storage",
    "net",
    "sealed",
    "market",
    "client",
    "node",
    "gateway",
    "site",
    "tools",
    "simulations",
    "testing",
    "benches",
    "xtask",
];

/// Allowed dependencies inside of the workspace. Packages that are not listed may use any.
const ALLOWED: &[(&str, &[&str])] = &[
    ("core/mldsa", &[]),
    ("core/pow", &[]),
    ("modules/sdk", &[]),
    ("modules/templates", &["weft-module"]),
    ("modules/vm", &[]),
    // Only its features `host`, `simd` and `machine`.
    ("core", &["weft-mldsa", "weft-pow", "weft-vm"]),
    ("data/formats", &["weft-core"]),
    ("data/series", &["weft-core", "weft-formats"]),
    ("data/influxql", &["weft-series"]),
    ("data/report", &["weft-core", "weft-formats"]),
    ("data/stamp", &["weft-core", "weft-report"]),
    ("data/trace", &["weft-core"]),
    ("api/delivery", &["weft-core"]),
    ("api/keys", &["weft-core", "weft-durable"]),
    ("net", &["weft-core"]),
    ("storage/durable", &[]),
    ("storage", &["weft-core", "weft-durable", "weft-series"]),
    ("sealed", &["weft-core", "weft-formats"]),
    ("market", &["weft-core", "weft-durable", "weft-formats", "weft-sealed"]),
    // Its feature `market` puts sockets and sessions together; devices build it without.
    (
        "client",
        &[
            "weft-core",
            "weft-delivery",
            "weft-formats",
            "weft-market",
            "weft-net",
            "weft-sealed",
            "weft-series",
            "weft-tls",
        ],
    ),
    // Only the module `offline` of the client, which devices run too, and the numbers of modules.
    ("client/verifier", &["weft-core", "weft-client", "weft-module", "weft-report", "weft-trace"]),
    // No server: an application links neither node nor gateway.
    (
        "client/sdk",
        &[
            "weft-core",
            "weft-delivery",
            "weft-client",
            "weft-durable",
            "weft-keys",
            "weft-market",
            "weft-registry",
            "weft-report",
            "weft-sealed",
            "weft-stamp",
            "weft-templates",
            "weft-text",
            "weft-vm",
        ],
    ),
    (
        "client/python",
        &[
            "weft-core",
            "weft-client",
            "weft-durable",
            "weft-ffi",
            "weft-keys",
            "weft-sdk",
            "weft-text",
            "weft-verifier",
        ],
    ),
    ("api/text", &["weft-core", "weft-client", "weft-durable", "weft-keys"]),
    ("site/watch", &["weft-client", "weft-formats", "weft-text"]),
    (
        "client/import",
        &["weft-core", "weft-client", "weft-influxql", "weft-sdk", "weft-series", "weft-text"],
    ),
    ("client/ffi", &["weft-core", "weft-client", "weft-signer"]),
    ("client/signer", &["weft-core"]),
    (
        "client/js/wasm",
        &["weft-core", "weft-delivery", "weft-client", "weft-formats", "weft-market"],
    ),
    ("net/tls", &["weft-durable"]),
    (
        "node",
        &[
            "weft-core",
            "weft-formats",
            "weft-influxql",
            "weft-keys",
            "weft-mldsa",
            "weft-net",
            "weft-durable",
            "weft-sealed",
            "weft-series",
            "weft-storage",
            "weft-client",
            "weft-market",
            "weft-templates",
            "weft-tls",
        ],
    ),
    (
        "gateway",
        &[
            "weft-core",
            "weft-delivery",
            "weft-durable",
            "weft-client",
            "weft-formats",
            "weft-influxql",
            "weft-keys",
            "weft-market",
            "weft-registry",
            "weft-sealed",
            "weft-series",
            "weft-templates",
            "weft-text",
            "weft-tls",
            "weft-trace",
        ],
    ),
    (
        "site",
        &[
            "weft-core",
            "weft-client",
            "weft-durable",
            "weft-gateway",
            "weft-import",
            "weft-keys",
            "weft-market",
            "weft-node",
            "weft-registry",
            "weft-report",
            "weft-sdk",
            "weft-sealed",
            "weft-series",
            "weft-stamp",
            "weft-text",
            "weft-tls",
            "weft-watch",
        ],
    ),
    ("gateway/registry", &["weft-core", "weft-client", "weft-durable"]),
    ("simulations/kernel", &["weft-core"]),
    ("simulations/research", &["weft-sim-kernel"]),
];

/// The packages in the compiled templates, and their version. Another version reorders the
/// functions of a template, which would give it a new id on the ledger with each release.
const IN_TEMPLATES: [&str; 2] = ["modules/sdk/Cargo.toml", "modules/templates/Cargo.toml"];
const TEMPLATE_VERSION: &str = "version = \"0.2.0\"";

/// Finds dependencies that are not allowed. Tests may use any.
pub(super) fn directions(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (folder, allowed) in ALLOWED {
        let path = format!("{folder}/Cargo.toml");
        let Some(manifest) = repo.texts.get(&path) else {
            continue;
        };
        for (line, name) in dependencies(manifest) {
            if name.starts_with("weft-") && !allowed.contains(&name) {
                let text = format!("{folder} must not depend on {name}");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

/// Finds dependencies on a higher top folder. Tests may have them.
pub(super) fn folders(repo: &Repo) -> Vec<Finding> {
    let manifests = || repo.texts.iter().filter(|(path, _)| path.ends_with("/Cargo.toml"));
    let level = |path: &str| FOLDERS.iter().position(|it| path.split('/').next() == Some(it));
    let level_of_package = |name: &str| {
        let title = format!("[package]\nname = \"{name}\"");
        level(manifests().find(|(_, manifest)| manifest.contains(&title))?.0)
    };
    let mut findings = Vec::new();
    for (path, manifest) in manifests() {
        for (line, name) in dependencies(manifest) {
            if level_of_package(name) > level(path) {
                let text = format!("{name} is in a higher folder; see docs/ARCHITECTURE.md");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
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
    fn adapters_must_not_know_each_other() {
        let net = "[dependencies]\nweft-core.workspace = true\nweft-storage = { path = \"..\" }\n";
        let repo = Repo::of(&[("net/Cargo.toml", net)]);
        assert_eq!(
            repo.shown(directions),
            ["net/Cargo.toml:3: net must not depend on weft-storage"]
        );
    }

    #[test]
    fn a_folder_must_not_depend_on_a_higher_one() {
        let low = "[package]\nname = \"low\"\n[dependencies]\nhigh = {}\nbytes = {}\n";
        let high = "[package]\nname = \"high\"\n[dependencies]\nlow = {}\n";
        let repo = Repo::of(&[("storage/Cargo.toml", low), ("client/a/Cargo.toml", high)]);
        let says = "storage/Cargo.toml:4: high is in a higher folder; see docs/ARCHITECTURE.md";
        assert_eq!(repo.shown(folders), [says]);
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

    #[test]
    fn tests_and_programs_may_know_all() {
        let net =
            "[dependencies]\nbytes = \"1\"\n[dev-dependencies]\nweft-storage.workspace = true\n";
        let tools = "[dependencies]\nweft-node.workspace = true\n";
        let repo = Repo::of(&[("net/Cargo.toml", net), ("tools/Cargo.toml", tools)]);
        assert_eq!(repo.shown(directions), [""; 0]);
    }
}
