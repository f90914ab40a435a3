//! `weft bench`: starts the program `weft-bench` with the same arguments.
//!
//! Benchmarks are a program of their own, so `weft` contains no measuring code.

use std::{ffi::OsString, io, process::Command};

use crate::{failure::Failure, output::Output, program};

/// The program with the benchmarks.
const PROGRAM: &str = "weft-bench";

#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true, disable_version_flag = true)]
pub(crate) struct Args {
    /// Arguments of weft-bench; `weft bench --help` lists them
    #[arg(value_name = "ARGS", trailing_var_arg = true, allow_hyphen_values = true)]
    args: Vec<OsString>,
}

/// Returns only if the program cannot be started.
pub(crate) fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut command = Command::new(program::find(PROGRAM));
    command.args(output.is_json().then_some("--json")).args(args.args);
    let error = program::replace(&mut command);
    if error.kind() != io::ErrorKind::NotFound {
        return Err(Failure::failed(format!("cannot start {PROGRAM}: {error}")));
    }
    let cause = format!(
        "`weft bench` measures throughput and latency with the program {PROGRAM}, which is not \
         installed: it is neither beside weft nor in PATH"
    );
    Err(Failure::usage(cause).next(format!(
        "run `cargo build --release --package {PROGRAM} --package weft` in the source folder of \
         Weft, and copy target/release/{PROGRAM} to the folder of weft"
    )))
}
