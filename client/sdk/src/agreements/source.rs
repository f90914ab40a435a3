//! Source of an agreement: its device at a gateway, and the readings behind a derived stream.

use weft_client::host::{TimeQuery, content::Decoded, derived::DerivedStream};
use weft_core::{
    agreement::{Source, Spec},
    device::Device,
};
use weft_registry::DeviceName;

use crate::{Error, devices::Ledger};

/// A device whose readings a gateway signs.
pub struct GatewaySensor {
    pub name: DeviceName,
    /// `None` if the device is not claimed.
    pub device: Option<Device>,
    /// Whether the device has changed its owner since it got the name.
    pub is_sold: bool,
}

impl GatewaySensor {
    /// The device of a source, as this machine or a party names it.
    pub async fn find(source: &Source, spec: &Spec, ledger: &Ledger) -> Option<Self> {
        let (name, resolver) = (source.stream.as_str().split_once('/')?.0, ledger.resolver());
        let parties =
            spec.parties.iter().map(|one| format!("{}/{name}", one.address.text(ledger.kind)));
        for text in [name.to_owned()].into_iter().chain(parties) {
            let sensor = resolver.sensor(&text).await.ok();
            let Some(sensor) = sensor.filter(|one| one.gateway == Some(source.account)) else {
                continue;
            };
            let device = match sensor.device {
                Some(named) => ledger.claimed_device(&named.address).await.ok()?,
                None => None,
            };
            let is_sold = device.as_ref().map(Device::reference) != sensor.device;
            return Some(Self { name: sensor.name, device, is_sold });
        }
        None
    }

    /// Whether the gateway reports to an agreement with `spec` without a command.
    pub fn reports_to(&self, spec: &Spec) -> bool {
        let owner = self.device.as_ref().map(|device| device.owner);
        spec.parties.iter().any(|party| party.must_accept && Some(party.address) == owner)
    }
}

/// Whether the stream of a source is `named`, or derives from `named`.
pub fn carries(source: &str, named: &str) -> bool {
    source == named || DerivedStream::parse(source).is_some_and(|one| one.derives_from(named))
}

/// The stream to which the sensor of `source` sends, and its readings that `query` selects.
pub async fn sent_readings(
    source: &Source,
    query: TimeQuery,
    ledger: &Ledger,
) -> Result<(String, Vec<Decoded>), Error> {
    let stream = match DerivedStream::parse(source.stream.as_str()) {
        Some(derived) if derived.is_abbreviated() => expand(derived, ledger).await?,
        Some(derived) => derived.origin,
        None => source.stream.to_string(),
    };
    let query = TimeQuery { issuer: Some(source.account.text(ledger.kind)), ..query };
    let page = ledger.node.readings_by_time(&stream, &query).await?;
    Ok((stream, page.readings.into_iter().map(|reading| reading.decoded).collect()))
}

/// Finds the origin among the streams of its device. An origin without readings keeps its digest.
async fn expand(derived: DerivedStream, ledger: &Ledger) -> Result<String, Error> {
    let device = derived.origin.split('/').next().unwrap_or_default();
    let pattern = format!("{device}/*").parse().map_err(Error::usage)?;
    let streams = ledger.node.streams(Some(&pattern), None).await?.streams.into_iter();
    Ok(streams
        .map(|one| one.name)
        .find(|name| derived.derives_from(name))
        .unwrap_or(derived.origin))
}
