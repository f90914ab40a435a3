//! Errors of commands: an exit code, the cause and the next step.
//!
//! Invariant: every error that a user can fix states the next step. The exit codes are part of the
//! interface. `weft --help-all` and `docs/reference/cli.md` list them.

use std::{fmt::Display, process::ExitCode};

use weft_api::{ClientError, PostError, network::TrustError};
use weft_core::keys::KeyError;
use weft_input::InputError;
use weft_keys::{BackendError, OpenError, genesis_file::GenesisFileError, key_file::KeyFileError};
use weft_node::config::ConfigError;
use weft_readings::private::access_error;
use weft_registry::RegistryError;
use weft_sdk::Error;
use weft_sealed::access::AccessClientError;
use weft_trade::MarketError;

pub(crate) use weft_sdk::ErrorKind as Exit;

/// Exit codes as `--help-all` lists them.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  failure on this machine
  2  invalid input: arguments, files or settings
  3  cannot reach the node
  4  refused by the node or the ledger, or not final in time
  5  not found
  6  invalid proof
  7  valid report, but the required limits were not kept";

/// Code of the failure to write to a standard output that its reader has closed.
const CLOSED: &str = "closed_output";

/// Code of the failure of a node or a gateway to open one of its ports.
pub(crate) const CANNOT_LISTEN: &str = "cannot_listen";

/// Code of a valid report that does not show that the required limits were kept.
pub(crate) const NOT_KEPT: &str = "limits_not_kept";

/// An error that ends a command: one of the library, of a node or of a gateway.
#[derive(Clone, Debug)]
pub struct Failure(pub(crate) Error);

impl Failure {
    pub(crate) fn new(exit: Exit, cause: impl Display) -> Self {
        Self(Error::new(exit, cause))
    }

    /// A failure of this machine.
    pub fn failed(cause: impl Display) -> Self {
        Self(Error::failed(cause))
    }

    /// Invalid input: arguments, files or settings.
    pub fn usage(cause: impl Display) -> Self {
        Self(Error::usage(cause))
    }

    /// The reader of standard output closed it. Not an error, and there is nobody to report to.
    pub(crate) fn closed() -> Self {
        Self(Error::failed("standard output is closed").with_code(CLOSED))
    }

    /// Adds the next step for the user.
    pub fn next(self, step: impl Display) -> Self {
        Self(self.0.next(step))
    }

    /// Puts the failed step in front of the cause.
    pub(crate) fn during(self, what: impl Display) -> Self {
        Self(self.0.during(what))
    }

    pub(crate) fn with_code(self, code: &str) -> Self {
        Self(self.0.with_code(code))
    }

    pub(crate) fn code(&self) -> Option<&str> {
        self.0.code()
    }

    pub(crate) const fn exit(&self) -> Exit {
        self.0.kind()
    }

    /// The cause, without the next step.
    pub fn cause(&self) -> &str {
        self.0.cause()
    }

    pub(crate) fn next_step(&self) -> Option<&str> {
        self.0.next_step()
    }

    /// Prints the error to standard error and returns the exit code.
    pub(crate) fn report(&self, json: bool) -> ExitCode {
        let exit = match self.exit() {
            // A node can send any code, and its refusals are of other kinds.
            Exit::Failed if self.code() == Some(CLOSED) => return ExitCode::SUCCESS,
            Exit::Failed if self.code() == Some(NOT_KEPT) => weft_job::Exit::NotKept,
            Exit::Usage => weft_job::Exit::Usage,
            Exit::Unreachable => weft_job::Exit::Unreachable,
            Exit::Refused => weft_job::Exit::Refused,
            Exit::NotFound => weft_job::Exit::NotFound,
            Exit::NotProven => weft_job::Exit::NotProven,
            _ => weft_job::Exit::Failed,
        };
        let code = self.code().map(|code| ("code", code.to_owned()));
        let result = self.0.result().map(|result| ("result", result.name().to_owned()));
        let body = self.0.body().map(|body| ("body", body.to_string()));
        let fields = Vec::from_iter([code, result, body].into_iter().flatten());
        exit.report_with(self.cause(), self.next_step(), &fields, json)
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::usage(error)
    }
}

/// Converts errors as the library does.
macro_rules! from_library {
    ($($source:ty),*) => {$(
        impl From<$source> for Failure {
            fn from(error: $source) -> Self {
                Self(error.into())
            }
        }
    )*};
}

from_library!(ClientError, PostError, TrustError, KeyFileError, BackendError, OpenError);
from_library!(InputError, GenesisFileError, RegistryError, MarketError, KeyError);

impl From<AccessClientError> for Failure {
    fn from(error: AccessClientError) -> Self {
        Self(access_error(error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(error)
    }
}
