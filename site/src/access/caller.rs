//! Caller: the facts about the sender of a request, and the decision that the table makes of them.
//!
//! An operator manages devices, but must not reach the owner's money through them.
//!
//! Agreements pay by readings, and a device's token is all that it takes to send some. Each device
//! also locks bonds. An erasure, a shorter retention and a change of privacy need an owner too.

use serde_json::{Map, Value, json};
use weft_node::TokenReach;
use weft_registry::{DeviceName, DeviceRecord, TokenHash};
use weft_routes::Principal;
use weft_sdk::{Error, ErrorKind, NewDevice};
use weft_site_api::credentials::{LoginRole, ROLE_CODE};

use super::table::Row;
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

/// The valid login of a request. Handlers get it as an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedIn {
    /// `None` for a user who can read the folder of the site.
    pub(crate) name: Option<String>,
    pub(crate) role: LoginRole,
    pub(crate) token: TokenHash,
}

/// The default is an outsider at a site that sells nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    pub(crate) role: Option<LoginRole>,
    pub(crate) reader: Option<TokenReach>,
    pub(crate) is_local: bool,
    pub(crate) is_inside: bool,
    pub(crate) is_hook: bool,
    pub(crate) finds_shop_open: bool,
}

/// The rights with which a request passes the front, the highest ones last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admission {
    /// Node and gateway apply their limits for callers without a credential.
    Visitor,
    /// The request passes as it is.
    Unchanged,
    /// The request gets the site's own token for the node or the gateway.
    Login,
}

impl Caller {
    /// `None` if the row is closed to this caller.
    pub(crate) fn admission(&self, row: &Row) -> Option<Admission> {
        row.open_to.iter().filter_map(|principal| self.admission_as(*principal)).max()
    }

    fn admission_as(&self, principal: Principal) -> Option<Admission> {
        let (is_such, admission) = match principal {
            Principal::Viewer | Principal::Operator | Principal::Owner => {
                (self.role >= role_of(principal), Admission::Login)
            }
            Principal::Buyer => (self.finds_shop_open, Admission::Visitor),
            Principal::Local => (self.is_local, Admission::Visitor),
            Principal::Inside => (self.is_inside, Admission::Unchanged),
            Principal::Hook => (self.is_hook, Admission::Unchanged),
            Principal::Reader => (self.reader.is_some(), Admission::Unchanged),
            Principal::FullReader => (self.reader == Some(TokenReach::All), Admission::Unchanged),
            Principal::Outsider
            | Principal::CodeHolder
            | Principal::Guest
            | Principal::Device
            | Principal::CommandSender
            | Principal::QueryHolder => (true, Admission::Unchanged),
        };
        is_such.then_some(admission)
    }
}

impl Row {
    /// The lowest role to which the row is open.
    pub(crate) fn role(&self) -> Option<LoginRole> {
        self.open_to.iter().copied().filter_map(role_of).min()
    }

    pub(crate) fn has(&self, principal: Principal) -> bool {
        self.open_to.contains(&principal)
    }
}

impl LoggedIn {
    /// The name under which the journal lists the actions of this login. No login can take the
    /// name of the local one, because of its space.
    pub(crate) fn actor(&self) -> String {
        self.name.clone().unwrap_or_else(|| "this machine".to_owned())
    }

    /// Refuses `action` unless the login has at least the role `needed`.
    pub(crate) fn require(&self, needed: LoginRole, action: &str) -> Result<(), Error> {
        if self.role >= needed {
            return Ok(());
        }
        let name = self.name.as_deref().unwrap_or_default();
        let cause = format!(
            "the login {name} has the role {}, and {needed} is needed for {action}",
            self.role
        );
        Err(Error::new(ErrorKind::Refused, cause)
            .with_code(ROLE_CODE)
            .next(format!("ask an owner to do this, or for a login with --role {needed}")))
    }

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

/// The role of a login; `None` for each other principal.
const fn role_of(principal: Principal) -> Option<LoginRole> {
    match principal {
        Principal::Viewer => Some(LoginRole::Viewer),
        Principal::Operator => Some(LoginRole::Operator),
        Principal::Owner => Some(LoginRole::Owner),
        _ => None,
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
