//! Commands for the devices of a gateway: signed requests, results, and the owner's log.
//!
//! ```text
//! signed request:  length 4 | request as JSON | key | signature over H("weft.cmq", JSON)
//! ```
//!
//! Invariant: a request contains a challenge of the gateway, which is valid once, and only in the
//! run that issued it. docs/spec/commands.md has the rules.

use std::fmt;

use serde::{Deserialize, Serialize};
use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob},
    digest::{BodyId, Hasher, KeyId, StreamId},
    keys::{KeyError, PublicKey, Sign, Signature, Verify},
    time::Span,
    tx::KeyRotate,
};

use super::text;

/// Time within which a command leaves the gateway, unless its sender sets another.
pub const EXPIRY_DEFAULT: Span = Span::from_secs(10);

/// Shortest expiry of a command. Its device needs the time to acknowledge.
pub const EXPIRY_MIN: Span = Span::from_secs(2);

/// Longest expiry of a command.
pub const EXPIRY_MAX: Span = Span::from_secs(3_600);

/// Beginning of the ids that a gateway creates. A repeat with such an id never sends a command.
pub const GENERATED_ID: &str = "weft-";

/// Maximum length of an id and of a value, in bytes.
pub const TEXT_BYTES_MAX: usize = 64;

/// Maximum length of the JSON of a request, in bytes.
const REQUEST_BYTES_MAX: usize = 2_048;

/// A value that makes one request valid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Challenge {
    /// The value. The expiry of a command counts from its creation.
    pub challenge: String,
    /// The id of a command that is sent with this challenge, and without an own id.
    pub id: String,
}

/// The signed content of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CommandRequest {
    /// The value of a [`Challenge`].
    pub challenge: String,
    /// The id of the first key of the account, which is its address on each network.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub account: KeyId,
    /// The operation.
    pub query: CommandQuery,
}

/// The operation of a request. A device is named by its address, or by its name at the gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum CommandQuery {
    /// Sends a command. The answer is a [`CommandReport`].
    Send(Command),
    /// Lists the commands that the account may send, as [`CommandSummary`].
    List {
        /// The device.
        device: String,
    },
    /// Reads a [`CommandLogPage`] of the account, which owns the device or has owned it.
    Log {
        /// The device.
        device: String,
        /// Number of the first receipt.
        from: u64,
    },
    /// Asks for a [`CommandToken`].
    Token {
        /// A Grant of the account.
        #[serde(with = "text")]
        #[cfg_attr(feature = "openapi", schema(value_type = String))]
        grant: BodyId,
    },
}

/// A command for a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Command {
    /// The address of the device, or its name at the gateway.
    pub device: String,
    /// The name of the command.
    pub name: String,
    /// The value, for a command that takes one.
    pub value: Option<String>,
    /// An own id. A repeat with the same id sends nothing, and returns the first result.
    pub id: Option<String>,
    /// Time within which the command must leave the gateway, in ms; by default 10,000. With 0, the
    /// request only asks for the result of its id.
    pub expires_ms: Option<u64>,
}

/// A request with its signature.
#[derive(Clone, Debug)]
pub struct SignedCommandRequest {
    json: Vec<u8>,
    key: PublicKey,
    signature: Signature,
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CommandResult {
    /// The command has left the gateway, to a device that does not acknowledge.
    Sent,
    /// The device has acknowledged the command.
    Acknowledged,
    /// The device has answered.
    Answered,
    /// The command has not left the gateway before its expiry, and never will.
    Expired,
    /// The command is not allowed, and has not left the gateway.
    Refused,
    /// The command may have arrived. It is not sent again.
    #[default]
    #[serde(other)]
    Open,
}

/// The result of a command, with its details.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CommandReport {
    /// The id of the command.
    pub id: String,
    /// The result.
    pub result: CommandResult,
    /// Whether this is the result of an earlier request with the same id.
    pub repeat: bool,
    /// Number of the access receipt, if the command has one.
    pub receipt: Option<u64>,
    /// The first 1,024 bytes of the device's answer, as text.
    pub answer: Option<String>,
    /// Unless the command has arrived: the cause, for programs.
    pub code: Option<String>,
    /// Unless the command has arrived: cause and next step, for people.
    pub detail: Option<String>,
    /// The next step alone, with which `detail` ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A command that an account may send.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandSummary {
    /// The name.
    pub name: String,
    /// The allowed values, for people; `None` if the command takes no value.
    pub values: Option<String>,
    /// Whether the tenants of a lease may send the command.
    pub tenants: bool,
}

/// A command in the log. Its access receipt contains [`Self::digest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandEntry {
    /// The id.
    pub id: String,
    /// The name.
    pub name: String,
    /// The value.
    pub value: Option<String>,
    /// The id of the sender's key, in hexadecimal.
    pub key: String,
}

/// A page of the receipt log of a device under one owner.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandLogPage {
    /// The id of the first key of the account that posts the roots, in hexadecimal.
    pub gateway: String,
    /// The receipts with their paths: the frame Receipts of private streams, in hexadecimal.
    pub receipts: String,
    /// The commands with the numbers of their receipts. The results are not proved.
    pub commands: Vec<(u64, CommandEntry, CommandResult)>,
    /// Number after the page.
    pub next: u64,
    /// Number after the log.
    pub end: u64,
    /// Number of refused commands.
    pub refused: u64,
}

