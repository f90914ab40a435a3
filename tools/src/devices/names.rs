//! Names of claimed devices: reads and changes `claimed.toml` beside the registry of a gateway.

use std::path::{Path, PathBuf};

use weft_gateway::device::{Claim, Claims, DeviceName, Registrar};

use crate::failure::Failure;

/// Argument that selects the registry, and with it the names.
#[derive(Debug, clap::Args)]
pub(crate) struct RegistryArgs {
    /// Registry file with the devices
    #[arg(
        long,
        value_name = "FILE",
        env = "WEFT_DEVICES",
        default_value = "devices.toml",
        global = true
    )]
    pub(crate) devices: PathBuf,
}

/// Addresses by name.
#[derive(Default)]
pub(crate) struct DeviceNames(Claims);

impl DeviceNames {
    /// Reads the names beside `registry`. A missing file has no names.
    pub(crate) fn load(registry: &Path) -> Result<Self, Failure> {
        Claims::load(registry).map(Self).map_err(|error| {
            Failure::usage(error)
                .next("correct the file, or remove it and use the addresses of the devices")
        })
    }

    pub(crate) fn address(&self, name: &str) -> Option<&str> {
        self.0.devices.get(&name.parse().ok()?).map(|claim| claim.address.as_str())
    }

    /// The name from the newest owner.
    pub(crate) fn name(&self, address: &str) -> Option<&DeviceName> {
        let named = self.0.devices.iter().filter(|(_, claim)| claim.address == address);
        named.max_by_key(|(_, claim)| claim.generation).map(|(name, _)| name)
    }

    /// Refuses a name that another device has.
    pub(crate) fn check_free(&self, name: &DeviceName, address: &str) -> Result<(), Failure> {
        match self.address(name.as_str()).filter(|known| *known != address) {
            None => Ok(()),
            Some(known) => {
                let cause = format!("{name} is the name of device {known} in claimed.toml");
                Err(Failure::usage(cause).next("select another name"))
            }
        }
    }

    /// Names a device. Concurrent changes wait for the lock of the registry.
    ///
    /// An earlier name stays, so that a gateway continues to refuse the token of a seller.
    pub(crate) fn add(registry: &Path, name: DeviceName, claim: Claim) -> Result<(), Failure> {
        let registrar = Registrar::open(registry)?;
        let mut names = Self::load(registry)?;
        names.check_free(&name, &claim.address)?;
        names.0.devices.insert(name, claim);
        registrar.store_claims(&names.0).map_err(Failure::failed)
    }
}
