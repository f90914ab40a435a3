//! Logins: the devices that proved their key by a handshake, with their temporary tokens.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    device::{Device, DeviceState},
    digest::KeyId,
    time::Time,
};
use weft_registry::{DeviceName, TokenHash};

/// Result of a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    /// Address of the device, as the node writes it.
    pub(crate) address: String,
    pub(crate) name: DeviceName,
    pub(crate) token: TokenHash,
    pub(crate) expiry: Time,
    /// State of the device at the handshake.
    pub(crate) owner: Address,
    pub(crate) generation: u32,
    pub(crate) key: KeyId,
}

/// The newest login of each device.
#[derive(Debug, Default)]
pub(crate) struct Logins {
    by_address: BTreeMap<Address, Login>,
    by_name: BTreeMap<DeviceName, Address>,
}

impl Login {
    /// Whether `device` is enabled, with the owner and the key of the handshake.
    pub(crate) fn is_current(&self, device: &Device) -> bool {
        device.state == DeviceState::Enabled
            && device.generation == self.generation
            && device.key == Some(self.key)
    }
}

impl Logins {
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&Address, &Login)> {
        self.by_address.iter()
    }

    pub(crate) fn get(&self, address: &Address) -> Option<&Login> {
        self.by_address.get(address)
    }

    /// Returns the device that logged in under `name`.
    pub(crate) fn named(&self, name: &DeviceName) -> Option<(&Address, &Login)> {
        self.by_address.get_key_value(self.by_name.get(name)?)
    }

    /// Replaces or removes the login of a device. A name belongs to its newest login only.
    pub(crate) fn set(&mut self, address: Address, login: Option<Login>) {
        if let Some(old) = self.by_address.remove(&address) {
            self.by_name.remove(&old.name);
        }
        let Some(login) = login else { return };
        if let Some(other) = self.by_name.insert(login.name.clone(), address) {
            self.by_address.remove(&other);
        }
        self.by_address.insert(address, login);
    }
}
