//! Errors: a kind, a code for programs, the cause and the next step.
//!
//! Invariant: every error that a user can fix states the next step.

use std::fmt::{self, Display};

use weft_api::{
    AbsentSite, ClientError, PostError, Problem, ProblemReason, codes, content::foreign,
    network::TrustError,
};
use weft_core::{
    address::{AddressError, NetworkKind},
    digest::BodyId,
    keys::KeyError,
};
use weft_device::DraftError;
use weft_input::InputError;
use weft_keys::{
    BackendError, Fault, OpenError, genesis_file::GenesisFileError, key_file::KeyFileError,
};

use crate::{
    argument::{NODES, TOKEN},
    labels::OTHER_FORM,
};

/// The kind of an error. Its number is the exit code of the program `weft`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A failure on this machine.
    Failed = 1,
    /// An argument, a file or a setting is invalid.
    Usage = 2,
    /// No node, gateway or seller answered.
    Unreachable = 3,
    /// The node or the ledger refused, or the outcome is still open: see [`Error::result`].
    Refused = 4,
    /// The stream, transaction, device or offer does not exist.
    NotFound = 5,
    /// A proof is invalid.
    NotProven = 6,
}

/// The state of the signed body of a failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeResult {
    /// The body took effect, and a later step failed.
    Applied,
    /// The body can never take effect.
    Refused,
    /// The body may have taken effect, or still can. An equal call continues it.
    Open,
}

impl ChangeResult {
    /// The name in JSON and in the other languages: `applied`, `refused` or `open`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Refused => "refused",
            Self::Open => "open",
        }
    }
}

/// The error of each call of this library.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    cause: String,
    next: Option<String>,
    code: Option<Box<str>>,
    change: Option<(BodyId, ChangeResult)>,
}

impl Error {
    /// Creates an error without a next step.
    pub fn new(kind: ErrorKind, cause: impl Display) -> Self {
        Self { kind, cause: cause.to_string(), next: None, code: None, change: None }
    }

    /// Creates an error of the kind [`ErrorKind::Failed`].
    pub fn failed(cause: impl Display) -> Self {
        Self::new(ErrorKind::Failed, cause)
    }

    /// Creates an error of the kind [`ErrorKind::Usage`].
    pub fn usage(cause: impl Display) -> Self {
        Self::new(ErrorKind::Usage, cause)
    }

    /// Sets the next step for the user.
    #[must_use]
    pub fn next(self, step: impl Display) -> Self {
        Self { next: Some(step.to_string()), ..self }
    }

    /// Puts the failed step in front of the cause.
    #[must_use]
    pub fn during(self, what: impl Display) -> Self {
        Self { cause: format!("{what}: {}", self.cause), ..self }
    }

    /// Sets the code.
    #[must_use]
    pub fn with_code(self, code: &str) -> Self {
        Self { code: Some(code.into()), ..self }
    }

    /// The error of a signed body without a known outcome.
    #[doc(hidden)]
    pub fn open(body: BodyId, why: &str) -> Self {
        Self::new(ErrorKind::Refused, format!("the result of transaction {body} is open: {why}"))
            .left_open(body)
    }

    /// Marks this error as one of a signed body without a known outcome.
    #[doc(hidden)]
    #[must_use]
    pub fn left_open(self, body: BodyId) -> Self {
        Self { kind: ErrorKind::Refused, ..self }
            .with_code("late")
            .with_result(body, ChangeResult::Open)
            .next(format!("check with `weft get {body}` before you repeat the command"))
    }

    /// Sets the signed body of the call, and its state.
    #[doc(hidden)]
    #[must_use]
    pub fn with_result(self, body: BodyId, result: ChangeResult) -> Self {
        Self { change: Some((body, result)), ..self }
    }

    /// The state of the call's signed body. `None` if the call failed before a node got a body.
    pub fn result(&self) -> Option<ChangeResult> {
        self.change.map(|(_, result)| result)
    }

    /// The id of the body of [`Self::result`].
    pub fn body(&self) -> Option<BodyId> {
        self.change.map(|(body, _)| body)
    }

    /// The kind.
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The code of the node's API or of the ledger's outcome, such as `insufficient`.
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// The cause, without the next step.
    pub fn cause(&self) -> &str {
        &self.cause
    }

    /// The next step for the user.
    pub fn next_step(&self) -> Option<&str> {
        self.next.as_deref()
    }
}

/// Writes the cause and the next step, without control characters.
impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&foreign::lines(&self.cause))?;
        self.next.iter().try_for_each(|next| write!(f, "; {}", foreign::lines(next)))
    }
}

