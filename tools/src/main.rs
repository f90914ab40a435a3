//! The program `weft`: runs, uses and inspects a Weft network.

#![forbid(unsafe_code)]

use std::process::ExitCode;

/// mimalloc: a node runs for months and allocates blocks of all sizes
/// (docs/decisions/storage.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    weft_cli::main()
}
