//! Names of claimed devices: reads and changes `claimed.toml` beside the registry of a gateway.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use weft_core::{address::Address, keys::Sign as _};
use weft_registry::{Claim, Claims, DeviceName, Registrar};

use super::private::Credential;
use crate::{
    Error, Notes,
    files::{contexts, labels},
    key_source,
};

/// Registry in the current folder.
pub const REGISTRY: &str = "devices.toml";

/// Registry of `weft dev` in its default folder.
pub const DEV_REGISTRY: &str = "weft-dev/devices.toml";

/// File beside a registry with the id of the account of the gateway that started last.
pub const GATEWAY_FILE: &str = weft_registry::ACCOUNT_FILE;

/// Folder beside a registry with the keys with which its companies follow each other.
pub const READER_KEYS: &str = weft_registry::READER_KEYS_FOLDER;

/// Key files of a gateway beside its registry: the default, and that of `weft dev`.
const KEY_FILES: [&str; 2] = ["weft-gateway.key", "gateway.key"];

/// The registry of commands without `--devices`.
pub fn default_registry() -> PathBuf {
    contexts::path("WEFT_DEVICES").unwrap_or_else(|| nearby_registry().into())
}

/// The registry of `weft dev`, unless the current folder has devices or a gateway of its own.
pub fn nearby_registry() -> &'static Path {
    let exists = |file| Path::new(file).exists();
    let has_own = [REGISTRY, "claimed.toml", GATEWAY_FILE].into_iter().any(exists);
    Path::new(if !has_own && exists(DEV_REGISTRY) { DEV_REGISTRY } else { REGISTRY })
}

/// Replaces a label, or a name of the default registry, by its address. Needs no node.
pub fn resolve_offline(text: &str) -> Result<String, Error> {
    if let Some(address) = labels::find(text)? {
        return Ok(address);
    }
    labels::resolve(DeviceNames::load(&default_registry())?.address(text).unwrap_or(text))
}

/// The account of the gateway that reads `registry`; `None` before its first start.
pub fn gateway_account(registry: &Path) -> Option<Address> {
    let stated = weft_durable::read_text(registry.with_file_name(GATEWAY_FILE)).ok();
    let of_key =
        |file| Some(key_source::open(&registry.with_file_name(file)).ok()?.public_key().id());
    let id = stated.and_then(|text| text.trim().parse().ok());
    id.or_else(|| KEY_FILES.into_iter().find_map(of_key)).map(Address::of)
}

/// Addresses by name.
#[derive(Default)]
pub struct DeviceNames(Claims);

impl DeviceNames {
    /// Reads the names beside `registry`. A missing file has no names.
    pub fn load(registry: &Path) -> Result<Self, Error> {
        Claims::load(registry).map(Self).map_err(|error| {
            Error::usage(error)
                .next("correct the file, or remove it and use the addresses of the devices")
        })
    }

    pub fn address(&self, name: &str) -> Option<&str> {
        self.0.devices.get(&name.parse().ok()?).map(|claim| claim.address.as_str())
    }

    pub const fn claims(&self) -> &BTreeMap<DeviceName, Claim> {
        &self.0.devices
    }

    /// The name from the newest owner.
    pub fn name(&self, address: &str) -> Option<&DeviceName> {
        let named = self.0.devices.iter().filter(|(_, claim)| claim.address == address);
        named.max_by_key(|(_, claim)| claim.generation).map(|(name, _)| name)
    }

    /// Refuses a name that another device has.
    pub fn check_free(&self, name: &DeviceName, address: &str) -> Result<(), Error> {
        match self.address(name.as_str()).filter(|known| *known != address) {
            None => Ok(()),
            Some(known) => {
                let cause = format!("{name} is the name of device {known} in claimed.toml");
                Err(Error::usage(cause).next("select another name, or see `weft device replace`"))
            }
        }
    }

    /// Frees the name of a sold or retired device. The caller has replaced its device token.
    pub fn remove(registry: &Path, name: &DeviceName) -> Result<(), Error> {
        let registrar = Registrar::open(registry)?;
        let mut names = Self::load(registry)?;
        names.0.devices.remove(name);
        registrar.store_claims(&names.0).map_err(Error::failed)
    }

    /// Names a device. Concurrent changes wait for the lock of the registry.
    ///
    /// An earlier name stays, so that a gateway continues to refuse the token of a seller. A name
    /// that passes to a buyer first loses its device token.
    pub fn add(registry: &Path, name: DeviceName, claim: Claim, notes: Notes) -> Result<(), Error> {
        if Self::end_token_of_seller(registry, &name, &claim)? {
            notes.note(&format!(
                "the owner has changed, so the device token has ended; get a new one with \
                 `weft device token {name}`"
            ));
        }
        let registrar = Registrar::open(registry)?;
        let mut names = Self::load(registry)?;
        names.check_free(&name, &claim.address)?;
        names.0.devices.insert(name, claim);
        registrar.store_claims(&names.0).map_err(Error::failed)
    }

    /// Returns whether `name` had a device token under an earlier owner of the device of `claim`.
    fn end_token_of_seller(
        registry: &Path,
        name: &DeviceName,
        claim: &Claim,
    ) -> Result<bool, Error> {
        let mut registrar = Registrar::open(registry)?;
        let is_earlier =
            |old: &Claim| old.address == claim.address && old.generation < claim.generation;
        let is_sold = Self::load(registry)?.claims().get(name).is_some_and(is_earlier);
        let Some(device) = registrar.registry.devices.get_mut(name).filter(|_| is_sold) else {
            return Ok(false);
        };
        device.token = Credential::generate(registry, name)?.hash;
        registrar.store()?;
        Ok(true)
    }
}
