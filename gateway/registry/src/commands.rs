//! Command definitions: the file `commands.toml` beside the registry.
//!
//! Invariant: an entry names the Device and its generation, so a buyer inherits no command.

mod definition;
mod number;

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

use serde::{Deserialize, Serialize};
use weft_api::commands::TEXT_BYTES_MAX;
use weft_core::time::Span;
use weft_device::peer::Verifier;

pub use self::{
    definition::CommandDefinition,
    number::{Decimal, ValueRange},
};
use crate::{Claim, DeviceName, RegistryError, parse_address, registry::load_secret};

/// Maximum number of commands of one device. A bridge to Zigbee has those of all its lamps.
const COMMANDS_MAX: usize = 1_000;

/// Limits of the age of the ledger state. An idle network makes its commits well within the first.
const MAX_AGES: [Span; 2] = [Span::from_secs(60), Span::from_secs(366 * 24 * 3_600)];

/// Content of `commands.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Commands {
    /// The commands by the name of their device.
    pub devices: BTreeMap<DeviceName, DeviceCommands>,
}

/// The commands of one device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceCommands {
    /// The Device whose owner has defined the commands.
    pub claim: Claim,
    /// Maximum age of the ledger state from which the gateway decides, in ms.
    #[serde(default = "default_max_age_ms")]
    pub max_age_ms: u64,
    /// The definitions by name.
    #[serde(default)]
    pub commands: BTreeMap<CommandName, CommandDefinition>,
}

/// Name of a command: levels of letters, digits and `._-:`, separated by `/`. Grants cover names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(try_from = "String")]
pub struct CommandName(String);

const fn default_max_age_ms() -> u64 {
    Verifier::MAX_AGE_DEFAULT.as_millis()
}

impl Commands {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("commands.toml")
    }

    /// Reads and checks the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        let path = Self::path(registry);
        let all: Self = load_secret(registry, path.clone())?.unwrap_or_default();
        let checked = all.devices.iter().try_for_each(|(name, set)| set.check(name));
        checked.map(|()| all).map_err(|cause| RegistryError::Syntax { path, cause })
    }

    /// Returns the commands of `name`, if they belong to `claim`.
    pub fn of(&self, name: &DeviceName, claim: &Claim) -> Option<&DeviceCommands> {
        self.devices.get(name).filter(|set| set.claim == *claim)
    }
}

impl DeviceCommands {
    pub(crate) const fn new(claim: Claim) -> Self {
        Self { claim, max_age_ms: default_max_age_ms(), commands: BTreeMap::new() }
    }

    /// Returns the names of the commands for tenants.
    pub fn for_tenants(&self) -> Vec<String> {
        let marked = self.commands.iter().filter(|(_, definition)| definition.tenants);
        marked.map(|(name, _)| name.to_string()).collect()
    }

    pub(crate) fn check(&self, device: &DeviceName) -> Result<(), String> {
        parse_address(&self.claim.address)
            .map_err(|error| format!("invalid address of {device}: {error}"))?;
        let [shortest, longest] = MAX_AGES.map(Span::as_millis);
        if !(shortest..=longest).contains(&self.max_age_ms) {
            return Err(format!("the maximum age of {device} must be 1 minute to 366 days"));
        }
        if self.commands.len() > COMMANDS_MAX {
            return Err(format!("{device} has more than {COMMANDS_MAX} commands; remove some"));
        }
        self.commands.iter().try_for_each(|(name, definition)| {
            definition.check(device).map_err(|cause| format!("command {name} of {device}: {cause}"))
        })
    }
}

impl CommandName {
    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for CommandName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_level = |level: &str| {
            level.starts_with(|first: char| first.is_alphanumeric())
                && level.chars().all(|one| one.is_alphanumeric() || "._-:".contains(one))
        };
        if text.len() <= TEXT_BYTES_MAX && text.split('/').all(is_level) {
            return Ok(Self(text.to_owned()));
        }
        Err(format!(
            "invalid command name: use up to {TEXT_BYTES_MAX} letters, digits or characters of \
             `._-:/`, such as on or door/open"
        ))
    }
}

impl TryFrom<String> for CommandName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for CommandName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_is_read() {
        let text = include_str!("../../../testing/compat/files/commands.toml");
        let all: Commands = toml::from_str(text).unwrap();
        let (device, set) = all.devices.first_key_value().unwrap();
        assert_eq!((set.check(device), set.for_tenants()), (Ok(()), vec!["heat".to_owned()]));
        let (name, heat) = set.commands.first_key_value().unwrap();
        assert_eq!(
            heat.payload(name, heat.value(Some("21.5")).unwrap().as_deref()),
            "{\"t\":21.5}"
        );
    }
}
