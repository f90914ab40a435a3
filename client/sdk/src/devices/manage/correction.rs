//! Corrections of a first choice: the shown name, the removal, and private or public readings.
//!
//! Invariant: no correction deletes a reading, or disables a device on the ledger, which would
//! close its private readings.

use weft_api::machine_time;
use weft_core::device::{Device, DeviceState};
use weft_registry::{
    DeviceChange, DeviceName, DeviceRecord, EventStream, PrivacyChange, ProfileChange, Token,
};
use weft_text::{
    ids::{ShortId, short},
    labels,
};

use super::{Manager, entry::describe_token, retire::agreement_with_source};
use crate::{
    DeviceToken, Error, ErrorKind,
    advertise::Advertiser,
    devices::{Ledger, private::no_randomness, registry::Request},
};

impl Manager {
    /// The record of a name that only the gateway knows; `None` if the ledger must describe it.
    pub async fn unclaimed(&self, name: &str) -> Option<DeviceRecord> {
        let record = self.registry.record(&name.parse().ok()?).await.ok()??;
        let is_on_ledger = record.claim.is_some()
            || labels::find(name).is_ok_and(|label| label.is_some())
            || self.is_published(name).await;
        (!is_on_ledger).then_some(record)
    }

    /// The record of a claimed device; `None` unless the gateway knows it under its present owner.
    pub async fn record_of(&self, device: &Device, ledger: &Ledger) -> Option<DeviceRecord> {
        let name = ledger.names.name(&device.id.text(ledger.kind))?;
        let record = self.registry.record(name).await.ok()??;
        (record.claim.as_ref()?.generation == device.generation).then_some(record)
    }

    /// Sets the shown name, and returns the changed record.
    pub async fn rename(&self, name: &DeviceName, shown_name: &str) -> Result<DeviceRecord, Error> {
        self.change_profile(name, ProfileChange::renaming(shown_name)).await
    }

    /// Disables and hides a device, and ends its token. Returns the changed record.
    pub async fn remove(&self, name: &DeviceName) -> Result<DeviceRecord, Error> {
        self.change_profile(name, ProfileChange::removing()).await
    }

    /// Enables a removed device, and returns its new token; `None` for any other device.
    pub(crate) async fn restore(
        &self,
        name: &str,
        grant: Option<&ShortId>,
    ) -> Result<Option<DeviceToken>, Error> {
        let Ok(parsed) = name.parse() else { return Ok(None) };
        // Enabling reports a registry that it cannot read.
        let record = self.registry.record(&parsed).await.ok().flatten();
        let Some(record) = record.filter(|record| record.removed) else { return Ok(None) };
        if record.claim.is_some()
            && self.ledger().await?.device(name).await?.state != DeviceState::Enabled
        {
            self.enable(name, grant).await?;
        }
        let token = Token::generate().ok_or_else(no_randomness)?;
        let change =
            DeviceChange { enabled: Some(true), token: Some(token.clone()), ..Default::default() };
        self.registry.change(&parsed, change).await?;
        Ok(Some(describe_token(&self.registry, &parsed, &token, None).await))
    }

    /// Keeps the later readings at the gateway, and claims the device if it has no owner. Returns
    /// the new token; `None` if the device is private already.
    pub(crate) async fn make_private(
        &self,
        name: &DeviceName,
        advertiser: Advertiser,
    ) -> Result<Option<DeviceToken>, Error> {
        let record = self.active_record(name).await?;
        if record.private {
            return Ok(None);
        }
        let now = machine_time();
        // The gateway refuses a device with a report, so a claim would lock its bonds in vain.
        let is_reported = record.reports.values().any(|report| report.is_running(now));
        if record.claim.is_none() && !is_reported {
            let claimed = self.claim_name(name, None, super::NameState::Unknown).await;
            claimed.map_err(|error| error.during("a private device needs an owner"))?;
            self.registry.notes.note(&format!("claimed {name}: a private device needs an owner"));
        }
        if !is_reported {
            self.check_private(name).await?;
        }
        let advertiser = advertiser.on_network(self.node.kind().await?);
        let listen = self.registry.advertised_listen(&advertiser).await?;
        let token = Token::generate().ok_or_else(no_randomness)?;
        let change = PrivacyChange::to_private(token.clone(), listen);
        self.registry.send(name, Request::Privacy(change)).await?;
        Ok(Some(describe_token(&self.registry, name, &token, Some(advertiser)).await))
    }

