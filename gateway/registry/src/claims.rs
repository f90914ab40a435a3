//! Claimed devices: the file `claimed.toml` beside the registry links names to the ledger.
//!
//! The ledger stores no names. The registry keeps its format, so older gateways still read it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use weft_core::address::{Address, AddressError, NetworkKind};

use crate::{DeviceName, RegistryError, registry::load_shared};

/// Content of `claimed.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Claims {
    /// Claimed devices by name.
    pub devices: BTreeMap<DeviceName, Claim>,
}

/// The device on the ledger that a name stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    /// Address of the device.
    pub address: String,
    /// Generation of the device when it got the name. A gateway refuses the name after a sale.
    pub generation: u32,
}

impl Claim {
    /// Creates the entry of the device at `address`.
    pub const fn new(address: String, generation: u32) -> Self {
        Self { address, generation }
    }

    /// Whether `old` is the entry of an earlier owner of this device.
    pub fn follows_sale(&self, old: &Self) -> bool {
        self.address == old.address && self.generation > old.generation
    }
}

impl Claims {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("claimed.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        Self::load_shared(registry).map(Arc::unwrap_or_clone)
    }

    /// As [`Self::load`], without a copy of the content.
    pub fn load_shared(registry: &Path) -> Result<Arc<Self>, RegistryError> {
        load_shared(registry, &Self::path(registry))
    }
}

/// Parses an address of either kind of network, because a gateway may not have met a node yet.
pub fn parse_address(text: &str) -> Result<Address, AddressError> {
    Address::parse(text, NetworkKind::Test).or_else(|_| Address::parse(text, NetworkKind::Public))
}
