//! Device files of a gateway: the registry and the files beside it.
//!
//! A gateway reads and changes them, and `weft-sdk` makes the same changes while no gateway runs.

mod change;
mod claims;
mod commands;
mod device;
pub mod device_lists;
mod inputs;
mod operator;
mod owner;
mod parsed;
mod private;
mod profiles;
mod record;
mod registry;
mod reports;
mod retention;
mod running;
mod token;
mod topic_rule;
mod trace;
pub mod used;

pub use self::change::{NamedEntry, add_claims, add_entries, check_shown_name};
pub use self::{
    change::{
        ChangeError, CommandChange, DeviceChange, DeviceUpdate, NewEntry, PrivacyChange,
        ProfileChange, QuotaChange, QuotaRequest, RetentionChange,
    },
    claims::{Claim, Claims, parse_address},
    commands::{CommandDefinition, CommandName, Commands, Decimal, DeviceCommands, ValueRange},
    device::{Device, DeviceName, DeviceNameError, NAME_BYTES_MAX, Quota},
    inputs::{InputSettings, Inputs, RetainMode},
    operator::OperatorToken,
    private::{EndpointSeed, PrivateDevices, TOKEN_PREFIX},
    profiles::{Profile, Profiles},
    record::{DeviceFiles, DevicePage, DeviceRecord, EntrySettings},
    registry::{COMPANIONS, Registrar, Registry, RegistryError, lock_registry},
    reports::{Report, Reports},
    retention::{ErasedSpan, Retention, Retentions},
    running::RunFile,
    token::{Token, TokenHash, TokenHashError},
    topic_rule::{TopicPattern, TopicRule, TopicRuleError},
    trace::{CompanySettings, EventStream, Partner, Source, SourceTarget, TraceSettings},
};

/// File beside a registry with the committee of `weft committee trust`.
pub const TRUSTED_FILE: &str = "trusted.toml";

/// File beside a registry with the id of the account of the gateway that started last.
pub const ACCOUNT_FILE: &str = "gateway.id";

/// [`RunFile`] beside a registry with the HTTP address of the gateway that started last.
pub const URL_FILE: &str = "gateway.url";

/// Folder beside a registry with the keys with which its companies follow each other.
pub const READER_KEYS_FOLDER: &str = "trace-keys";
