//! Comparison of the committed verifier and client for browsers with a new build.
//!
//! Nodes serve these modules from `web/explorer`. They are in the repository, so that building a
//! node needs no further compiler target. This step builds them again and compares every byte; the
//! build removes local paths, so all machines with one compiler make the same file. If the target
//! is missing or the compiler is another one, the last lines of the check say so.
//! The file must also pass the shared vectors of offline
//! verification, which Node.js runs.
//!
//! Invariant: this step changes no source. After a change of `core` that affects the verifier, the
//! error names the command that copies the new file.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::artefacts::MARKET_MODULE;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::templates;

pub(crate) const TARGET: &str = "wasm32-unknown-unknown";
/// Cargo optimises at link time only if no `rlib` is built too.
const BUILD: &str = "cargo rustc --package weft-verifier --profile browser --crate-type cdylib";
/// Without the first flag, the linker pads each index and address to 5 bytes. The data follows the
/// stack, so with a stack of 768 KiB its addresses take 3 bytes, not 4.
const LINK: &str = "-C link-arg=--compress-relocations -C link-arg=-zstack-size=786432";
const BUILT: &str = "target/wasm32-unknown-unknown/browser/weft_verifier.wasm";
const SERVED: &str = "web/explorer/verifier.wasm";

/// The compiler that made the committed modules. Another one makes other bytes.
const COMPILER: &str = "rustc 1.100.1 (20ddd0171 2026-11-25)";

const VECTORS: &str = "node client/verifier/tests/vectors.mjs";
/// Longest that a page should load for one check, in bytes.
const BYTES_MAX: usize = 512 * 1024;
/// Each feature of the verifier with its file and its limit in bytes. The module for traces also
/// parses and traverses events, and loads only when a person opens a trace file. The module for
/// reports also decodes readings, checks their signatures and draws them; in Base64, it adds up to
/// 1.2 MB to each report.
const MODULES: [(&str, &str, usize); 3] = [
    ("ledger", SERVED, BYTES_MAX),
    ("report", "web/explorer/report.wasm", 864 * 1024),
    ("trace", "web/explorer/trace.wasm", 1024 * 1024),
];

const BUNDLE: &str = "target/tools/javascript/node_modules/.bin/esbuild \
    client/js/src/page/index.ts --bundle --minify --format=esm --log-level=warning \
    --external:*-wasm.js";
const BUNDLED: &str = "target/wasm32-unknown-unknown/browser/client.js";

/// Builds the templates and the verifier, and compares them with the committed files.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("npm") || !has_target(shell, TARGET)? {
        let add = format!("rustup target add {TARGET}");
        let line = format!("not checked: {SERVED} and the templates; install npm, and `{add}`");
        return Ok(Passed { note: "not built".to_owned(), unchecked: Some(line) });
    }
    let (_, compiler) = shell.output(&Command::new("rustc --version"))?;
    let mut passed = if compiler.trim() == COMPILER {
        Passed { note: compare(shell)?, unchecked: None }
    } else {
        let line = format!("not compared: {SERVED}, which {COMPILER} made");
        Passed { note: "NOT COMPARED".to_owned(), unchecked: Some(line) }
    };
    shell.run(&Command::new(VECTORS))?;
    passed.note += ", passes its vectors";
    if templates::has_toolchain(shell) {
        passed.note += &format!("; {} templates", templates::compare(shell)?);
    } else {
        let add = format!("rustup toolchain install {} --target {TARGET}", templates::TOOLCHAIN);
        let line = format!("not compared: the templates; type `{add}`");
        passed.unchecked =
            Some(Vec::from_iter(passed.unchecked.into_iter().chain([line])).join("\n"));
    }
    Ok(passed)
}

/// Fails unless the committed files equal a new build. Returns their sizes.
fn compare(shell: &Shell) -> Result<String> {
    let mut files = build_client(shell)?;
    let mut sizes = Vec::new();
    let mut copies = String::new();
    for (feature, served, bytes_max) in MODULES {
        let built = build(shell, feature, bytes_max)?;
        sizes.push(format!("{} KiB", built.len() / 1024));
        files.push((served, built));
    }
    for (served, built) in files {
        if read(shell, served).unwrap_or_default() != built {
            let kept = format!("target/{TARGET}/browser/{}", served.replace('/', "-"));
            fs::write(shell.root().join(&kept), built)?;
            copies += &format!("\n    cp {kept} {served}");
        }
    }
    if !copies.is_empty() {
        bail!("the served files are not what the sources make; please type{copies}");
    }
    Ok(format!("verifier {}, as served", sizes.join(", ")))
}

/// The files of the TypeScript client for the market page.
fn build_client(shell: &Shell) -> Result<Vec<(&'static str, Vec<u8>)>> {
    shell.run(&Command::new(&format!("{BUNDLE} --outfile={BUNDLED}")))?;
    Ok(vec![
        ("web/explorer/client.wasm", read(shell, MARKET_MODULE)?),
        ("web/explorer/client.js", read(shell, BUNDLED)?),
    ])
}

fn build(shell: &Shell, feature: &str, bytes_max: usize) -> Result<Vec<u8>> {
    let features = format!("--no-default-features --features {feature}");
    let build = format!("{BUILD} {features} --target {TARGET} -- {LINK}");
    let flags = format!("{} {}", remap_of_std(shell)?, remaps(shell.root()));
    shell.run(&Command::new(&build).env("RUSTFLAGS", &flags))?;
    let built = read(shell, BUILT)?;
    if built.len() > bytes_max {
        bail!("the verifier for {feature} has {} bytes, allowed are {bytes_max}", built.len());
    }
    Ok(built)
}

/// Whether this machine can build for `target`.
pub(crate) fn has_target(shell: &Shell, target: &str) -> Result<bool> {
    let print = Command::new(&format!("rustc --print target-libdir --target {target}"));
    let (known, said) = shell.output(&print)?;
    Ok(known && Path::new(said.trim()).is_dir())
}

/// With the component `rust-src`, the compiler would write the local paths of its own library.
fn remap_of_std(shell: &Shell) -> Result<String> {
    let sysroot = shell.read(&Command::new("rustc --print sysroot"))?;
    let version = shell.read(&Command::new("rustc -vV"))?;
    let commit = version.lines().find_map(|line| line.strip_prefix("commit-hash: "));
    let commit = commit.context("`rustc -vV` names no commit")?;
    Ok(format!("--remap-path-prefix={}/lib/rustlib/src/rust=/rustc/{commit}", sysroot.trim()))
}

/// Replaces the local folder names that would otherwise be part of the file.
pub(crate) fn remaps(root: &Path) -> String {
    let home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".cargo")));
    let registries = home.and_then(|home| fs::read_dir(home.join("registry/src")).ok());
    let registries = registries.into_iter().flatten().flatten().map(|entry| entry.path());
    let registries = registries.map(|path| (path, "/registry"));
    let all = registries.chain([(root.to_owned(), "/weft")]);
    let flag =
        |(path, name): (PathBuf, &str)| format!("--remap-path-prefix={}={name}", path.display());
    all.map(flag).collect::<Vec<_>>().join(" ")
}

pub(crate) fn read(shell: &Shell, path: &str) -> Result<Vec<u8>> {
    fs::read(shell.root().join(path)).with_context(|| format!("cannot read {path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_of_the_repository_is_renamed() {
        let flags = remaps(Path::new("/home/ada/weft"));
        assert!(flags.ends_with("--remap-path-prefix=/home/ada/weft=/weft"), "{flags}");
    }
}
