//! Enabling and disabling: at the gateway, on the ledger, or at both.
//!
//! Invariant: a failed call never leaves a device enabled at the gateway and disabled on the
//! ledger. Disabling begins at the gateway, and enabling on the ledger.

use weft_core::{
    device::{Device, DeviceState, DisableReason},
    tx::DeviceOperation,
};
use weft_registry::{DeviceChange, DeviceName};
use weft_text::{ids::ShortId, labels};

use super::{ChangedDevice, Manager, parse_name, update::update};
use crate::{Error, ErrorKind, account::address_of, devices::Session, ids::IdKind};

/// The places at which a device is known.
struct Presence {
    /// The name, unless only the ledger knows the device.
    at_gateway: Option<DeviceName>,
    is_claimed: bool,
}

impl Manager {
    /// Returns the change on the ledger; `None` for a device without a claim.
    pub async fn enable(
        &self,
        name: &str,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
        let presence = self.locate(name).await?;
        if !presence.is_claimed {
            return self.set_at_gateway(&presence, true).await.map(|()| None);
        }
        let mut session = self.session().await?;
        let device = session.ledger.device(name).await?;
        if let DeviceState::Disabled(reason) = device.state
            && device.needs_new_key()
        {
            let cause = format!("cannot enable {name}: {reason}, and the key was not replaced");
            let new_key = format!("`weft device key {name} --to FILE`");
            // A replacement needs an entry at the gateway, which a bought device lacks.
            let next = match presence.at_gateway {
                Some(_) => format!("run `weft device replace {name}`, or {new_key}"),
                None => format!(
                    "run {new_key}; for a sensor that cannot sign, run `weft device new NAME`, \
                     `weft device name {name} NAME` and `weft device replace NAME`"
                ),
            };
            return Err(Error::new(ErrorKind::Refused, cause).next(next));
        }
        let changed = apply(&mut session, &device, grant, DeviceOperation::Enable).await?;
        let enabled = self.set_at_gateway(&presence, true).await;
        enabled.map_err(|error| error.during("enabled on the ledger, but not at the gateway"))?;
        Ok(Some(changed))
    }

    /// Returns the change on the ledger; `None` for a device without a claim.
    pub async fn disable(
        &self,
        name: &str,
        reason: DisableReason,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
        if reason == DisableReason::Sold {
            return Err(Error::usage("only the ledger sets the reason `sold`").next("give another"));
        }
        let presence = self.locate(name).await?;
        self.set_at_gateway(&presence, false).await?;
        if !presence.is_claimed {
            let note = "disabled at this gateway only: the device is not in claimed.toml";
            self.registry.notes.note(note);
            return Ok(None);
        }
        let disable = async {
            let mut session = self.session().await?;
            let device = session.ledger.device(name).await?;
            apply(&mut session, &device, grant, DeviceOperation::Disable(reason)).await
        };
        disable.await.map(Some).map_err(|error| match presence.at_gateway {
            Some(_) => error.during("disabled at this gateway, but not on the ledger"),
            None => error,
        })
    }

    /// A label never adds the ledger to a device of the registry, which needs no node.
    async fn locate(&self, name: &str) -> Result<Presence, Error> {
        let parsed = parse_name(name);
        let is_listed = match &parsed {
            Ok(name) => self.registry.is_listed(name).await?,
            Err(_) => false,
        };
        let is_claimed = name.contains('/')
            || self.registry.names().await?.address(name).is_some()
            || (!is_listed && (labels::find(name)?.is_some() || self.is_published(name).await));
        let at_gateway = (is_listed || !is_claimed).then_some(parsed).transpose()?;
        Ok(Presence { at_gateway, is_claimed })
    }

    pub(super) async fn is_published(&self, name: &str) -> bool {
        if address_of(self.key.as_deref()).is_err() {
            return false;
        }
        let Ok(ledger) = self.ledger().await else { return false };
        ledger.account(name).await.is_ok()
    }

    async fn set_at_gateway(&self, presence: &Presence, enabled: bool) -> Result<(), Error> {
        let Some(name) = &presence.at_gateway else { return Ok(()) };
        let change = DeviceChange { enabled: Some(enabled), ..DeviceChange::default() };
        self.registry.change(name, change).await
    }
}

async fn apply(
    session: &mut Session,
    device: &Device,
    grant: Option<&ShortId>,
    operation: DeviceOperation,
) -> Result<ChangedDevice, Error> {
    let grant = IdKind::Grant.resolve_some(grant, &session.ledger.node).await?;
    let applied = session.apply(update(device, grant, operation)).await?;
    Ok(ChangedDevice::new(applied, &session.ledger, device))
}
