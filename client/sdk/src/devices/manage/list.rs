//! Device list: the devices of a gateway and of their owner, with their state on the ledger.
//!
//! Invariant: a claimed device has the state `claimed` only after an answer of the node.

use std::collections::BTreeMap;

use serde::Serialize;
use weft_api::{codes, names::PublishedName};
use weft_core::{
    address::Address,
    device::{Device, DeviceState},
};
use weft_registry::{Claim, DeviceRecord, InputSettings, Quota};
use weft_site_api::LOGIN_PREFIX;
use weft_text::format::{UNKNOWN_STATE, device_state};

use super::Manager;
use crate::{
    Error,
    account::address_of,
    devices::{Ledger, PAGE, for_each, names::DeviceNames},
};

/// A device of [`Client::devices`](crate::Client::devices).
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ListedDevice {
    /// The name; the address for a claimed device without a name of its own.
    pub name: String,
    /// Whether neither the gateway nor the ledger is known to refuse its readings.
    pub enabled: bool,
    /// `not claimed`, `claimed`, `disabled (REASON)`, `sold`, `retired` or `not on this network`;
    /// `unknown` if no node answered.
    pub state: String,
    /// The address of a claimed device.
    pub address: Option<String>,
    /// Whether the readings stay at the gateway.
    pub private: bool,
    /// Whether the gateway batches its readings.
    pub batch: bool,
    /// The daily limits; `None` for a device without an entry at the gateway.
    pub quota: Option<Quota>,
    /// Time field, topic rules and reply.
    pub input: InputSettings,
    /// The name for people, if the device was renamed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown_name: Option<String>,
    /// Whether the device is removed. Only the program lists such devices.
    #[doc(hidden)]
    #[serde(skip)]
    pub removed: bool,
}

/// State of a claimed device.
struct Ownership {
    address: String,
    state: String,
    /// Whether the ledger makes gateways refuse the device.
    is_blocked: bool,
}

impl Manager {
    /// The devices in the order of their names, with the removed ones.
    pub async fn list(&self) -> Result<Vec<ListedDevice>, Error> {
        let records = self.registry.records().await?;
        let listed = records.iter().filter(|one| one.entry.is_some() || one.claim.is_some());
        let mut all = BTreeMap::from_iter(listed.map(|one| (one.name.to_string(), Some(one))));
        let mut claimed = self.claimed(&DeviceNames::of(&records), &all).await;
        for name in claimed.keys() {
            all.entry(name.clone()).or_default();
        }
        let join = |(name, record)| ListedDevice::join(claimed.remove(&name), name, record);
        Ok(all.into_iter().map(join).collect())
    }

    /// The claimed devices. Without a node, those of the gateway have an unknown state.
    async fn claimed(
        &self,
        names: &DeviceNames,
        taken: &Records<'_>,
    ) -> BTreeMap<String, Ownership> {
        let owner = address_of(self.key.as_deref()).ok();
        if names.claims().is_empty() && owner.is_none() {
            return BTreeMap::new();
        }
        // The gateway of a site keeps its account, so another signer there is the owner's choice.
        let is_site = self.registry.remote_token().is_some_and(|it| it.starts_with(LOGIN_PREFIX));
        let gateway = if is_site { None } else { self.registry.account().await.ok().flatten() };
        let fetched = async { fetch_all(&self.ledger().await?, owner, gateway, taken).await };
        fetched.await.unwrap_or_else(|error| {
            let cause = error.cause();
            self.registry
                .notes
                .note(&format!("warning: the state on the ledger is unknown: {cause}"));
            let unknown = |claim| Ownership::new(claim, UNKNOWN_STATE, false);
            names.claims().iter().map(|(name, claim)| (name.to_string(), unknown(claim))).collect()
        })
    }
}

/// Names of the list, with their records at the gateway.
type Records<'a> = BTreeMap<String, Option<&'a DeviceRecord>>;

impl ListedDevice {
    /// A device of which only the name is known.
    #[doc(hidden)]
    pub fn named(name: String) -> Self {
        Self::join(None, name, None)
    }

