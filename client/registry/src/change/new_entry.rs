//! New entries of the registry.
//!
//! Invariant: the input settings and `private.toml` name a device before the registry has its
//! token, so they apply to its first message.

use std::{io, net::SocketAddr, path::Path};

use serde::{Deserialize, Serialize};

use super::{ChangeError, token_hash};
use crate::{
    Device, DeviceName, InputSettings, Inputs, PrivateDevices, Quota, Registrar, RegistryError,
    Token,
};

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
        if self.listen.is_some_and(|listen| !self.private || listen.port() == 0) {
            let cause = "an address for readers needs a private device, and a port other than 0";
            return Err(ChangeError::Invalid(cause.to_owned()));
        }
        self.input.check_new(name)
    }

    /// Adds the device `name` to the files of `registry`, durably. An entry with the same token
    /// stays as it is.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        self.check(name)?;
        let mut registrar = Registrar::open(registry)?;
        let private = PrivateDevices::load(registry)?;
        let was_private = private.as_ref().is_some_and(|file| file.devices.contains(name));
        let hash = token_hash(&self.token, name, self.private || was_private, &registrar.registry)?;
        match registrar.registry.devices.get(name) {
            Some(entry) if entry.token == hash => return Ok(()),
            Some(_) => return Err(ChangeError::Exists(name.clone())),
            None => {}
        }
        let entry = Device { batch: self.batch, quota: self.quota, ..Device::new(hash) };
        registrar.registry.devices.insert(name.clone(), entry);
        registrar.registry.check_size()?;
        let input = self.input.clone().or(InputSettings::default());
        if let Some(inputs) = Inputs::load(registry)?.with(name, input) {
            registrar.store_inputs(&inputs)?;
        }
        if self.private {
            let mut private = private.or_else(PrivateDevices::generate).ok_or_else(|| {
                let cause = io::Error::other("no random source");
                RegistryError::Unwritable { path: PrivateDevices::path(registry), cause }
            })?;
            private.listen = self.listen.unwrap_or(private.listen);
            private.devices.insert(name.clone());
            registrar.store_private(&private)?;
        }
        Ok(registrar.store()?)
    }
}
