//! The program `weft-data`: writes and reads history tables, and sends readings to other systems.
//!
//! ```text
//! source (node or gateway) -> rows -> export -> Parquet files + Delta log -> query
//!                               \--> forward -> NATS, Kafka, MQTT, webhook, Prometheus
//! ```
//!
//! `weft` starts this program and passes a [`Job`] on standard input. docs/spec/tables.md has the
//! rules.

mod bucket;
mod convert;
mod coverage;
mod delta;
mod export;
mod failure;
mod forward;
mod output;
mod parquet_file;
mod query;
mod remote;
mod retry;
mod rows;
mod source;
mod store;

use std::{env, io, process::ExitCode};

use serde::de::IgnoredAny;
use weft_job::{Job, Task, VERSION};

use crate::{failure::Failure, output::Output};

fn main() -> ExitCode {
    if env::args_os().len() > 1 || io::IsTerminal::is_terminal(&io::stdin()) {
        println!("weft-data {VERSION}; `weft export`, `weft forward` and `weft sql` start it");
        let is_version = env::args_os().nth(1).is_some_and(|flag| flag == "--version");
        return ExitCode::from(if is_version { 0 } else { 2 });
    }
    let (output, result) = match read_job() {
        Ok(job) => {
            let output = Output::new(job.json);
            (output, run(job.task, output))
        }
        Err(failure) => (Output::new(false), Err(failure)),
    };
    result.map_or_else(|failure| failure.report(output), |()| ExitCode::SUCCESS)
}

fn read_job() -> Result<Job, Failure> {
    let other = |version: &str| {
        Failure::usage(format!("weft-data {VERSION} cannot run the job of weft {version}"))
            .next("install both programs from the same source")
    };
    let line = io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    // The errors of the parser could quote a secret.
    let job: Job<IgnoredAny> = serde_json::from_str(&line).map_err(|_| other("(unknown)"))?;
    serde_json::from_str(&line).ok().filter(|_| job.version == VERSION).ok_or(other(&job.version))
}

fn run(task: Task, output: Output) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::failed(format!("cannot start threads: {error}")))?;
    runtime.block_on(async {
        match task {
            Task::Export(job) if job.check => export::check::run(&job, output).await,
            Task::Export(job) => export::run(&job, output).await,
            Task::Forward(job) => forward::run(&job, output).await,
            Task::Sql(job) => query::sql::run(&job, output).await,
            Task::Proof(job) => query::proof::run(&job, output).await,
            Task::Readings(job) => query::readings::run(&job, output).await,
            Task::Parquet => convert::run(),
        }
    })
}
