//! Device files of a gateway: the registry and the files beside it.
//!
//! A gateway reads them, and `weft-sdk` changes them while no gateway runs.

mod claims;
mod device;
mod inputs;
mod operator;
mod private;
mod registry;
mod reports;
mod token;
mod topic_rule;
mod trace;
pub mod used;

pub use self::{
    claims::{Claim, Claims, parse_address},
    device::{Device, DeviceName, DeviceNameError, NAME_BYTES_MAX, Quota},
    inputs::{InputSettings, Inputs},
    operator::OperatorToken,
    private::{EndpointSeed, PrivateDevices, TOKEN_PREFIX},
    registry::{COMPANIONS, Registrar, Registry, RegistryError, lock_registry},
    reports::{Report, Reports},
    token::{Token, TokenHash, TokenHashError},
    topic_rule::{TopicPattern, TopicRule, TopicRuleError},
    trace::{CompanySettings, EventStream, Partner, Source, SourceTarget, TraceSettings},
};

/// File beside a registry with the id of the account of the gateway that started last.
pub const ACCOUNT_FILE: &str = "gateway.id";

/// Folder beside a registry with the keys with which its companies follow each other.
pub const READER_KEYS_FOLDER: &str = "trace-keys";
