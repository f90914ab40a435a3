//! Build of `weft-core` without `std`, with a proof that the check can fail.
//!
//! `core/bare` is a library with its own panic handler. If a dependency of `weft-core` uses `std`,
//! there is a second handler, and the compiler refuses the build. The last build adds `std` on
//! purpose and must fail. The compiler finds the second handler before it generates code, so
//! `cargo check` suffices. Clippy is the compiler, so the builds also lint these sets of features.

use anyhow::{Result, bail};

use crate::lock;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Sets of features of `core/bare` that have to build.
const SETS: &[&str] = &["", "--features machine"];
/// A build that must fail, and the expected message of the compiler.
const SLIP: &str = "--features machine,std-on-purpose";
const REFUSAL: &str = "duplicate lang item `panic_impl`";

/// Builds all sets, then the one that must fail.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    lock::take_over(shell, "core/bare")?;
    SETS.iter().try_for_each(|set| shell.run(&build(set)))?;
    let (built, said) = shell.output(&build(SLIP))?;
    if built {
        bail!("std was added on purpose and the bare build still passed: {}", build(SLIP));
    }
    if !said.contains(REFUSAL) {
        shell.say(&said)?;
        bail!("the build with std failed for another reason than {REFUSAL}: {}", build(SLIP));
    }
    Ok(Passed {
        note: format!("{} builds; std on purpose is refused", SETS.len()),
        unchecked: None,
    })
}

fn build(features: &str) -> Command {
    let package = "--manifest-path core/bare/Cargo.toml --target-dir target/bare";
    // Not the wrapper for the workspace alone, because `weft-core` is no member of that one.
    Command::new(&format!("cargo check --locked {package} {features}"))
        .env("RUSTC_WRAPPER", "clippy-driver")
        .env("CLIPPY_ARGS", "-Dwarnings")
}
