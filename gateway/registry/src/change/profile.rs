//! Profile changes: set the shown name of a device, or remove the device.
//!
//! Invariant: a removal ends the access of a device before it hides the device. It changes neither
//! the claim nor the privacy, so all readings stay readable.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::ChangeError;
use crate::{Claims, Device, DeviceName, Profile, Profiles, Registrar, Registry, TokenHash};

/// Maximum length of a shown name, in characters.
const SHOWN_NAME_MAX: usize = 64;

/// Change of the way in which a device is listed. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProfileChange {
    /// Sets the shown name. An empty text, or the name of the device, ends it.
    pub shown_name: Option<String>,
    /// Disables the device, ends its token, and hides it. Enabling the device shows it again.
    pub remove: bool,
}

impl ProfileChange {
    /// Creates the change that sets the shown name.
    pub fn renaming(shown_name: &str) -> Self {
        Self { shown_name: Some(shown_name.to_owned()), remove: false }
    }

    /// Creates the change that removes a device.
    pub const fn removing() -> Self {
        Self { shown_name: None, remove: true }
    }

    /// Changes the device `name` in the files of `registry`, durably.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        // Before the lock, which would create a file beside a registry that does not exist.
        if !is_known(registry, name)? {
            return Err(ChangeError::unknown(registry, name));
        }
        let mut registrar = Registrar::open(registry)?;
        let profiles = Profiles::load(registry)?;
        let mut profile = profiles.of(name);
        if let Some(text) = &self.shown_name {
            profile.shown_name = check_shown_name(name, text, |other| is_known(registry, other))?;
        }
        if self.remove {
            // A claimed device without an entry gets one, because it could log in with its key.
            let entries = &mut registrar.registry.devices;
            let entry = entries.entry(name.clone()).or_insert(Device::new(TokenHash::UNKNOWN));
            entry.enabled = false;
            entry.token = TokenHash::UNKNOWN;
            registrar.write_registry(&[])?;
            profile.removed = true;
        }
        Ok(profiles.store(&registrar, name, profile)?)
    }
}

/// Deletes the entry and the profile of `name` if it is removed, so that a new device can have it.
pub(super) fn forget_removed(
    registrar: &mut Registrar,
    registry: &Path,
    name: &DeviceName,
) -> Result<(), ChangeError> {
    let profiles = Profiles::load(registry)?;
    if !profiles.of(name).removed {
        return Ok(());
    }
    registrar.registry.devices.remove(name);
    registrar.write_registry(&[])?;
    Ok(profiles.store(registrar, name, Profile::default())?)
}

pub(super) fn is_known(registry: &Path, name: &DeviceName) -> Result<bool, ChangeError> {
    Ok(Registry::load_shared(registry)?.devices.contains_key(name)
        || Claims::load_shared(registry)?.devices.contains_key(name))
}

/// Returns the shown name to store for `name`. `is_device` tells the names of all devices.
pub fn check_shown_name(
    name: &DeviceName,
    text: &str,
    is_device: impl FnOnce(&DeviceName) -> Result<bool, ChangeError>,
) -> Result<Option<String>, ChangeError> {
    let text = text.trim();
    if text.is_empty() || text == name.as_str() {
        return Ok(None);
    }
    if text.chars().count() > SHOWN_NAME_MAX || text.contains(char::is_control) {
        return Err(ChangeError::Invalid(format!(
            "invalid shown name: use one line of up to {SHOWN_NAME_MAX} characters, without \
             control characters"
        )));
    }
    if let Ok(other) = text.parse()
        && is_device(&other)?
    {
        let cause = format!("{other} is the name of another device; select another shown name");
        return Err(ChangeError::Invalid(cause));
    }
    Ok(Some(text.to_owned()))
}
