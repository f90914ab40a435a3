//! Replacement: new hardware continues under the name of a device.
//!
//! Invariant: the device is enabled only after token and key of the old hardware have ended.

use std::path::Path;

use weft_api::codes;
use weft_core::{
    device::{Device, DeviceState},
    tx::DeviceOperation,
};
use weft_registry::{Claim, DeviceChange, DeviceName, Token};
use weft_text::argument::{DEVICES, NEW_KEY};

use super::{
    ChangedDevice, Manager,
    entry::describe_token,
    naming::require_owner,
    update::{next_key, set_key, single_use_key, update},
};
use crate::{
    DeviceToken, Error,
    account::Account,
    devices::{Ledger, Session, private::no_randomness},
};

/// The result of a replacement.
pub struct Replacement {
    /// `None` for a device without a claim.
    pub key_change: Option<ChangedDevice>,
    /// `None` for a device without an entry at the gateway.
    pub token: Option<DeviceToken>,
}

impl Manager {
    /// `key` is the key file of new hardware that signs by itself.
    pub async fn replace(
        &self,
        name: &DeviceName,
        key: Option<&Path>,
    ) -> Result<Replacement, Error> {
        let registry = &self.registry;
        let claim = registry.names().await?.claims().get(name).cloned();
        let is_listed = registry.is_listed(name).await?;
        if !is_listed && key.is_none() {
            return Err(registry.unknown(name).next(format!(
                "select its registry with {DEVICES}, or the key of the new hardware with {NEW_KEY}"
            )));
        }
        let planned = KeyChange::prepare(self, name, key, claim.as_ref()).await?;
        let reset_claim = claim.is_some() && planned.is_none();
        let token = is_listed.then(|| Token::generate().ok_or_else(no_randomness)).transpose()?;
        if is_listed {
            let change = DeviceChange { token: token.clone(), reset_claim, ..Default::default() };
            registry.change(name, change).await?;
        }
        if reset_claim {
            let note = format!("the old {name} was sold or retired; the new one is not claimed");
            registry.notes.note(&note);
        }
        let repeat = |error: Error| {
            error.next("repeat the replacement; a device token of the old hardware has ended")
        };
        let is_plain = planned.as_ref().is_some_and(|planned| planned.next.is_none());
        let key_change = match planned {
            Some(planned) => Some(planned.apply().await.map_err(repeat)?),
            None => None,
        };
        let Some(token) = token else { return Ok(Replacement { key_change, token: None }) };
        let enable = DeviceChange { enabled: Some(true), ..DeviceChange::default() };
        registry.change(name, enable).await.map_err(repeat)?;
        if is_plain {
            self.name_gateway_as_signer(name).await.map_err(repeat)?;
        }
        let token = Some(describe_token(registry, name, &token, None).await);
        Ok(Replacement { key_change, token })
    }

    /// A device that was named before it had an entry is published as its own signer. A plain
    /// sensor cannot sign, so no agreement or reader would get its readings.
    async fn name_gateway_as_signer(&self, name: &DeviceName) -> Result<(), Error> {
        let ledger = self.ledger().await?;
        let device = ledger.device(name.as_str()).await?.id;
        let published = ledger.node.name_of(&device.text(ledger.kind)).await?;
        if published.is_some_and(|published| published.signer == device) {
            let gateway = self.signer(None, &ledger).await?.text(ledger.kind);
            self.name(name.as_str(), Some(name.clone()), Some(&gateway)).await?;
        }
        Ok(())
    }
}

/// The part of a replacement on the ledger.
struct KeyChange {
    session: Session,
    device: Device,
    /// The key of the new hardware; `None` for a plain sensor.
    next: Option<Account>,
}

impl KeyChange {
    /// Checks the change. `None` if the name stands for no device of the ledger any more.
    async fn prepare(
        manager: &Manager,
        name: &DeviceName,
        key: Option<&Path>,
        claim: Option<&Claim>,
    ) -> Result<Option<Self>, Error> {
        if claim.is_none() && key.is_none() {
            return Ok(None);
        }
        let ledger = manager.ledger().await?;
        if let Some(claim) = claim
            && key.is_none()
            && has_ended(claim, &ledger).await?
        {
            return Ok(None);
        }
        let device = ledger.device(name.as_str()).await?;
        let session = Session::open(ledger, manager.key.as_deref()).await?;
        require_owner(&session, &device)?;
        let next = match key {
            Some(file) => Some(next_key(&session, &device, file).await?),
            None => require_plain(name, &device, &session.ledger).await.map(|()| None)?,
        };
        Ok(Some(Self { session, device, next }))
    }

    /// A plain sensor gets a new key too, so that its history shows the replacement.
    async fn apply(self) -> Result<ChangedDevice, Error> {
        let Self { mut session, device, next } = self;
        let mut applied = match &next {
            Some(next) => set_key(&mut session, &device, None, next.key()).await?,
            None => set_key(&mut session, &device, None, &single_use_key()?).await?,
        };
        if device.state != DeviceState::Enabled && !device.needs_new_key() {
            applied = session.apply(update(&device, None, DeviceOperation::Enable)).await?;
        }
        Ok(ChangedDevice::new(applied, &session.ledger, &device))
    }
}

pub(super) async fn has_ended(claim: &Claim, ledger: &Ledger) -> Result<bool, Error> {
    match ledger.node.device(&claim.address).await {
        Err(error) if error.has_code(codes::RETIRED) => Ok(true),
        device => Ok(device?.generation > claim.generation),
    }
}

/// Refuses to discard the key of a device that may need one.
async fn require_plain(name: &DeviceName, device: &Device, ledger: &Ledger) -> Result<(), Error> {
    let published = ledger.node.name_of(&device.id.text(ledger.kind)).await?;
    if device.key.is_none() || published.is_some_and(|published| published.signer != device.id) {
        return Ok(());
    }
    Err(Error::usage(format!("{name} was claimed with a key of its own")).next(format!(
        "pass the key file of the new hardware with {NEW_KEY}; a missing file is created"
    )))
}
