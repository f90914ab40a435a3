//! Refusals of commands, with their codes for programs.

use weft_api::commands::{CommandReport, CommandResult};

use super::CommandCode;

/// Reason why a command does not leave the gateway, or why a request is not served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandRefusal {
    #[error("{0}")]
    Invalid(String),
    #[error("the challenge is used, too old, or from before a restart")]
    Challenge,
    #[error("authentication failed: the token is unknown, or its grant has ended")]
    Token,
    #[error("a token needs TLS outside of loopback")]
    Insecure,
    #[error("the gateway has no commands for {0:?}")]
    NoDevice(String),
    #[error("the device was sold or retired, so its commands have ended")]
    Sold,
    #[error("the device is disabled")]
    Disabled,
    #[error("the key is not the current key of the account")]
    WrongKey,
    #[error("the account is not the owner, and has no grant in force for this")]
    NoGrant,
    #[error("only the owner reads the log, and this account has none here")]
    NotOwner,
    #[error("the command is not marked for tenants")]
    NotForTenants,
    #[error("the device has no command {0:?}")]
    NoCommand(String),
    #[error("the command was changed while it waited")]
    Redefined,
    #[error("this id belongs to another command or value")]
    IdReused,
    #[error("too many commands of this sender for the device")]
    Limit,
    #[error("the gateway's state of the ledger is missing, or older than the owner allows")]
    Stale,
    #[error("the gateway was restored from a copy, and must reach a node once")]
    Restored,
    #[error("the gateway cannot store a receipt")]
    Storage,
}

impl CommandRefusal {
    /// The cause with the next step.
    pub(crate) fn detail(&self) -> String {
        match self.next_step() {
            Some(next) => format!("{self}; {next}"),
            None => self.to_string(),
        }
    }

    /// The next step, unless the text of the refusal has it.
    pub(crate) const fn next_step(&self) -> Option<&'static str> {
        Some(match self {
            Self::Invalid(_) | Self::Token => return None,
            Self::Challenge => "send a new request",
            Self::Insecure => "use the HTTPS or MQTTS port of the gateway",
            Self::NoDevice(_) => "its owner runs `weft command define`",
            Self::Sold => "a new owner defines them again",
            Self::Disabled => "its owner runs `weft device on`",
            Self::WrongKey => "select the current one",
            Self::NoGrant => "ask the owner",
            Self::NotOwner => "use the owner's key",
            Self::NotForTenants => "`weft command list` shows those that are",
            Self::NoCommand(_) => "`weft command list` shows its commands",
            Self::Redefined => "send it again",
            Self::IdReused => "use a new id for each command",
            Self::Limit => "retry in a second",
            Self::Stale => "connect the gateway to a node that makes commits",
            Self::Restored => "check its node",
            Self::Storage => "tell its operator",
        })
    }

    pub(crate) const fn code(&self) -> CommandCode {
        match self {
            Self::Invalid(_) => CommandCode::Invalid,
            Self::Challenge => CommandCode::Challenge,
            Self::Token => CommandCode::Login,
            Self::Insecure => CommandCode::Insecure,
            Self::NoDevice(_) => CommandCode::NoDevice,
            Self::Sold => CommandCode::Sold,
            Self::Disabled => CommandCode::Disabled,
            Self::WrongKey => CommandCode::BadKey,
            Self::NoGrant => CommandCode::NoGrant,
            Self::NotOwner => CommandCode::NotOwner,
            Self::NotForTenants => CommandCode::NotForTenants,
            Self::NoCommand(_) => CommandCode::NoCommand,
            Self::Redefined => CommandCode::Redefined,
            Self::IdReused => CommandCode::IdReused,
            Self::Limit => CommandCode::Limit,
            Self::Stale | Self::Restored => CommandCode::Stale,
            Self::Storage => CommandCode::Storage,
        }
    }

    /// Whether the refusal tells if a device with the requested name exists.
    pub(super) const fn tells_of_device(&self) -> bool {
        matches!(self, Self::NoDevice(_) | Self::Sold | Self::Disabled | Self::Stale)
    }

    /// Whether a change that the ledger has just made could allow the request.
    pub(super) const fn may_be_outdated(&self) -> bool {
        matches!(self, Self::NoGrant | Self::Stale | Self::Disabled)
    }
}

impl From<CommandRefusal> for CommandReport {
    fn from(refusal: CommandRefusal) -> Self {
        let report = Self::failure(CommandResult::Refused, refusal.code(), &refusal);
        match refusal.next_step() {
            Some(next) => report.with_next(next),
            None => report,
        }
    }
}

impl From<CommandRefusal> for Box<CommandReport> {
    fn from(refusal: CommandRefusal) -> Self {
        Self::new(CommandReport::from(refusal))
    }
}
