//! Ownership of listed devices: the state on the ledger of the names of this machine and of a user.

use std::collections::BTreeMap;

use weft_client::host::codes;
use weft_core::{
    address::Address,
    device::{Device, DeviceState},
};
use weft_gateway::device::Claim;
use weft_sdk::devices::{Ledger, PAGE, for_each};

use crate::{devices::view, failure::Failure};

/// The state of a claimed device while no node answers.
pub(super) const UNKNOWN: &str = "unknown";

/// State of a claimed device.
pub(super) struct Ownership {
    pub(super) address: String,
    /// `claimed`, `disabled (REASON)`, `sold`, `retired`, `not on this network` or `unknown`.
    pub(super) state: String,
    /// Whether the ledger makes gateways refuse the device.
    pub(super) is_blocked: bool,
}

impl Ownership {
    pub(super) fn unknown(claim: &Claim) -> Self {
        Self::new(claim, UNKNOWN, false)
    }

    fn new(claim: &Claim, state: &str, is_blocked: bool) -> Self {
        Self { address: claim.address.clone(), state: state.to_owned(), is_blocked }
    }

    fn of(claim: &Claim, device: &Device) -> Self {
        match device.state {
            _ if device.generation > claim.generation => Self::new(claim, "sold", true),
            DeviceState::Enabled => Self::new(claim, "claimed", false),
            DeviceState::Disabled(_) => Self::new(claim, &view::state(device), true),
        }
    }

    async fn fetch(claim: &Claim, ledger: &Ledger) -> Result<Self, Failure> {
        match ledger.node.device(&claim.address).await {
            Err(error) if error.has_code(codes::RETIRED) => Ok(Self::new(claim, "retired", true)),
            Err(error) if error.has_code(codes::NOT_FOUND) => {
                Ok(Self::new(claim, "not on this network", false))
            }
            device => Ok(Self::of(claim, &device?)),
        }
    }
}

/// The devices of `claimed.toml` and of `owner`, by name. A device whose published name is missing,
/// or `is_taken` on this machine, is listed under its address.
pub(super) async fn fetch_all(
    ledger: &Ledger,
    owner: Option<Address>,
    is_taken: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, Ownership>, Failure> {
    let (mut owned, mut published, mut all) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    if let Some(owner) = owner.map(|owner| owner.text(ledger.kind)) {
        let fetch =
            async |after: Option<String>| ledger.node.devices(&owner, after.as_deref(), PAGE).await;
        for_each(fetch, |device| {
            owned.insert(device.id.text(ledger.kind), device);
            Ok(())
        })
        .await?;
        let names = ledger.node.names_by(&owner).await?;
        published.extend(names.into_iter().map(|one| (one.device.address, one.name)));
    }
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
        let name =
            published.remove(&device.id).filter(|name| !all.contains_key(name) && !is_taken(name));
        let claim = Claim::new(address.clone(), device.generation);
        all.insert(name.unwrap_or(address), Ownership::of(&claim, &device));
    }
    Ok(all)
}
