//! The program `weft`: runs, uses and inspects a Weft network.

#![forbid(unsafe_code)]

use std::process::ExitCode;

/// mimalloc: a node runs for months and allocates blocks of all sizes
/// (docs/decisions/storage.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Empty outside of a repository. Here and not in the library, which a new commit then leaves as
/// it is.
const COMMIT: &str =
    git_version::git_version!(args = ["--always", "--abbrev=8", "--exclude=*"], fallback = "");

fn main() -> ExitCode {
    weft_cli::main(COMMIT)
}