impl std::error::Error for Error {}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        let kind = match &error {
            ClientError::Draft(DraftError::Key(error)) => return error.clone().into(),
            ClientError::Url { .. } | ClientError::Scheme { .. } => ErrorKind::Usage,
            ClientError::Draft(_) => ErrorKind::Usage,
            ClientError::Unreachable { .. } | ClientError::NotANode { .. } => {
                ErrorKind::Unreachable
            }
            ClientError::Refused(problem) if problem.status == 404 => ErrorKind::NotFound,
            ClientError::Refused(_) | ClientError::Outdated { .. } | ClientError::Late { .. } => {
                ErrorKind::Refused
            }
        };
        let code = error.problem().map(|problem| problem.code.as_str().into());
        let failure = Self { code, ..Self::new(kind, &error) };
        match (&error, error.next_step()) {
            // A TLS error has a next step of its own, and no local node has an https address.
            (ClientError::Unreachable { url, .. }, Some(next)) if url.starts_with("https") => {
                failure.next(next)
            }
            (ClientError::Unreachable { .. }, _) if let Some(site) = error.absent_site() => {
                match site {
                    AbsentSite::Stopped { cause, next } => Self::new(kind, cause).next(next),
                    AbsentSite::Closed { cause, next } => Self::usage(cause).next(next),
                    AbsentSite::Moved(advice) => failure.next(format!(
                        "{advice}; or run `weft dev`, or select a node with {NODES:#}"
                    )),
                }
            }
            (ClientError::Unreachable { .. }, _) => failure.next(format!(
                "run `weft dev` for a local network, or select a node with {NODES:#}"
            )),
            (ClientError::Refused(problem), _)
                if reason_of(problem) == Some(ProblemReason::OnlyPurchases) =>
            {
                failure.next(
                    "a customer uses `weft market`, and names accounts by the addresses that `weft \
                 market list` shows; the site's own users select its main port",
                )
            }
            (ClientError::Refused(problem), _) if problem.code == codes::UNAUTHORIZED => {
                failure.next(format!("set WEFT_TOKEN or {TOKEN}; `weft token new` creates a token"))
            }
            (ClientError::Refused(problem), _)
                if reason_of(problem) == Some(ProblemReason::OtherNetworkKind) =>
            {
                failure.next(OTHER_FORM)
            }
            (ClientError::Scheme { .. }, _) => {
                failure.next("create a key with `weft key new --scheme SCHEME FILE`")
            }
            (ClientError::Late { body, .. }, _) => failure.left_open(*body),
            (_, Some(next)) => failure.next(next),
            (_, None) => failure,
        }
    }
}

/// A server of 0.4.0 names the reason only in its words.
fn reason_of(problem: &Problem) -> Option<ProblemReason> {
    let other_kind = |kind: NetworkKind| {
        problem.detail.contains(&AddressError::Network { expected: kind.prefix() }.to_string())
    };
    if problem.reason.is_some() {
        problem.reason
    } else if problem.detail == codes::ONLY_PURCHASES {
        Some(ProblemReason::OnlyPurchases)
    } else if other_kind(NetworkKind::Public) || other_kind(NetworkKind::Test) {
        Some(ProblemReason::OtherNetworkKind)
    } else {
        None
    }
}

impl From<InputError> for Error {
    fn from(error: InputError) -> Self {
        let kind = if error.is_usage() { ErrorKind::Usage } else { ErrorKind::Failed };
        Self { next: error.next_step().map(str::to_owned), ..Self::new(kind, error.cause()) }
    }
}

impl From<PostError> for Error {
    fn from(error: PostError) -> Self {
        error.error.into()
    }
}

impl From<TrustError> for Error {
    fn from(error: TrustError) -> Self {
        match error {
            TrustError::Client(error) => error.into(),
            other => Self::new(ErrorKind::NotProven, other),
        }
    }
}

impl From<KeyFileError> for Error {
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

impl From<BackendError> for Error {
    fn from(error: BackendError) -> Self {
        let kind = match error.fault {
            Fault::Setup => ErrorKind::Usage,
            Fault::Unavailable => ErrorKind::Failed,
            Fault::Refused => ErrorKind::Refused,
        };
        Self::new(kind, error.cause).next(error.next)
    }
}

impl From<KeyError> for Error {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Backend(error) => (*error).into(),
            other => Self::failed(other),
        }
    }
}

impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::File(error) => error.into(),
            OpenError::Backend(error) => error.into(),
            other => Self::usage(other),
        }
    }
}

impl From<GenesisFileError> for Error {
    fn from(error: GenesisFileError) -> Self {
        match error {
            GenesisFileError::Unwritable { .. } => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}
