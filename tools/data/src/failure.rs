//! Errors of jobs: the exit codes of `weft`, the cause and the next step.

use std::{fmt::Display, io, process::ExitCode};

use weft_api::{ClientError, codes};

use crate::output::Output;

pub(crate) use weft_job::Exit;

/// An error that ends the job.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) cause: String,
    next: Option<String>,
    /// The reader of standard output closed it, which is no error.
    is_closed: bool,
}

impl Failure {
    pub(crate) fn new(exit: Exit, cause: impl Display) -> Self {
        Self { exit, cause: cause.to_string(), next: None, is_closed: false }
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
        Self { is_closed, ..Self::failed(format!("cannot write to standard output: {error}")) }
    }

    pub(crate) fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }

    /// Prints the error in the format of `weft`, and returns the exit code.
    pub(crate) fn report(&self, output: Output) -> ExitCode {
        if self.is_closed {
            return ExitCode::SUCCESS;
        }
        self.exit.report(&self.cause, self.next.as_deref(), output.is_json())
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let (exit, next) = match &error {
            ClientError::Refused(problem) if problem.code == codes::UNAUTHORIZED => {
                (Exit::Refused, Some("set WEFT_TOKEN to a token for all streams"))
            }
            ClientError::Refused(problem) if problem.status == 404 => (Exit::NotFound, None),
            ClientError::Refused(_) => (Exit::Refused, None),
            ClientError::Outdated { .. } => (Exit::Refused, error.next_step()),
            _ => (Exit::Unreachable, error.next_step()),
        };
        next.into_iter().fold(Self::new(exit, error), Self::next)
    }
}
