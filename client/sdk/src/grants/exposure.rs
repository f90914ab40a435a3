//! Public readings under a Grant: the warning that the Grant, or its end, does not protect them.
//!
//! Invariant: the warning never fails a call.

use weft_client::host::{Readers, StreamSummary, TimeQuery};
use weft_core::device::{Actions, Rights, Scope};
use weft_market::access::{FLEET_STREAM, ReadScope};
use weft_registry::{DeviceName, DeviceRecord};

use crate::{
    Notes, Settings,
    devices::{Ledger, registry::RegistryAccess, resolver::Sensor},
    query::is_sealed,
};

/// The change of a Grant.
#[derive(Clone, Copy)]
pub(crate) enum GrantEvent {
    Given,
    Revoked,
}

/// Warns if `rights` cover readings that are on the ledger. Returns whether it has warned.
pub(crate) async fn warn_of_public(
    ledger: &Ledger,
    settings: &Settings,
    rights: &Rights,
    event: GrantEvent,
) -> bool {
    if !rights.actions.includes(Actions::READ) {
        return false;
    }
    let scope = ReadScope::of(&rights.scope).streams;
    let Some(sensor) = find_sensor(ledger, rights, &scope).await else { return false };
    let name = &sensor.name;
    let record = own_record(ledger, settings, &sensor).await;
    if let Some(record) = record.as_ref().filter(|record| record.private) {
        if record.was_public {
            let note = format!("note: the readings from before {name} became private stay public");
            ledger.notes.note(&note);
        }
        return record.was_public;
    }
    let is_public = match has_public_streams(ledger, &sensor, &scope).await {
        Some(is_public) => is_public || record.is_some_and(|record| record.was_private),
        None if sensor.gateway.is_none() => sensor.owner.is_some(),
        None => record.is_some() && !seals_fleet(ledger, &sensor).await,
    };
    if !is_public {
        return false;
    }
    let is_open = match ledger.node.access().await {
        Ok(access) => access.readers == Readers::Open,
        Err(error) => error.problem().is_none_or(|problem| problem.status != 401),
    };
    let effect = match (is_open, event) {
        (true, GrantEvent::Given) => "this grant has no effect on them: anybody can read them",
        (true, GrantEvent::Revoked) => "the receiver can still read them, as anybody can",
        (false, _) => {
            "a grant decides only at nodes that require tokens; each node of the network has \
             them, and its operator can read them"
        }
    };
    let remedy = match sensor.gateway {
        Some(_) => format!("For later readings, run `weft device set {name} --private`"),
        None => "A device that is the issuer of its own readings is always public".to_owned(),
    };
    ledger
        .notes
        .note(&format!("warning: the readings of {name} are public, so {effect}. {remedy}"));
    true
}

/// The device of the Grant; for a Grant on all devices, the device that its pattern names.
async fn find_sensor(ledger: &Ledger, rights: &Rights, scope: &Scope) -> Option<Sensor> {
    let resolver = ledger.resolver();
    if let Some(device) = rights.device {
        return resolver.sensor_at(&device.address).await.ok()?;
    }
    let name: DeviceName = scope.as_str().split_once('/')?.0.parse().ok()?;
    resolver.find(&name).await.ok()?
}

/// The record of `sensor`, if it is a device of the user's gateway.
async fn own_record(ledger: &Ledger, settings: &Settings, sensor: &Sensor) -> Option<DeviceRecord> {
    let registry = RegistryAccess::open(settings, Notes::NONE).ok()?;
    let record = registry.record(&sensor.name).await.ok()??;
    let address = sensor.device.map(|device| device.address.text(ledger.kind));
    (record.claim.as_ref().map(|claim| &claim.address) == address.as_ref()).then_some(record)
}

/// Whether the newest reading of a stream in `scope` is public; `None` if the node shows none.
async fn has_public_streams(ledger: &Ledger, sensor: &Sensor, scope: &Scope) -> Option<bool> {
    let signer = sensor.gateway.or(sensor.device.map(|device| device.address))?.text(ledger.kind);
    let pattern = format!("{}/*", sensor.name).parse().ok();
    let page = ledger.node.streams(pattern.as_ref(), None).await.ok()?;
    let is_covered =
        |stream: &&StreamSummary| stream.issuer == signer && scope.matches(&stream.name);
    let newest = page.streams.iter().filter(is_covered).filter_map(|stream| stream.last.as_ref());
    newest.map(|reading| !is_sealed(&reading.decoded)).max()
}

/// Whether the gateway keeps the readings of public devices in fleet chunks.
async fn seals_fleet(ledger: &Ledger, sensor: &Sensor) -> bool {
    let issuer = sensor.gateway.map(|gateway| gateway.text(ledger.kind));
    let query = TimeQuery { issuer, last: Some(1), ..TimeQuery::default() };
    let page = ledger.node.readings_by_time(FLEET_STREAM, &query).await;
    page.is_ok_and(|page| !page.readings.is_empty())
}
