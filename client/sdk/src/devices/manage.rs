//! Device operations: each one keeps the gateway and the ledger in step.

mod correction;
mod entry;
mod list;
mod naming;
mod replace;
mod retire;
mod switch;
pub mod update;

use std::path::PathBuf;

use weft_api::NodeClient;
use weft_core::device::Device;
use weft_registry::{DeviceName, DeviceNameError};

use super::{Feature, Ledger, Session, registry::RegistryAccess};
use crate::{Error, session::Applied};

pub use self::{
    entry::NewDevice,
    list::ListedDevice,
    naming::{NamedDevice, claim_id, name_payload},
    replace::Replacement,
    retire::Holdings,
};
pub(crate) use self::{entry::replace_token, naming::NameState};

/// The devices of one gateway, with a node and the key of their owner.
pub struct Manager {
    pub registry: RegistryAccess,
    pub node: NodeClient,
    /// `None` for the default key file.
    pub key: Option<PathBuf>,
}

/// A change of a device that took effect on the ledger.
pub struct ChangedDevice {
    pub applied: Applied,
    pub address: String,
    /// The address for people, with its name or label.
    pub named: String,
}

impl Manager {
    /// Connects to the node, with the names of the gateway.
    pub async fn ledger(&self) -> Result<Ledger, Error> {
        let registry = Some(self.registry.location());
        let node = self.node.clone();
        let key = self.key.as_deref();
        let connect = Ledger::connect(node, Feature::DEVICES, registry, key, self.registry.notes);
        let mut ledger = connect.await?;
        if self.registry.is_remote() {
            ledger.names = self.registry.names().await?;
        }
        Ok(ledger)
    }

    /// Connects to the node, and opens the account.
    pub async fn session(&self) -> Result<Session, Error> {
        Session::open(self.ledger().await?, self.key.as_deref()).await
    }
}

impl ChangedDevice {
    pub fn new(applied: Applied, ledger: &Ledger, device: &Device) -> Self {
        Self { applied, address: device.id.text(ledger.kind), named: ledger.named(&device.id) }
    }
}

pub(crate) fn parse_name(text: &str) -> Result<DeviceName, Error> {
    text.parse().map_err(|error: DeviceNameError| Error::usage(error))
}