    /// Posts the later readings to the ledger. Returns the new token; `None` if the device is
    /// public already.
    pub async fn make_public(&self, name: &DeviceName) -> Result<Option<DeviceToken>, Error> {
        if !self.active_record(name).await?.private {
            return Ok(None);
        }
        if self.has_events(name).await {
            let cause = format!("{name} is a company, whose events must be private");
            return Err(Error::usage(cause).next("add a further device for public readings"));
        }
        let token = Token::generate().ok_or_else(no_randomness)?;
        let change = PrivacyChange::to_public(token.clone());
        self.registry.send(name, Request::Privacy(change)).await?;
        Ok(Some(describe_token(&self.registry, name, &token, None).await))
    }

    /// The name of the device with `address`, if the gateway can have private readings of it.
    pub(crate) async fn with_private_readings(&self, address: &str) -> Option<DeviceName> {
        let name = self.registry.names().await.ok()?.name(address)?.clone();
        // Files that this user cannot read can name the device.
        self.registry.has_private_readings(&name).await.unwrap_or(true).then_some(name)
    }

    async fn change_profile(
        &self,
        name: &DeviceName,
        change: ProfileChange,
    ) -> Result<DeviceRecord, Error> {
        self.registry.send(name, Request::Profile(change)).await?;
        let record = self.registry.record(name).await;
        let record = record.map_err(|error| error.during("changed, but"))?;
        record.ok_or_else(|| self.registry.unknown(name))
    }

    /// The record of a device that has an entry, and is not removed.
    async fn active_record(&self, name: &DeviceName) -> Result<DeviceRecord, Error> {
        let record = self.registry.record(name).await?.filter(|record| record.entry.is_some());
        let record = record.ok_or_else(|| self.registry.unknown(name))?;
        if record.removed {
            return Err(Error::usage(format!("{name} is removed"))
                .next(format!("bring it back with `weft device on {name}`")));
        }
        Ok(record)
    }

    /// Refuses a claimed device whose readings must stay public, as far as the ledger shows.
    async fn check_private(&self, name: &DeviceName) -> Result<(), Error> {
        let ledger = self.ledger().await?;
        let device = ledger.device(name.as_str()).await?;
        let published = ledger.node.name_of(&device.id.text(ledger.kind)).await?;
        if published.is_some_and(|published| published.signer == device.id) {
            let cause = format!("{name} signs for itself, so each node can read its readings");
            return Err(Error::new(ErrorKind::Refused, cause).next(
                "add a private device with `weft device new NAME --claim --private`, and let the \
                 sensor send to the gateway with its token",
            ));
        }
        let Some(agreement) = agreement_with_source(&device, &ledger).await? else {
            return Ok(());
        };
        let id = short(agreement.id);
        let cause = format!("agreement {id} needs the public readings of {name}");
        Err(Error::new(ErrorKind::Refused, cause)
            .next(format!("wait for its end, or end it with `weft agree settle {id}`")))
    }

    /// Whether the node shows EPCIS events of the device. The files of a gateway name only the
    /// companies that have partners or sources.
    async fn has_events(&self, name: &DeviceName) -> bool {
        let pattern = format!("{name}/epcis*").parse().ok();
        let Ok(page) = self.node.streams(pattern.as_ref(), None).await else { return false };
        let is_own = |stream: &str| {
            EventStream::parse(stream).is_some_and(|(device, _)| device == name.as_str())
        };
        let Ok(Some(gateway)) = self.registry.account().await else { return false };
        page.streams.iter().filter(|stream| is_own(&stream.name)).any(|stream| {
            let mut issuers = stream.issuers.iter();
            issuers.any(|one| weft_registry::parse_address(&one.issuer) == Ok(gateway))
        })
    }
}
