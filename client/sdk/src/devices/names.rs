//! Names of claimed devices: reads `claimed.toml` beside the registry of a gateway.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use weft_core::{address::Address, keys::Sign as _};
use weft_registry::{ACCOUNT_FILE, Claim, Claims, DeviceName, DeviceRecord};
use weft_text::labels;

use crate::{Error, files::contexts, key_source};

/// Registry in the current folder.
pub const REGISTRY: &str = "devices.toml";

/// Registry of `weft dev` in its default folder.
pub const DEV_REGISTRY: &str = "weft-dev/devices.toml";

/// Key files of a gateway beside its registry: the default, and that of `weft dev`.
const KEY_FILES: [&str; 2] = ["weft-gateway.key", "gateway.key"];

/// The registry of commands without `--devices`.
pub fn default_registry() -> PathBuf {
    contexts::path("WEFT_DEVICES").unwrap_or_else(|| nearby_registry().into())
}

/// The registry of `weft dev`, unless the current folder has devices or a gateway of its own.
pub fn nearby_registry() -> &'static Path {
    let [own, dev] = [REGISTRY, DEV_REGISTRY].map(Path::new);
    if !is_in_use(own) && dev.exists() { dev } else { own }
}

/// Whether the folder of `registry` has devices or a gateway.
pub(crate) fn is_in_use(registry: &Path) -> bool {
    let exists = |name| registry.with_file_name(name).exists();
    registry.exists() || ["claimed.toml", ACCOUNT_FILE].into_iter().any(exists)
}

/// Whether the value of `--devices` is the URL of a gateway, and not a file.
pub fn is_url(registry: &Path) -> bool {
    registry.to_str().is_some_and(|text| text.contains("://"))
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
    let stated = weft_durable::read_text(registry.with_file_name(ACCOUNT_FILE)).ok();
    let of_key = |file: PathBuf| Some(key_source::open(&file).ok()?.signs_for());
    let stated = stated.and_then(|text| text.trim().parse().ok()).map(Address::of);
    stated.or_else(|| gateway_key_files(registry).find_map(of_key))
}

/// The usual places of the key file of the gateway that reads `registry`.
pub(crate) fn gateway_key_files(registry: &Path) -> impl Iterator<Item = PathBuf> {
    KEY_FILES.into_iter().map(|file| registry.with_file_name(file))
}

/// Addresses by name.
#[derive(Clone, Default)]
pub struct DeviceNames(Claims);

impl DeviceNames {
    /// Reads the names beside `registry`. A missing file has no names, and neither has a URL.
    pub fn load(registry: &Path) -> Result<Self, Error> {
        if is_url(registry) {
            return Ok(Self::default());
        }
        Claims::load(registry).map(Self).map_err(|error| {
            Error::usage(error)
                .next("correct the file, or remove it and use the addresses of the devices")
        })
    }

    /// The names of the claimed devices among `records`.
    pub fn of(records: &[DeviceRecord]) -> Self {
        let mut claims = Claims::default();
        let entry = |one: &DeviceRecord| Some((one.name.clone(), one.claim.clone()?));
        claims.devices.extend(records.iter().filter_map(entry));
        Self(claims)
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

    /// An address for people, with its name or label.
    pub fn named(&self, address: &str) -> String {
        self.name(address)
            .map_or_else(|| labels::labelled(address), |name| format!("{name} ({address})"))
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
}
