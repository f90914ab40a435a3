//! Entry point that `weft` and `weft-bench` share: parses arguments, runs a command, reports
//! errors.

use std::{
    env,
    error::Error,
    io,
    net::AddrParseError,
    num::ParseIntError,
    path::PathBuf,
    process::{Command, ExitCode},
};

use clap::Parser;
use tokio::runtime::Builder;
use weft_sdk::files::contexts;
use weft_text::argument;

use crate::{failure::Failure, output::Output};

/// Warns if the program was built without `--release`, as `./dev` and the tests build it.
pub fn warn_if_unoptimised(output: Output) {
    if cfg!(debug_assertions) {
        output.note("warning: this build is not optimised and is slow; build it with --release");
    }
}

/// Runs `command` with the arguments of this process and returns the exit code.
///
/// `is_json` tells whether the arguments ask for output in JSON.
pub fn run<A: Parser>(
    is_json: impl FnOnce(&A) -> bool,
    command: impl AsyncFnOnce(A, Output) -> Result<(), Failure>,
) -> ExitCode {
    run_on_threads(A::try_parse(), is_json, |_, _| {}, command)
}

/// Like [`run`]. `threads` can change the threads of the runtime.
pub(crate) fn run_on_threads<A>(
    parsed: Result<A, clap::Error>,
    is_json: impl FnOnce(&A) -> bool,
    threads: impl FnOnce(&A, &mut Builder),
    command: impl AsyncFnOnce(A, Output) -> Result<(), Failure>,
) -> ExitCode {
    let args = match parsed {
        Ok(args) => args,
        Err(error) => {
            // A closed standard output is not an error: the exit code tells the result.
            let _ = error.print();
            if let Some(form) = error.source().and_then(expected_form) {
                Output::new(false).note(&format!("  next: write {form}"));
            }
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    argument::use_flags();
    let is_json = is_json(&args);
    let mut runtime = Builder::new_multi_thread();
    threads(&args, &mut runtime);
    match block_on(runtime, command(args, Output::new(is_json).select())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => Failure(contexts::explain(failure.0)).report(is_json),
    }
}

/// The valid form of a value, for parsers of the standard library, whose errors do not state it.
fn expected_form(cause: &(dyn Error + 'static)) -> Option<&'static str> {
    if cause.is::<AddrParseError>() {
        return Some("an IP address with a port, such as 127.0.0.1:4812");
    }
    cause.is::<ParseIntError>().then_some("a whole number without separator or unit")
}

fn block_on(
    mut builder: Builder,
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let runtime = builder.enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::failed(format!("cannot start threads: {error}")))?;
    let result = runtime.block_on(command);
    // A thread may still block on standard input.
    runtime.shutdown_background();
    result
}

/// Finds another program of Weft: the file beside this program if it exists, else the bare name,
/// which the system looks up in `PATH`.
pub fn find(name: &str) -> PathBuf {
    let file = format!("{name}{}", env::consts::EXE_SUFFIX);
    let beside = env::current_exe().ok().map(|own| own.with_file_name(&file));
    beside.filter(|path| path.is_file()).unwrap_or_else(|| file.into())
}

/// Replaces this process by `command`. Returns only on failure.
#[cfg(unix)]
pub(crate) fn replace(command: &mut Command) -> io::Error {
    std::os::unix::process::CommandExt::exec(command)
}

/// Runs `command` and exits with its exit code. Returns only on failure.
#[cfg(not(unix))]
pub(crate) fn replace(command: &mut Command) -> io::Error {
    match command.status() {
        Ok(status) => std::process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}
