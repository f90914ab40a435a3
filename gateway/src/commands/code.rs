//! Codes with which a gateway tells programs why a command has not arrived.
//!
//! A report has its code as text, because devices and clients add codes of their own.

use std::fmt;

use serde::{
    Deserialize, Serialize,
    de::value::{Error, StrDeserializer},
};

/// The cause of a refused request or of a failed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CommandCode {
    Invalid,
    Challenge,
    Login,
    Insecure,
    NoDevice,
    Sold,
    Disabled,
    BadKey,
    NoGrant,
    NotOwner,
    NotForTenants,
    NoCommand,
    Redefined,
    IdReused,
    Limit,
    Stale,
    Storage,
    UnknownId,
    Expired,
    Interrupted,
    NoAcknowledgement,
    NoAnswer,
    Resent,
}

impl CommandCode {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<Error>::new(text)).ok()
    }
}

impl fmt::Display for CommandCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
