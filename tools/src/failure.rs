//! Errors of commands: an exit code, the cause and the next step.
//!
//! Invariant: every error that a user can fix states the next step. The exit codes are part of the
//! interface. `weft --help` and `docs/guide/first-five-minutes.md` list them.

use std::{fmt::Display, process::ExitCode};

use weft_client::{
    DraftError,
    host::{ClientError, PostError, codes, network::TrustError},
};
use weft_gateway::device::RegistryError;
use weft_keys::{BackendError, Fault, OpenError, key_file::KeyFileError};
use weft_node::{config::ConfigError, genesis_file::GenesisFileError};

pub(crate) use weft_job::Exit;

/// Exit codes as `--help` lists them.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  failure on this machine
  2  invalid input: arguments, files or settings
  3  cannot reach the node
  4  refused by the node or the ledger, or not final in time
  5  not found
  6  invalid proof";

/// An error that ends a command.
#[derive(Clone, Debug)]
pub struct Failure {
    exit: Exit,
    cause: String,
    next: Option<String>,
    /// Code of the API or of the outcome, for programs.
    #[cfg_attr(
        not(all(unix, feature = "embed")),
        expect(dead_code, reason = "commands have exit codes")
    )]
    code: Option<Box<str>>,
    /// The reader of standard output closed it. Not an error, and there is nobody to report to.
    is_closed: bool,
}

impl Failure {
    pub(crate) fn new(exit: Exit, cause: impl Display) -> Self {
        Self { exit, cause: cause.to_string(), next: None, code: None, is_closed: false }
    }

    /// A failure of this machine.
    pub fn failed(cause: impl Display) -> Self {
        Self::new(Exit::Failed, cause)
    }

    /// Invalid input: arguments, files or settings.
    pub fn usage(cause: impl Display) -> Self {
        Self::new(Exit::Usage, cause)
    }

    /// The reader of standard output closed it.
    pub(crate) fn closed() -> Self {
        Self { is_closed: true, ..Self::failed("standard output is closed") }
    }

    /// Adds the next step for the user.
    pub fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }

    /// Puts the failed step in front of the cause.
    pub(crate) fn during(self, what: impl Display) -> Self {
        Self { cause: format!("{what}: {}", self.cause), ..self }
    }

    pub(crate) fn with_code(self, code: &str) -> Self {
        Self { code: Some(code.into()), ..self }
    }

    #[cfg(all(unix, feature = "embed"))]
    pub(crate) fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    pub(crate) const fn exit(&self) -> Exit {
        self.exit
    }

    /// The cause, without the next step.
    pub fn cause(&self) -> &str {
        &self.cause
    }

    pub(crate) fn next_step(&self) -> Option<&str> {
        self.next.as_deref()
    }

    /// Prints the error to standard error and returns the exit code.
    pub(crate) fn report(&self, json: bool) -> ExitCode {
        if self.is_closed {
            return ExitCode::SUCCESS;
        }
        self.exit.report(&self.cause, self.next_step(), json)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let exit = match &error {
            ClientError::Url { .. } | ClientError::Scheme { .. } => Exit::Usage,
            ClientError::Draft(DraftError::Key(_)) => Exit::Failed,
            ClientError::Draft(_) => Exit::Usage,
            ClientError::Unreachable { .. } | ClientError::NotANode { .. } => Exit::Unreachable,
            ClientError::Refused(problem) if problem.status == 404 => Exit::NotFound,
            ClientError::Refused(_) | ClientError::Late { .. } => Exit::Refused,
        };
        let code = match &error {
            ClientError::Late { .. } => Some("late".into()),
            _ => error.problem().map(|problem| problem.code.as_str().into()),
        };
        let failure = Self { code, ..Self::new(exit, &error) };
        match (&error, error.next_step()) {
            // A TLS error has a next step of its own, and no local node has an https address.
            (ClientError::Unreachable { url, .. }, Some(next)) if url.starts_with("https") => {
                failure.next(next)
            }
            (ClientError::Unreachable { .. }, _) => {
                failure.next("run `weft dev` for a local network, or select a node with --node URL")
            }
            (ClientError::Refused(problem), _) if problem.code == codes::UNAUTHORIZED => {
                failure.next("set WEFT_TOKEN or --token; `weft token new` creates a token")
            }
            (ClientError::Scheme { .. }, _) => {
                failure.next("create a key with `weft key new --scheme SCHEME FILE`")
            }
            (ClientError::Late { body, .. }, _) => {
                failure.next(format!("check with `weft get {body}` before you repeat the command"))
            }
            (_, Some(next)) => failure.next(next),
            (_, None) => failure,
        }
    }
}

impl From<PostError> for Failure {
    fn from(error: PostError) -> Self {
        error.error.into()
    }
}

impl From<TrustError> for Failure {
    fn from(error: TrustError) -> Self {
        match error {
            TrustError::Client(error) => error.into(),
            other => Self::new(Exit::NotProven, other),
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::usage(error)
    }
}

impl From<KeyFileError> for Failure {
    fn from(error: KeyFileError) -> Self {
        match error {
            KeyFileError::Unwritable { .. } | KeyFileError::NoRandomness { .. } => {
                Self::failed(error)
            }
            KeyFileError::Unreadable { .. } => {
                Self::usage(error).next("select a key file, or create one with `weft key new FILE`")
            }
            _ => Self::usage(error),
        }
    }
}

impl From<BackendError> for Failure {
    fn from(error: BackendError) -> Self {
        let exit = match error.fault {
            Fault::Setup => Exit::Usage,
            Fault::Unavailable => Exit::Failed,
            Fault::Refused => Exit::Refused,
        };
        Self::new(exit, error.cause).next(error.next)
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::File(error) => error.into(),
            OpenError::Backend(error) => error.into(),
            other => Self::usage(other),
        }
    }
}

impl From<GenesisFileError> for Failure {
    fn from(error: GenesisFileError) -> Self {
        match error {
            GenesisFileError::Unwritable { .. } => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}

impl From<RegistryError> for Failure {
    fn from(error: RegistryError) -> Self {
        match error {
            RegistryError::Unwritable { .. } => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}
