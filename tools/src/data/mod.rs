//! Jobs for the program `weft-data`, which contains the libraries for tables, SQL and connectors.

mod arguments;

use std::{
    io::{self, Read as _, Write as _},
    process::{Child, Command, Stdio},
    thread,
};

use serde_json::Value;
use weft_client::host::series::Selector;
use weft_job::{Job, Options, SeriesJob, Task, VERSION};
use weft_keys::committee_file::VARIABLE;
use weft_sdk::files::committee_file;

pub(crate) use self::arguments::{RemoteArgs, SourceArgs};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    program,
};

const PROGRAM: &str = "weft-data";

/// Maximum length of a job that waits in a pipe, in bytes: the smallest buffer of Linux and macOS.
const JOB_BYTES_MAX: usize = 16_384;

/// Replaces this process by `weft-data`. Returns only on failure.
pub(crate) fn run(task: Task, output: Output) -> Result<(), Failure> {
    run_with(task, Selector::default(), Options::default(), output)
}

/// As [`run`], for some series and with options.
pub(crate) fn run_with(
    task: Task,
    selector: Selector,
    options: Options,
    output: Output,
) -> Result<(), Failure> {
    let line = encode(task, selector, options, output.is_json())?;
    if line.len() > JOB_BYTES_MAX {
        let cause = format!("the arguments are too long: {} bytes", line.len());
        return Err(Failure::usage(cause).next(format!("use at most {JOB_BYTES_MAX} bytes")));
    }
    let (reader, mut writer) = io::pipe().map_err(not_started)?;
    let mut write = move || writer.write_all(&line);
    if cfg!(windows) {
        // A pipe of Windows holds only 4 KiB. `weft-data` reports an incomplete job.
        thread::spawn(write);
    } else {
        write().map_err(not_started)?;
        drop(write);
    }
    let mut command = Command::new(program::find(PROGRAM));
    // The released job has no room for the trusted committee.
    command.envs(committee_file::saved().map(|file| (VARIABLE, file)));
    Err(not_started(program::replace(command.stdin(reader))))
}

/// Child process of `weft-data` with pipes. Killed when dropped.
pub(crate) struct DataProcess(pub(crate) Child);

impl DataProcess {
    pub(crate) fn start(task: Task) -> Result<Self, Failure> {
        let mut command = Command::new(program::find(PROGRAM));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Self(command.spawn().map_err(not_started)?);
        let line = encode(task, Selector::default(), Options::default(), true)?;
        process.0.stdin.iter_mut().try_for_each(|it| it.write_all(&line)).map_err(not_started)?;
        Ok(process)
    }

    /// Closes the input, waits for the end, and returns the notes or the error of the process.
    pub(crate) fn finish(&mut self) -> Result<Vec<String>, Failure> {
        drop(self.0.stdin.take());
        let mut errors = String::new();
        let read =
            self.0.stderr.iter_mut().try_for_each(|it| it.read_to_string(&mut errors).map(drop));
        let status = read.and_then(|()| self.0.wait()).map_err(not_started)?;
        if status.success() {
            let lines = errors.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            return Ok(lines.filter_map(|it| Some(it.get("note")?.as_str()?.to_owned())).collect());
        }
        let last = errors.lines().last().unwrap_or_default();
        let report: Value = serde_json::from_str(last).unwrap_or_default();
        let field = |name: &str| report.get("error")?.get(name)?.as_str();
        let exit = match status.code() {
            Some(2) => Exit::Usage,
            Some(5) => Exit::NotFound,
            _ => Exit::Failed,
        };
        let failure = match field("cause") {
            Some(cause) => Failure::new(exit, cause),
            None => Failure::failed(format!("{PROGRAM} ended with {status}: {}", errors.trim())),
        };
        Err(field("next").into_iter().fold(failure, Failure::next))
    }
}

impl Drop for DataProcess {
    fn drop(&mut self) {
        // An error means that the process has ended.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn encode(
    task: Task,
    selector: Selector,
    options: Options,
    json: bool,
) -> Result<Vec<u8>, Failure> {
    let job = SeriesJob::new(Job { version: VERSION.to_owned(), json, task }, selector);
    let mut line = serde_json::to_vec(&job.with_options(options)).map_err(Failure::usage)?;
    line.push(b'\n');
    Ok(line)
}

fn not_started(error: io::Error) -> Failure {
    if error.kind() != io::ErrorKind::NotFound {
        return Failure::failed(format!("cannot run {PROGRAM}: {error}"));
    }
    let cause = format!("this command needs the program {PROGRAM}, beside weft or in PATH");
    Failure::usage(cause).next(
        "run `cargo install --locked --path tools/data --features sql` in Weft's source folder",
    )
}
