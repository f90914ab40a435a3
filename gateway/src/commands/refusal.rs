//! Refusals of commands, with their codes for programs.

use weft_client::host::commands::{CommandReport, CommandResult};

/// Reason why a command does not leave the gateway, or why a request is not served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandRefusal {
    #[error("{0}")]
    Invalid(String),
    #[error("the challenge is used, too old, or from before a restart; send a new request")]
    Challenge,
    #[error("authentication failed: the token is unknown, or its grant has ended")]
    Token,
    #[error("a token needs TLS outside of loopback; use the HTTPS or MQTTS port of the gateway")]
    Insecure,
    #[error("the gateway has no commands for {0:?}; its owner runs `weft command define`")]
    NoDevice(String),
    #[error(
        "the device was sold or retired, so its commands have ended; a new owner defines them again"
    )]
    Sold,
    #[error("the device is disabled; its owner runs `weft device on`")]
    Disabled,
    #[error("the key is not the current key of the account; select the current one")]
    WrongKey,
    #[error("the account is not the owner, and has no grant in force for this; ask the owner")]
    NoGrant,
    #[error("only the owner reads the log, and this account has none here; use the owner's key")]
    NotOwner,
    #[error("the command is not marked for tenants; `weft command list` shows those that are")]
    NotForTenants,
    #[error("the device has no command {0:?}; `weft command list` shows its commands")]
    NoCommand(String),
    #[error("the command was changed while it waited; send it again")]
    Redefined,
    #[error("this id belongs to another command or value; use a new id for each command")]
    IdReused,
    #[error("too many commands of this sender for the device; retry in a second")]
    Limit,
    #[error(
        "the gateway's state of the ledger is missing, or older than the owner allows; connect \
         the gateway to a node that makes commits"
    )]
    Stale,
    #[error("the gateway was restored from a copy, and must reach a node once; check its node")]
    Restored,
    #[error("the gateway cannot store a receipt; tell its operator")]
    Storage,
}

impl CommandRefusal {
    pub(crate) const fn code(&self) -> &'static str {
        match self {
            Self::Invalid(_) => "invalid",
            Self::Challenge => "challenge",
            Self::Token => "login",
            Self::Insecure => "insecure",
            Self::NoDevice(_) => "no_device",
            Self::Sold => "sold",
            Self::Disabled => "disabled",
            Self::WrongKey => "bad_key",
            Self::NoGrant => "no_grant",
            Self::NotOwner => "not_owner",
            Self::NotForTenants => "not_for_tenants",
            Self::NoCommand(_) => "no_command",
            Self::Redefined => "redefined",
            Self::IdReused => "id_reused",
            Self::Limit => "limit",
            Self::Stale | Self::Restored => "stale",
            Self::Storage => "storage",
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
        Self::failure(CommandResult::Refused, refusal.code(), refusal)
    }
}
