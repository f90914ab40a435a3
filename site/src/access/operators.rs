//! Limits of an operator, who manages devices but must not reach the owner's money through them.
//!
//! Agreements pay by readings, and a device's token is all that it takes to send some. Each device
//! also locks bonds. An erasure, a shorter retention and a change of privacy need an owner too.

use serde_json::{Map, Value, json};
use weft_registry::{DeviceName, DeviceRecord};
use weft_sdk::{Error, NewDevice, site::credentials::LoginRole};

use super::caller::LoggedIn;
use crate::{
    api::devices::load_files,
    counter::{BOND_IN_DUST, FIRST_STREAMS},
    site::Site,
};

/// The members of `PATCH /admin/devices/NAME` that an operator may send. Any other one is refused.
const OPERATOR_MEMBERS: [&str; 7] =
    ["enabled", "token", "input", "reset_input", "shown_name", "remove", "commands"];

/// The bonds that a device can lock by itself: its own, that of its name, and those of its first
/// counts. The counter limits the bonds of further counts by the balance.
const BONDS_PER_DEVICE: u64 = 2 + FIRST_STREAMS as u64;

impl LoggedIn {
    /// Checks any change of an existing device.
    pub(crate) fn may_change(&self, site: &Site, device: &DeviceRecord) -> Result<(), Error> {
        // Anybody can name a public stream in an agreement, unknown to this site.
        if !device.private {
            self.require(LoginRole::Owner, "a change of a public device")?;
        }
        if device.removed {
            self.require(LoginRole::Owner, "a removed device, which returns with its shares")?;
        }
        self.may_use_name(site, &device.name)
    }

    /// Checks the body of `PATCH /admin/devices/NAME`.
    pub(crate) fn may_send_change(&self, body: &[u8]) -> Result<(), Error> {
        let mut members: Map<String, Value> = serde_json::from_slice(body)
            .map_err(|error| Error::usage(format!("invalid request: {error}")))?;
        // Clients also send the members that they do not change.
        let unchanged = json!({
            "claim": null, "reset_claim": false, "reports": {}, "partners": {}, "max_age_ms": null,
        });
        members.retain(|name, value| unchanged.get(name) != Some(value));
        let mut others = members.keys().filter(|name| !OPERATOR_MEMBERS.contains(&name.as_str()));
        others.try_for_each(|name| {
            self.require(LoginRole::Owner, &format!("the setting {name:?} of a device"))
        })
    }

    /// Checks a new device.
    pub(crate) async fn may_add(&self, site: &Site, device: &NewDevice) -> Result<(), Error> {
        if self.role.is_owner() {
            return Ok(());
        }
        if device.public || device.signed_by.is_some() {
            self.require(LoginRole::Owner, "a public device, or one with another signer")?;
        }
        self.may_use_name(site, &device.name.parse().map_err(Error::usage)?)?;
        if !self.may_lock_bonds(site, 1).await? {
            let action = "a further device, because the bonds could lock half of the site's money";
            self.require(LoginRole::Owner, action)?;
        }
        Ok(())
    }

    /// Whether this login may lock the bonds of so many `further` devices.
    pub(crate) async fn may_lock_bonds(&self, site: &Site, further: usize) -> Result<bool, Error> {
        if self.role.is_owner() {
            return Ok(true);
        }
        let dust = site.node_client().network().await?.config.decoded().params.dust.0;
        // A removed device keeps its bonds.
        let devices = load_files(site).await?.names().len().saturating_add(further);
        Ok(leaves_half(devices, dust, site.client.balance().await?))
    }

    pub(crate) fn may_use_name(&self, site: &Site, name: &DeviceName) -> Result<(), Error> {
        if site.parts()?.access.has_agreement(name) {
            self.require(LoginRole::Owner, "a change of a device that an agreement reads")?;
        }
        Ok(())
    }
}

/// Whether half of `balance` stays free if each of the devices locks all the bonds that it can.
fn leaves_half(devices: usize, dust: u64, balance: u64) -> bool {
    let per_device = dust.saturating_mul(BOND_IN_DUST * BONDS_PER_DEVICE);
    per_device.saturating_mul(devices as u64) <= balance / 2
}

#[cfg(test)]
mod tests {
    use weft_registry::TokenHash;

    use super::*;

    #[test]
    fn an_operator_sends_only_the_listed_settings() {
        let name = Some("night".to_owned());
        let operator = LoggedIn { name, role: LoginRole::Operator, token: TokenHash::UNKNOWN };
        for (body, is_allowed) in [
            (r#"{"shown_name":"Freezer"}"#, true),
            (r#"{"enabled":false,"input":{"time_field":"at"}}"#, true),
            (r#"{"erase":{"since":0,"until":9}}"#, false),
            (r#"{"enabled":true,"keep_ms":1}"#, false),
            (r#"{"priv\u0061te":false}"#, false),
            (r#"{"token":"5a","claim":null,"reset_claim":false,"reports":{}}"#, true),
            (r#"{"reports":{"box/env":null}}"#, false),
            (r#"{"keep_ms":null}"#, false),
            (r#"{"a_later_setting":1}"#, false),
            ("[null,null,1]", false),
        ] {
            assert_eq!(operator.may_send_change(body.as_bytes()).is_ok(), is_allowed, "{body}");
        }
    }

    #[test]
    fn a_starting_balance_lets_an_operator_add_147_devices() {
        assert!(leaves_half(147, 1_000, 100_000_000));
        assert!(!leaves_half(148, 1_000, 100_000_000));
        assert!(!leaves_half(usize::MAX, u64::MAX, u64::MAX));
    }
}
