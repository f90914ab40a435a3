//! New entries of the registry.
//!
//! Invariant: the input settings and `private.toml` name a device before the registry has its
//! token, so they apply to its first message.

use std::{net::SocketAddr, path::Path};

use serde::{Deserialize, Serialize};
use weft_client::host::machine_time;

use super::{
    ChangeError, is_private,
    privacy::{add_private, check_listen, check_no_report},
    token_hash,
};
use crate::{Device, DeviceName, InputSettings, Inputs, Profiles, Quota, Registrar, Token};

/// An enabled device to add.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewEntry {
    /// The device token.
    pub token: Token,
    /// Whether readings are batched.
    #[serde(default)]
    pub batch: bool,
    /// Daily quota.
    #[serde(default)]
    pub quota: Quota,
    /// Whether the readings stay at the gateway. A name that is private stays private.
    #[serde(default)]
    pub private: bool,
    /// For a private device: a new UDP address for the readers of all private devices.
    pub listen: Option<SocketAddr>,
    /// Input settings, in place of those of an earlier device with the name.
    #[serde(default)]
    pub input: InputSettings,
}

impl NewEntry {
    /// Refuses invalid values. Reads no file.
    pub fn check(&self, name: &DeviceName) -> Result<(), ChangeError> {
        check_listen(self.listen, self.private)?;
        self.input.check_new(name)
    }

    /// Adds the device `name` to the files of `registry`, durably. An entry with the same token
    /// stays as it is. A removed device returns with its claim, its shown name and its readings.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        self.check(name)?;
        let mut registrar = Registrar::open(registry)?;
        let is_private = is_private(registry, name)?;
        let hash = token_hash(&self.token, name, self.private || is_private, &registrar.registry)?;
        let profiles = Profiles::load(registry)?;
        let mut profile = profiles.of(name);
        match registrar.registry.devices.get(name) {
            Some(entry) if entry.token == hash => return Ok(()),
            Some(entry) if entry.enabled || !profile.removed => {
                return Err(ChangeError::Exists(name.clone()));
            }
            Some(_) if self.private && !is_private => {
                check_no_report(registry, name, machine_time())?;
                profile.was_public = true;
            }
            _ => {}
        }
        let entry = Device { batch: self.batch, quota: self.quota, ..Device::new(hash) };
        let is_returning = registrar.registry.devices.insert(name.clone(), entry).is_some();
        registrar.registry.check_size()?;
        let inputs = Inputs::load(registry)?;
        let mut input = self.input.clone().or(InputSettings::default());
        if is_returning {
            // The device continues its streams under their names.
            input.keep_levels = inputs.devices.get(name).and_then(|old| old.keep_levels);
            profile.reuses = profile.reuses.saturating_add(1);
        }
        if let Some(inputs) = inputs.with(name, input) {
            registrar.store_inputs(&inputs)?;
        }
        profiles.store(&registrar, name, profile.clone())?;
        if self.private {
            add_private(&registrar, registry, name, self.listen)?;
        }
        registrar.write_registry(&[])?;
        // The mark of a removal ends last, so that a repeat after a crash still finds it.
        profile.removed = false;
        Ok(Profiles::load(registry)?.store(&registrar, name, profile)?)
    }
}
