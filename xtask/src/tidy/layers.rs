//! Dependencies inside of `core` and `tools`: a module uses its own layer and those below.

use std::collections::BTreeMap;

use super::tokens::{paths, tokens};
use super::{Finding, Repo};

/// The modules of `core/src/machine`, bottom to top. `mod` is `mod.rs` and its own items. An item
/// that it re-exports counts as part of the module it comes from.
const LAYERS: &[&[&str]] = &[
    &["interface", "fair_queue"],
    &["dag"],
    &["mempool", "network", "consensus", "epochs"],
    &["execution"],
    &["sync", "open_bodies", "keys", "witness", "rest"],
    &["components"],
    &["step"],
    &["restore"],
    &["dispatch"],
    &["mod"],
];

const SRC: &str = "core/src/";

/// Finds imports of the machine by the rest of `core`, and of a higher layer by a lower one.
///
/// Tests are exempt.
pub(super) fn machine(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    let named = named_at_the_top(repo);
    for (path, source) in &repo.sources {
        let Some(inner) = path.strip_prefix(SRC) else {
            continue;
        };
        let here = module(inner);
        if here.contains(&"tests") {
            continue;
        }
        let shipped = tokens(&source.code);
        for used in paths(&shipped).iter().filter(|used| used.line <= source.lines_before_tests) {
            if let Some(text) = breach(&here, &resolve(&here, &used.segments), &named) {
                findings.push(Finding { path: path.clone(), line: used.line, text });
            }
        }
        if let ["machine", name, ..] = here.as_slice()
            && level(name).is_none()
        {
            let text = format!("add `{name}` to LAYERS in xtask/src/tidy/layers.rs");
            findings.push(Finding { path: path.clone(), line: 1, text });
        }
    }
    findings
}

/// Finds imports of a command of `weft` by another command or by a shared module.
pub(super) fn commands(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, source) in &repo.sources {
        let here = path.strip_prefix("tools/src/").map(module).unwrap_or_default();
        // The root and `cli` list all commands.
        if matches!(here.as_slice(), [] | ["cli"]) {
            continue;
        }
        let tests = [here.as_slice(), &["tests"]].concat();
        // A single segment is a visibility, such as `pub(super)`.
        for used in paths(&tokens(&source.code)).iter().filter(|used| used.segments.len() > 1) {
            let from = if used.line > source.lines_before_tests { &tests } else { &here };
            let target = resolve(from, &used.segments);
            if target.first() == Some(&"commands") && !target.iter().take(2).eq(here.iter().take(2))
            {
                let text = format!("move `{}` to a shared module", target.join("::"));
                findings.push(Finding { path: path.clone(), line: used.line, text });
            }
        }
    }
    findings
}

/// The module a file is, from the crate's root.
fn module(inner: &str) -> Vec<&str> {
    let parts = inner.trim_end_matches(".rs").split('/');
    parts.filter(|part| !matches!(*part, "mod" | "lib" | "main")).collect()
}

