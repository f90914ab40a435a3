//! Errors of jobs: the exit codes of `weft`, the cause and the next step.

use std::{fmt::Display, io, process::ExitCode};

use serde_json::json;
use weft_client::host::ClientError;
use weft_formats::foreign;

use crate::output::Output;

/// Exit codes of `weft --help`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The reader of standard output closed it.
    Closed = 0,
    Failed = 1,
    Usage = 2,
    Unreachable = 3,
    Refused = 4,
    NotFound = 5,
    NotProven = 6,
}

/// An error that ends the job.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) cause: String,
    next: Option<String>,
}

impl Failure {
    pub(crate) fn new(exit: Exit, cause: impl Display) -> Self {
        Self { exit, cause: cause.to_string(), next: None }
    }

    pub(crate) fn failed(cause: impl Display) -> Self {
        Self::new(Exit::Failed, cause)
    }

    pub(crate) fn usage(cause: impl Display) -> Self {
        Self::new(Exit::Usage, cause)
    }

    /// Error of a write to standard output.
    pub(crate) fn of_stdout(error: io::Error) -> Self {
        let is_closed = error.kind() == io::ErrorKind::BrokenPipe;
        let exit = if is_closed { Exit::Closed } else { Exit::Failed };
        Self::new(exit, format!("cannot write to standard output: {error}"))
    }

    pub(crate) fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }

    /// Prints the error in the format of `weft`, and returns the exit code.
    pub(crate) fn report(&self, output: Output) -> ExitCode {
        let (code, Self { cause, next, .. }) = (self.exit as u8, self);
        let text = match next {
            _ if self.exit == Exit::Closed => return ExitCode::from(code),
            _ if output.is_json() => {
                json!({ "error": { "exit": code, "cause": cause, "next": next } }).to_string()
            }
            Some(next) => format!("error: {cause}\n  next: {next}"),
            None => format!("error: {cause}"),
        };
        eprintln!("{}", foreign::lines(&text));
        ExitCode::from(code)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let (exit, next) = match &error {
            ClientError::Refused(problem) if problem.code == "unauthorized" => {
                (Exit::Refused, Some("set WEFT_TOKEN to a token for all streams"))
            }
            ClientError::Refused(problem) if problem.status == 404 => (Exit::NotFound, None),
            ClientError::Refused(_) => (Exit::Refused, None),
            _ => (Exit::Unreachable, error.next_step()),
        };
        next.into_iter().fold(Self::new(exit, error), Self::next)
    }
}