/// A bearer secret for MQTT and HTTP. Has no debug output.
#[derive(Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandToken {
    /// The secret.
    pub token: String,
    /// Name or pattern of the commands that the Grant covers.
    pub scope: String,
    /// Expiry of the Grant, in ms since the Unix epoch.
    pub until: Option<u64>,
}

impl Command {
    /// Creates the command `name` for `device`, without a value.
    pub fn new(device: impl Into<String>, name: impl Into<String>) -> Self {
        Self { device: device.into(), name: name.into(), ..Self::default() }
    }

    /// Sets [`Self::value`].
    #[must_use]
    pub fn with_value(self, value: impl ToString) -> Self {
        Self { value: Some(value.to_string()), ..self }
    }

    /// Sets [`Self::id`].
    #[must_use]
    pub fn with_id(self, id: impl Into<String>) -> Self {
        Self { id: Some(id.into()), ..self }
    }

    /// The expiry, or its default.
    pub fn expiry(&self) -> Span {
        self.expires_ms.map_or(EXPIRY_DEFAULT, Span::from_millis)
    }

    /// Checks id, value and expiry against their limits. The error has cause and next step.
    pub fn check(&self) -> Result<(), String> {
        let is_id = |id: &String| {
            (1..=TEXT_BYTES_MAX).contains(&id.len()) && id.bytes().all(|it| it.is_ascii_graphic())
        };
        if !self.id.iter().all(is_id) {
            let rule = "letters, digits or punctuation marks of ASCII";
            return Err(format!("invalid id: use 1 to {TEXT_BYTES_MAX} {rule}"));
        }
        if self.value.iter().chain([&self.name]).any(|text| text.len() > TEXT_BYTES_MAX) {
            return Err(format!("the name or the value has more than {TEXT_BYTES_MAX} bytes"));
        }
        if self.expires_ms != Some(0) && !(EXPIRY_MIN..=EXPIRY_MAX).contains(&self.expiry()) {
            return Err("invalid expiry; select one from 2 seconds to 1 hour".to_owned());
        }
        Ok(())
    }
}

impl CommandRequest {
    /// Creates the request of the account with the first key `account`.
    pub const fn new(challenge: String, account: KeyId, query: CommandQuery) -> Self {
        Self { challenge, account, query }
    }

    /// Signs the request with the current key of its account.
    pub fn sign(&self, key: &dyn Sign) -> Result<SignedCommandRequest, KeyError> {
        let json = serde_json::to_vec(self).expect("a request has only text and numbers");
        let signature = key.sign(&message(&json))?;
        Ok(SignedCommandRequest { json, key: key.public_key().clone(), signature })
    }
}

impl SignedCommandRequest {
    /// Returns the request and the key that signed it. Only the ledger links key and account.
    pub fn open(&self, verify: &dyn Verify) -> Result<(CommandRequest, KeyId), String> {
        let verified = verify.verify(&self.key, &message(&self.json), &self.signature);
        verified.map_err(|_| "the signature is not that of this request".to_owned())?;
        let request = serde_json::from_slice(&self.json).map_err(|error| error.to_string())?;
        Ok((request, self.key.id()))
    }
}

fn message(json: &[u8]) -> [u8; 32] {
    Hasher::personal(b"weft.cmq").chain(json).finish()
}

impl Encode for SignedCommandRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_blob(&self.json, out);
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for SignedCommandRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let json = reader.blob("request", REQUEST_BYTES_MAX)?.to_vec();
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(reader)?;
        Ok(Self { json, key, signature })
    }
}

impl CommandResult {
    /// The name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Acknowledged => "acknowledged",
            Self::Answered => "answered",
            Self::Expired => "expired",
            Self::Refused => "refused",
            Self::Open => "open",
        }
    }

    /// Whether the command has arrived, as far as the device tells.
    pub const fn is_success(self) -> bool {
        matches!(self, Self::Sent | Self::Acknowledged | Self::Answered)
    }
}

impl fmt::Display for CommandResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl CommandReport {
    /// Creates a report without an id.
    pub fn of(result: CommandResult) -> Self {
        Self { result, ..Self::default() }
    }

    /// Creates the report of a command that has not arrived, or may not have.
    pub fn failure(result: CommandResult, code: impl ToString, detail: impl ToString) -> Self {
        Self { code: Some(code.to_string()), detail: Some(detail.to_string()), ..Self::of(result) }
    }

    /// Adds the next step to the cause of a failure.
    #[must_use]
    pub fn with_next(self, next: &str) -> Self {
        let detail = self.detail.as_ref().map(|cause| format!("{cause}; {next}"));
        Self { detail, next: Some(next.to_owned()), ..self }
    }
}

impl CommandEntry {
    /// `H("weft.cmd", id | name | value | key)`, with 4 bytes of length before each text.
    pub fn digest(&self) -> StreamId {
        let mut bytes = Vec::new();
        for text in [&self.id, &self.name, self.value.as_deref().unwrap_or_default(), &self.key] {
            encode_blob(text.as_bytes(), &mut bytes);
        }
        StreamId(Hasher::personal(b"weft.cmd").chain(&bytes).finish())
    }
}
