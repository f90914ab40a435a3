//! New entries of the registry. Any number of them share one write of each file.
//!
//! Invariant: the input settings and `private.toml` name a device before the registry has its
//! token, so they apply to its first message.
//!
//! Invariant: a removed device keeps its name until its claim is reset. Streams, Grants and offers
//! follow name and claim, so no later rule could keep its readings apart from those of a new one.

use std::{collections::BTreeMap, net::SocketAddr, path::Path};

use serde::{Deserialize, Serialize};

use super::{
    ChangeError,
    privacy::{add_private, check_listen},
    token_taken,
};
use crate::{
    Claim, Claims, Device, DeviceName, InputSettings, Inputs, PrivateDevices, Profiles, Quota,
    Registrar, Registry, RegistryError, Token,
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

/// An entry of [`add_entries`].
#[derive(Clone, Debug)]
pub struct NamedEntry {
    /// The name of the device.
    pub name: DeviceName,
    /// Its token and settings.
    pub entry: NewEntry,
    /// A result of [`check_shown_name`](super::check_shown_name).
    pub shown_name: Option<String>,
}

impl NewEntry {
    /// Refuses invalid values. Reads no file.
    pub fn check(&self, name: &DeviceName) -> Result<(), ChangeError> {
        check_listen(self.listen, self.private)?;
        self.input.check_new(name)
    }

    /// Adds the device `name` to the files of `registry`, durably. An entry with the same token
    /// stays as it is. The name of a removed device is refused.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        let named = NamedEntry { name: name.clone(), entry: self.clone(), shown_name: None };
        add_entries(registry, &[named])
    }
}

/// As [`NewEntry::apply`] for each entry. After a refusal, none of them is added.
pub fn add_entries(registry: &Path, entries: &[NamedEntry]) -> Result<(), ChangeError> {
    entries.iter().try_for_each(|NamedEntry { name, entry, .. }| entry.check(name))?;
    let mut registrar = Registrar::open(registry)?;
    let private = PrivateDevices::load(registry)?.map(|file| file.devices).unwrap_or_default();
    check_tokens(entries, &registrar.registry)?;
    let mut profiles = Profiles::load(registry)?;
    let mut inputs = Inputs::load(registry)?;
    let mut has_new_profiles = false;
    let mut has_new_inputs = false;
    let mut added = Vec::new();
    for named @ NamedEntry { name, entry, shown_name } in entries {
        let was_private = private.contains(name);
        let hash = match entry.private || was_private {
            true => PrivateDevices::token_hash(&entry.token),
            false => entry.token.hash(),
        };
        let mut profile = profiles.of(name);
        match registrar.registry.devices.get(name) {
            Some(old) if old.token == hash => continue,
            Some(_) if profile.removed => {
                let is_claimed = Claims::load(registry)?.devices.contains_key(name);
                return Err(ChangeError::removed(name, is_claimed));
            }
            Some(_) => return Err(ChangeError::Exists(name.clone())),
            None => {}
        }
        let device = Device { batch: entry.batch, quota: entry.quota, ..Device::new(hash) };
        registrar.registry.devices.insert(name.clone(), device);
        let input = entry.input.clone().or(InputSettings::default());
        // Somebody may have deleted the entry of a removed device from the file.
        profile.removed = false;
        profile.shown_name = shown_name.clone().or(profile.shown_name);
        has_new_inputs |= inputs.set(name, input);
        has_new_profiles |= profiles.set(name, profile);
        added.push(named);
    }
    if added.is_empty() {
        return Ok(());
    }
    registrar.registry.check_size()?;
    if has_new_inputs {
        registrar.store_inputs(&inputs)?;
    }
    if has_new_profiles {
        registrar.store_profiles(&profiles)?;
    }
    let new_private = Vec::from_iter(added.iter().filter(|it| it.entry.private).map(|it| &it.name));
    if !new_private.is_empty() {
        let listen = added.iter().find_map(|it| it.entry.listen);
        add_private(&registrar, registry, new_private, listen)?;
    }
    registrar.write_registry(&[])?;
    Ok(())
}

/// Links each name to its new Device, durably. A name that has a Device keeps it.
pub fn add_claims(registry: &Path, new: Vec<(DeviceName, Claim)>) -> Result<(), RegistryError> {
    let registrar = Registrar::open(registry)?;
    let mut claims = Claims::load(registry)?;
    for (name, claim) in new {
        claims.devices.entry(name).or_insert(claim);
    }
    registrar.store_claims(&claims)
}

/// Refuses a token that two devices would have. Some senders name their device by the token alone.
fn check_tokens(entries: &[NamedEntry], all: &Registry) -> Result<(), ChangeError> {
    let mut owners = BTreeMap::new();
    for NamedEntry { name, entry, .. } in entries {
        for hash in [entry.token.hash(), PrivateDevices::token_hash(&entry.token)] {
            if let Some(other) = owners.insert(hash.0, name) {
                return Err(token_taken(other));
            }
        }
    }
    for (other, entry) in &all.devices {
        if owners.get(&entry.token.0).is_some_and(|name| *name != other) {
            return Err(token_taken(other));
        }
    }
    Ok(())
}
