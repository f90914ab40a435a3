//! Devices of a running gateway: their authentication, and the types of `weft-registry`.

mod directory;
mod file_watch;
mod logins;
mod problems;
mod refusals;
mod sightings;

pub(crate) use directory::{CommandSets, DeviceDirectory, REGISTRY_POLL_PERIOD};
pub(crate) use file_watch::FileWatch;
pub(crate) use logins::{Login, Logins};
#[doc(hidden)]
pub use problems::DeviceProblem;
pub(crate) use problems::{DeviceProblems, Mishap, StoredProblem, TimeFault};
pub(crate) use sightings::{Sighting, Sightings};
#[doc(hidden)]
pub use weft_registry::QuotaChange;
pub(crate) use weft_registry::{
    COMPANIONS, EndpointSeed, EventStream, PrivateDevices, SourceTarget, TOKEN_PREFIX,
    lock_registry, parse_address, used,
};
pub use weft_registry::{
    Claim, Claims, CompanySettings, Device, DeviceName, DeviceNameError, InputSettings, Inputs,
    NAME_BYTES_MAX, OperatorToken, Partner, Quota, Registrar, Registry, RegistryError, Report,
    Reports, RetainMode, Source, Token, TokenHash, TopicPattern, TopicRule, TopicRuleError,
    TraceSettings,
};
