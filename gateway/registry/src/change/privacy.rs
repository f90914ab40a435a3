//! Privacy changes: make a device private or public, for its later readings.
//!
//! Invariant: the token of a private device never publishes a reading. `private.toml` names a
//! device before the registry has a private token, and until the registry has lost that token.
//! Between the two writes, the gateway accepts no token of the device.
//!
//! Invariant: `profiles.toml` notes the change first, so no reader overlooks the earlier readings.

use std::{io, net::SocketAddr, path::Path};

use serde::{Deserialize, Serialize};
use weft_core::time::Time;

use super::{ChangeError, is_private, token_hash};
use crate::{
    Claims, Device, DeviceName, PrivateDevices, Profiles, Registrar, Registry, RegistryError,
    Reports, Token, TraceSettings,
};

/// Change of a device between private and public.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrivacyChange {
    /// Whether later readings stay at the gateway.
    pub private: bool,
    /// The new device token.
    pub token: Token,
    /// With `private`: a new UDP address for the readers of all private devices.
    pub listen: Option<SocketAddr>,
}

impl PrivacyChange {
    /// Creates the change that makes a device private.
    pub const fn to_private(token: Token, listen: Option<SocketAddr>) -> Self {
        Self { private: true, token, listen }
    }

    /// Creates the change that makes a device public.
    pub const fn to_public(token: Token) -> Self {
        Self { private: false, token, listen: None }
    }

    /// Changes the device `name` in the files of `registry`, durably. A report that has ended
    /// before `now` is no obstacle.
    pub fn apply(&self, registry: &Path, name: &DeviceName, now: Time) -> Result<(), ChangeError> {
        check_listen(self.listen, self.private)?;
        // The lock would create a file beside a registry that does not exist.
        if !registry.exists() {
            Registry::load(registry)?;
            return Err(ChangeError::unknown(registry, name));
        }
        let mut registrar = Registrar::open(registry)?;
        let old = registrar.registry.devices.get(name).cloned();
        let old = old.ok_or_else(|| ChangeError::unknown(registry, name))?;
        let token = token_hash(&self.token, name, self.private, &registrar.registry)?;
        let is_change = self.private != is_private(registry, name)?;
        let profiles = Profiles::load(registry)?;
        let mut profile = profiles.of(name);
        if is_change && self.private {
            check_no_report(registry, name, now)?;
            check_claimed(registry, name)?;
            profile.was_public = true;
        } else if is_change {
            self.check_public(registry, name, &old)?;
            profile.was_private = true;
        }
        profiles.store(&registrar, name, profile)?;
        if self.private {
            add_private(&registrar, registry, [name], self.listen)?;
        }
        registrar.registry.devices.insert(name.clone(), Device { token, ..old });
        registrar.write_registry(&[])?;
        if !self.private
            && let Some(mut private) = PrivateDevices::load(registry)?
            && private.devices.remove(name)
        {
            registrar.store_private(&private)?;
        }
        Ok(())
    }

    fn check_public(
        &self,
        registry: &Path,
        name: &DeviceName,
        entry: &Device,
    ) -> Result<(), ChangeError> {
        if entry.token == PrivateDevices::token_hash(&self.token) {
            let cause = format!("{name} has this token as a private device; create a new one");
            return Err(ChangeError::Invalid(cause));
        }
        let trace = TraceSettings::load(registry)?;
        let claim = Claims::load(registry)?.devices.remove(name);
        if claim.is_some_and(|claim| trace.company(name, &claim).is_some()) {
            return Err(ChangeError::Invalid(format!(
                "{name} is a company, whose events must be private; add a further device for \
                 public readings"
            )));
        }
        Ok(())
    }
}

pub(super) fn check_listen(
    listen: Option<SocketAddr>,
    is_private: bool,
) -> Result<(), ChangeError> {
    if listen.is_some_and(|listen| !is_private || listen.port() == 0) {
        let cause = "an address for readers needs a private device, and a port other than 0";
        return Err(ChangeError::Invalid(cause.to_owned()));
    }
    Ok(())
}

/// Refuses a device without an owner, whose readings a gateway would refuse once it is private.
fn check_claimed(registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
    if Claims::load(registry)?.devices.contains_key(name) {
        return Ok(());
    }
    Err(ChangeError::Invalid(format!(
        "a private device needs an owner; first run `weft device claim {name} --plain`"
    )))
}

/// Refuses a public device whose readings go to an agreement at `now`.
fn check_no_report(registry: &Path, name: &DeviceName, now: Time) -> Result<(), ChangeError> {
    let prefix = format!("{name}/");
    let mut reports = Reports::load(registry)?.streams.into_iter();
    let running =
        reports.find(|(stream, report)| stream.starts_with(&prefix) && report.is_running(now));
    let Some((stream, report)) = running else { return Ok(()) };
    Err(ChangeError::Invalid(format!(
        "agreement {} needs the public readings of {stream}; wait for its end, or stop the report \
         with `weft device report`",
        report.agreement
    )))
}

/// Adds `names` to `private.toml`, which gets a new key if the file is new.
pub(super) fn add_private<'a>(
    registrar: &Registrar,
    registry: &Path,
    names: impl IntoIterator<Item = &'a DeviceName>,
    listen: Option<SocketAddr>,
) -> Result<(), RegistryError> {
    let private = PrivateDevices::load(registry)?.or_else(PrivateDevices::generate);
    let mut private = private.ok_or_else(|| {
        let cause = io::Error::other("no random source");
        RegistryError::Unwritable { path: PrivateDevices::path(registry), cause }
    })?;
    private.listen = listen.unwrap_or(private.listen);
    private.devices.extend(names.into_iter().cloned());
    registrar.store_private(&private)
}
