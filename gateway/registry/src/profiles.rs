//! Device profiles: the file `profiles.toml` beside the registry has shown names, removals, and
//! changes between private and public.
//!
//! The file gives no access. So a gateway that ignores it admits no removed device, and
//! publishes no private reading.

use std::{
    collections::BTreeMap,
    ops::Not,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{DeviceName, Registrar, RegistryError, registry::load_or_default};

/// Content of `profiles.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Profiles {
    /// Profiles by device. Other devices have the default.
    pub devices: BTreeMap<DeviceName, Profile>,
}

/// The corrections that an operator has made to one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Profile {
    /// The name for people.
    pub shown_name: Option<String>,
    /// Whether lists hide the device.
    #[serde(skip_serializing_if = "Not::not")]
    pub removed: bool,
    /// Whether the device has ever changed from private to public.
    #[serde(skip_serializing_if = "Not::not")]
    pub was_private: bool,
    /// Whether the device has ever changed from public to private.
    #[serde(skip_serializing_if = "Not::not")]
    pub was_public: bool,
    /// How often 0.4.0 has passed the name from a removed device to a new one. A site that was
    /// stopped meanwhile learns of the new device from this number.
    #[serde(skip_serializing_if = "is_zero")]
    pub reuses: u64,
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Profiles {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("profiles.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        load_or_default(registry, &Self::path(registry))
    }

    /// Returns the profile of `name`.
    pub fn of(&self, name: &DeviceName) -> Profile {
        self.devices.get(name).cloned().unwrap_or_default()
    }

    /// Gives `name` this profile. Returns whether that is a change.
    pub(crate) fn set(&mut self, name: &DeviceName, profile: Profile) -> bool {
        let is_change = self.devices.remove(name).unwrap_or_default() != profile;
        if profile != Profile::default() {
            self.devices.insert(name.clone(), profile);
        }
        is_change
    }

    /// Stores the file with `profile` for `name`, unless that is no change.
    pub(crate) fn store(
        mut self,
        registrar: &Registrar,
        name: &DeviceName,
        profile: Profile,
    ) -> Result<(), RegistryError> {
        if self.set(name, profile) { registrar.store_profiles(&self) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_sample_is_read() {
        let text = include_str!("../../../testing/compat/files/profiles.toml");
        let all: Profiles = toml::from_str(text).unwrap();
        let kitchen = all.of(&"kichen".parse().unwrap());
        assert_eq!(kitchen.shown_name.as_deref(), Some("Küche"));
        assert!(kitchen.was_public && !kitchen.was_private && !kitchen.removed);
        let cellar = all.of(&"cellar".parse().unwrap());
        assert!(cellar.removed && cellar.was_private);
    }
}