    fn join(ownership: Option<Ownership>, name: String, record: Option<&DeviceRecord>) -> Self {
        let entry = record.and_then(|record| record.entry);
        let private = record.is_some_and(|record| record.private);
        let is_blocked = ownership.as_ref().map_or(private, |ownership| ownership.is_blocked);
        Self {
            name,
            enabled: !is_blocked && entry.is_none_or(|entry| entry.enabled),
            address: ownership.as_ref().map(|ownership| ownership.address.clone()),
            state: ownership.map_or_else(|| "not claimed".to_owned(), |ownership| ownership.state),
            private,
            batch: entry.is_some_and(|entry| entry.batch),
            quota: entry.map(|entry| entry.quota),
            input: record.map(|record| record.input.clone()).unwrap_or_default(),
            shown_name: record.and_then(|record| record.shown_name.clone()),
            removed: record.is_some_and(|record| record.removed),
        }
    }
}

impl Ownership {
    fn new(claim: &Claim, state: &str, is_blocked: bool) -> Self {
        Self { address: claim.address.clone(), state: state.to_owned(), is_blocked }
    }

    fn of(claim: &Claim, device: &Device) -> Self {
        match device.state {
            _ if device.generation > claim.generation => Self::new(claim, "sold", true),
            DeviceState::Enabled => Self::new(claim, "claimed", false),
            DeviceState::Disabled(_) => Self::new(claim, &device_state(device), true),
        }
    }

    async fn fetch(claim: &Claim, ledger: &Ledger) -> Result<Self, Error> {
        match ledger.node.device(&claim.address).await {
            Err(error) if error.has_code(codes::RETIRED) => Ok(Self::new(claim, "retired", true)),
            Err(error) if error.has_code(codes::NOT_FOUND) => {
                Ok(Self::new(claim, "not on this network", false))
            }
            device => Ok(Self::of(claim, &device?)),
        }
    }
}

/// The claimed devices of the gateway and of `owner`, by name. A device whose published name is
/// missing, or `taken` at the gateway, is listed under its address.
async fn fetch_all(
    ledger: &Ledger,
    owner: Option<Address>,
    gateway: Option<Address>,
    taken: &Records<'_>,
) -> Result<BTreeMap<String, Ownership>, Error> {
    let mut owned = BTreeMap::new();
    let mut published = BTreeMap::new();
    if let Some(owner) = &owner.map(|owner| owner.text(ledger.kind)) {
        let fetch = |after: Option<String>| async move {
            ledger.node.devices(owner, after.as_deref(), PAGE).await
        };
        for_each(fetch, |device: Device| {
            owned.insert(device.id.text(ledger.kind), device);
            Ok(())
        })
        .await?;
        let names = ledger.node.names_by(owner).await?;
        for PublishedName { name, device, signer, .. } in &names {
            let is_here = ledger.names.address(name) == Some(&device.address.text(ledger.kind));
            if is_here && gateway.is_some_and(|own| ![own, device.address].contains(signer)) {
                ledger.notes.note(&format!(
                    "warning: the published signer of {name} is not this gateway, so readers miss \
                     the readings that the gateway signs; unless the firmware of {name} signs \
                     them itself, run `weft device name {name}`"
                ));
            }
        }
        published.extend(names.into_iter().map(|one| (one.device.address, one.name)));
    }
    let mut all = BTreeMap::new();
    for (name, claim) in ledger.names.claims() {
        let ownership = match owned.get(&claim.address) {
            Some(device) => Ownership::of(claim, device),
            None => Ownership::fetch(claim, ledger).await?,
        };
        if owned.get(&claim.address).is_some_and(|device| device.generation == claim.generation) {
            owned.remove(&claim.address);
        }
        all.insert(name.to_string(), ownership);
    }
    for (address, device) in owned {
        let name = published.remove(&device.id);
        let name = name.filter(|name| !all.contains_key(name) && !taken.contains_key(name));
        let claim = Claim::new(address.clone(), device.generation);
        all.insert(name.unwrap_or(address), Ownership::of(&claim, &device));
    }
    Ok(all)
}
