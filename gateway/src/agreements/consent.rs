//! Consent: selects the sources that a gateway reports without a command of its operator.
//!
//! Invariant: any account can name a stream in a proposal. So the owner of the device must be a
//! party without whose acceptance the agreement cannot start, and the owner since before the start.

use weft_api::{ClientError, NodeClient, codes};
use weft_core::{
    address::{Address, NetworkKind},
    agreement::Spec,
    device::Device,
    time::Time,
};
use weft_registry::DeviceName;

use crate::device::DeviceDirectory;

/// Looks up the owners of the devices of one gateway.
pub(super) struct Owners<'a> {
    pub(super) node: &'a NodeClient,
    pub(super) kind: NetworkKind,
    pub(super) devices: &'a DeviceDirectory,
    /// Account of the gateway.
    pub(super) account: Address,
}

impl Owners<'_> {
    /// The definitions of the sources of `spec` that have the account of the gateway.
    pub(super) async fn own_streams(&self, spec: &Spec) -> Result<Vec<String>, ClientError> {
        let mut streams = Vec::new();
        for source in spec.sources.iter().filter(|source| source.account == self.account) {
            streams.push(self.node.definition(&source.stream).await?);
        }
        Ok(streams)
    }

    /// The definitions of the streams to report for an agreement that starts at `start`.
    pub(super) async fn consented(
        &self,
        spec: &Spec,
        start: Time,
    ) -> Result<Vec<String>, ClientError> {
        let mut streams = Vec::new();
        for stream in self.own_streams(spec).await? {
            let Some(device) = self.device(&stream).await? else { continue };
            let is_party =
                spec.parties.iter().any(|one| one.must_accept && one.address == device.owner);
            if is_party && !is_sold_since(&device, start) {
                streams.push(stream);
            }
        }
        Ok(streams)
    }

    /// Whether the device of `stream` has changed its owner at or after `time`.
    pub(super) async fn is_sold(&self, stream: &str, time: Time) -> Result<bool, ClientError> {
        Ok(self.device(stream).await?.is_some_and(|device| is_sold_since(&device, time)))
    }

    async fn device(&self, stream: &str) -> Result<Option<Device>, ClientError> {
        let address = device_name(stream).and_then(|name| self.devices.address_of(&name));
        let Some(address) = address else { return Ok(None) };
        match self.node.device(&address.text(self.kind)).await {
            Err(error) if error.has_code(codes::NOT_FOUND) || error.has_code(codes::RETIRED) => {
                Ok(None)
            }
            device => device.map(Some),
        }
    }
}

pub(super) fn device_name(stream: &str) -> Option<DeviceName> {
    stream.split_once('/')?.0.parse().ok()
}

pub(super) fn is_sold_since(device: &Device, time: Time) -> bool {
    device.generation > 1 && device.since >= time
}