/// A path as seen from the crate's root.
fn resolve<'a>(here: &[&'a str], segments: &[&'a str]) -> Vec<&'a str> {
    let mut whole = here.to_vec();
    for segment in segments {
        match *segment {
            "crate" => whole.clear(),
            "self" => {}
            "super" => drop(whole.pop()),
            name => whole.push(name),
        }
    }
    whole
}

/// The modules of items that `mod.rs` names.
fn named_at_the_top(repo: &Repo) -> BTreeMap<&str, &str> {
    let Some(top) = repo.sources.get("core/src/machine/mod.rs") else {
        return BTreeMap::new();
    };
    let mut named = BTreeMap::new();
    for path in paths(&tokens(&top.code)) {
        if let ["machine", module, .., item] = resolve(&["machine"], &path.segments).as_slice()
            && level(module).is_some()
        {
            named.insert(*item, *module);
        }
    }
    named
}

/// Explains why the module `here` must not import `used`; `None` if it may.
fn breach(here: &[&str], used: &[&str], named: &BTreeMap<&str, &str>) -> Option<String> {
    let ["machine", inner @ ..] = used else {
        return None;
    };
    if here.first() == Some(&"ingest") {
        return None;
    }
    let ["machine", own @ ..] = here else {
        return Some("only the machine may import `machine`".to_owned());
    };
    // `pub(super)` names nothing.
    let first = inner.first()?;
    let target = named.get(first).unwrap_or(first);
    // Not a module: an item made in `mod.rs`, and so of the top.
    let target = if level(target).is_some() { target } else { &"mod" };
    let own = own.first().unwrap_or(&"mod");
    let above = level(target)? > level(own)?;
    above.then(|| format!("`{own}` must not import `{target}`, a higher layer"))
}

fn level(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<String> {
        Repo::of(&[(path, text)]).shown(machine)
    }

    #[test]
    fn the_rest_of_core_must_not_import_the_machine() {
        let up = "\nuse crate::{tx::Tx, machine::interface::Input};";
        let says = ["core/src/keys/mod.rs:2: only the machine may import `machine`"];
        assert_eq!(found("core/src/keys/mod.rs", up), says);
        assert_eq!(found("core/src/lib.rs", "pub mod machine;\npub mod tx;"), [""; 0]);
        assert_eq!(found("node/src/run.rs", "use crate::machine::X;"), [""; 0]);
    }

    #[test]
    fn a_module_must_not_import_a_higher_layer() {
        let says = ["core/src/machine/dag.rs:1: `dag` must not import `network`, a higher layer"];
        for up in [
            "use crate::machine::network::Network;",
            "use super::network;",
            "fn f() { super::network::f() }",
            "use super::{interface::Input, network::{A, B as C}};",
        ] {
            let found = found("core/src/machine/dag.rs", up);
            assert_eq!(found.first().map(String::as_str), says.first().copied(), "{up}");
        }
        let deep = "use super::super::mempool;";
        assert_eq!(found("core/src/machine/dag/live.rs", deep).len(), 1);
        assert_eq!(found("core/src/machine/mempool.rs", "use super::Machine;").len(), 1);
        assert_eq!(found("core/src/machine/mempool.rs", "use super::*;").len(), 1);
    }

    #[test]
    fn a_module_may_import_its_own_layer_and_lower_ones() {
        let down =
            "use super::{mempool, dag::Dag, interface::Outbox};\nuse crate::tx::Tx;\nself.dag();";
        assert_eq!(found("core/src/machine/network/mod.rs", down), [""; 0]);
        assert_eq!(found("core/src/machine/network/gossip.rs", "use super::Network;"), [""; 0]);
        assert_eq!(found("core/src/machine/mod.rs", "use self::network::Network;"), [""; 0]);
    }

    #[test]
    fn a_re_exported_item_belongs_to_its_module() {
        let top = "pub use interface::{Input, Source};\nuse network::Network;\npub struct Machine;";
        let files = |text| [("core/src/machine/mod.rs", top), ("core/src/machine/dag.rs", text)];
        let found = |text| Repo::of(&files(text)).shown(machine);
        assert_eq!(found("use super::{Input, Source};"), [""; 0]);
        let says = "core/src/machine/dag.rs:1: `dag` must not import `network`, a higher layer";
        assert_eq!(found("use super::Network;"), [says]);
        assert_eq!(found("use super::Machine;").len(), 1);
    }

    #[test]
    fn tests_may_import_any_layer() {
        let test = "#[cfg(test)]\nmod tests {\n    use super::super::network::Network;\n}\n";
        assert_eq!(found("core/src/machine/dag.rs", test), [""; 0]);
        assert_eq!(found("core/src/machine/dag/tests.rs", "use crate::machine::X;"), [""; 0]);
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        let says = ["core/src/machine/new.rs:1: add `new` to LAYERS in xtask/src/tidy/layers.rs"];
        assert_eq!(found("core/src/machine/new.rs", ""), says);
    }

    #[test]
    fn only_the_command_line_imports_a_command() {
        let found = |file, text| Repo::of(&[(&format!("tools/src/{file}"), text)]).shown(commands);
        let says = "tools/src/commands/get.rs:1: move `commands::send::pay` to a shared module";
        assert_eq!(found("commands/get.rs", "use super::send::pay;"), [says]);
        for (file, text, count) in [
            ("commands/key/serve.rs", "fn f() { crate::commands::send::pay() }", 1),
            ("devices/mod.rs", "use crate::{args, commands::send};", 1),
            ("devices/mod.rs", "use crate::commands;", 1),
            ("commands/key/serve.rs", "use super::agent;\nuse crate::args;", 0),
            ("commands/get.rs", "pub(super) fn f() {}", 0),
            ("commands/get.rs", "#[cfg(test)]\nmod tests {\n    use super::*;\n}\n", 0),
            ("cli.rs", "use crate::commands::send;", 0),
        ] {
            assert_eq!(found(file, text).len(), count, "{file}: {text}");
        }
    }
}
