//! Format, lints and docs of the Rust sources.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Sets of features that devices build, and that `--all-features` hides. [`crate::bare`] lints
/// `weft-core` with `alloc` and with `machine`.
const FEATURE_SETS: &[&str] = &[
    "--package weft-core --no-default-features",
    "--package weft-device --no-default-features",
    "--package weft-client --no-default-features",
    "--package weft-client --features peer",
];

/// Checks the format in all workspaces.
pub(crate) fn fmt(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("cargo fmt --all --check"))?;
    // Workspaces of their own, so `--all` does not reach them.
    for alone in ["core/bare", "client/c", "tools/data"] {
        let fmt = format!("cargo fmt --manifest-path {alone}/Cargo.toml --check");
        shell.run(&Command::new(&fmt))?;
    }
    Ok(Passed::default())
}

/// Lints all targets of the workspace with all features.
pub(crate) fn clippy(shell: &Shell) -> Result<Passed> {
    lint(shell, "--workspace --all-targets --all-features")?;
    Ok(Passed::default())
}

/// Lints the smaller sets of features.
pub(crate) fn features(shell: &Shell) -> Result<Passed> {
    FEATURE_SETS.iter().try_for_each(|set| lint(shell, set))?;
    Ok(Passed { note: format!("{} sets", FEATURE_SETS.len()), unchecked: None })
}

/// Runs clippy with these arguments; a warning is an error.
pub(crate) fn lint(shell: &Shell, arguments: &str) -> Result<()> {
    shell.run(&through_clippy(Command::new(&format!("cargo check {arguments}"))))
}

/// Lets clippy compile the own packages, as `cargo clippy` does for `cargo check`. All commands
/// with this setting share their results.
pub(crate) fn through_clippy(cargo: Command) -> Command {
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "-Dwarnings")
}

/// Lints the docs of public and private items.
pub(crate) fn doc(shell: &Shell) -> Result<Passed> {
    let doc = "cargo doc --workspace --all-features --no-deps --document-private-items";
    // With an example, dependencies have the features that they had for `clippy`, which checked
    // them. Without one, cargo checks some fifty packages again.
    let targets = "--lib --bin counts --bin weft --bin weft-bench --bin xtask --example pay";
    let doc = Command::new(&format!("{doc} {targets}")).env("RUSTDOCFLAGS", "-D warnings");
    let rustdoc = shell.root().join("xtask/rustdoc.sh").display().to_string();
    shell.run(&through_clippy(doc.env("RUSTDOC", &rustdoc)))?;
    Ok(Passed::default())
}
