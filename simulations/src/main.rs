//! The program `weft-simulations`: see `weft_simulations::cli`.

#![forbid(unsafe_code)]

use std::process::ExitCode;

/// A run allocates small blocks for each message, and the system's allocator is slow at that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    weft_simulations::cli::main()
}
