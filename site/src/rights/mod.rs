//! Rights follow the device: keeps each sale, token and Grant from later devices.
//!
//! ```text
//! any command, route or editor -> device files -> gateway -> Rights -> sales.toml, rights.toml
//!                                   seller, node, MQTT readers, Grants, query tokens <---/
//! ```
//!
//! Invariant: the gateway shows each version of its files here before it applies that version. So a
//! new device is left out before its first reading, even if it was added to a stopped site.

mod record;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};

use weft_api::machine_time;
use weft_core::{
    address::{Address, NetworkKind},
    device::Grant,
};
use weft_gateway::hosted::{DeviceRights, TokenRules};
use weft_node::{Node, NodeHandle, tokens::TokenStore};
use weft_registry::{Claims, DeviceName, Profiles, Registry};
use weft_sdk::{Error, ErrorKind, grants::is_share};
use weft_site_api::{
    rights::{self as api, RightKind},
    sales::device_of,
};

pub(crate) use self::record::reaches;
use self::record::{Addition, GrantTerms, Record};
use crate::{
    sales::Sales,
    site::{Role, SitePlan},
    state_file::StateFile,
};

pub(crate) struct Rights {
    record: StateFile<Record>,
    registry: PathBuf,
    sales: Arc<Sales>,
    tokens: TokenStore,
    node: NodeHandle,
    kind: NetworkKind,
}

impl Rights {
    /// At a demo, the record stays empty, so each right covers each device.
    pub(crate) fn open(
        plan: &SitePlan,
        node: &Node,
        sales: Arc<Sales>,
    ) -> Result<Arc<Self>, Error> {
        let rights = Arc::new(Self {
            record: StateFile::open(plan.folder.rights())?,
            registry: plan.registry.clone(),
            sales,
            tokens: TokenStore::new(&plan.folder.node()),
            node: node.handle(),
            kind: plan.kind,
        });
        if let Role::Demo = plan.role {
            return Ok(rights);
        }
        if rights.record.get().clock == 0 {
            let registry = Registry::load(&plan.registry)?;
            let claims = Claims::load(&plan.registry)?;
            let profiles = rights.profiles();
            rights.change(|record| record.begin(&registry, &profiles, &claims))?;
        }
        let weak = Arc::downgrade(&rights);
        node.narrow_tokens(move |token, stream| {
            weak.upgrade().is_some_and(|rights| rights.token_opens(token, stream))
        });
        Ok(rights)
    }

    /// The time at which `name` got its present device, in ms.
    pub(crate) fn added(&self, name: &str) -> u64 {
        self.record.get().devices.get(name).map_or(0, |device| device.added)
    }

    /// The name of each reader token that has not expired, with its patterns.
    pub(crate) fn tokens(&self) -> Result<Vec<(String, Vec<String>)>, Error> {
        let mut tokens = Vec::new();
        for name in self.tokens.names().map_err(Error::failed)? {
            let patterns = match self.tokens.scope(&name) {
                Ok(None) => continue,
                Ok(Some(scope)) if scope.is_expired(machine_time()) => continue,
                Ok(Some(scope)) if !scope.all => {
                    scope.read.iter().map(|it| it.to_string()).collect()
                }
                // A damaged file can be repaired, with any scope.
                Ok(Some(_)) | Err(_) => vec!["*".to_owned()],
            };
            tokens.push((name.to_string(), patterns));
        }
        tokens.sort();
        Ok(tokens)
    }

    /// Whether a share is older than a device that it would otherwise open.
    pub(crate) fn leaves_out_a_device(&self, grant: &Grant) -> bool {
        is_share(grant)
            && match grant.rights.device {
                Some(device) => !self.grant_covers(grant, device.address),
                None => !self.record.get().grant_covers_all(&terms_of(grant)),
            }
    }

    /// The withheld tokens and the inherited Grants of each device that has some.
    pub(crate) fn exceptions(&self) -> BTreeMap<String, BTreeMap<&'static str, Vec<String>>> {
        let record = self.record.get();
        let all = record.devices.iter().map(|(name, device)| (name.clone(), device.exceptions()));
        all.filter(|(_, lists)| !lists.is_empty()).collect()
    }

    /// Notes a reader token that was just created.
    pub(crate) fn note_token(&self, name: &str) -> Result<(), Error> {
        self.change(|record| record.add_token(name))
    }

    /// The time at which the present device has taken `name` over from a removed one, in ms.
    pub(crate) fn taken_over(&self, name: &str) -> u64 {
        self.record.get().devices.get(name).map_or(0, |device| device.taken_over)
    }

    /// Extends rights to devices, each of which got its name at the time `added`.
    pub(crate) fn inherit(&self, all: &[(String, api::DeviceRights)]) -> Result<(), Error> {
        self.record.update(|record| {
            for (name, api::DeviceRights { added, rights }) in all {
                if record.devices.get(name).map_or(0, |device| device.added) != *added {
                    let cause = format!("the name {name} has got another device meanwhile");
                    return Err(Error::new(ErrorKind::Refused, cause)
                        .next(format!("review its rights with `weft device rights {name}`")));
                }
                rights.iter().for_each(|right| record.inherit(name, right.kind, &right.name));
            }
            self.sales.update(|stored| {
                for (name, api::DeviceRights { rights, .. }) in all {
                    let sales = rights.iter().filter(|right| right.kind == RightKind::Sale);
                    sales.for_each(|sale| stored.extend_to(&sale.name, name));
                }
                Ok(())
            })
        })
    }

    /// A damaged file must not keep a device from being disabled. No name can be reused then.
    fn profiles(&self) -> Profiles {
        Profiles::load(&self.registry).unwrap_or_default()
    }

    fn change(&self, change: impl FnOnce(&mut Record)) -> Result<(), Error> {
        self.record.update(|record| {
            change(record);
            Ok(())
        })
    }

    /// Applies `see`, which returns the names with a new device. The sales are written first, so
    /// that a start after a kill finds the same names again.
    fn follow(&self, see: impl FnOnce(&mut Record) -> Vec<String>) -> io::Result<()> {
        let mut new = Vec::new();
        let followed = self.record.update(|record| {
            new = see(record);
            if new.is_empty() {
                return Ok(());
            }
            let time = machine_time().as_millis();
            let ledger_time = self.node.last_commit().map_or(time, |(time, _)| time.as_millis());
            let addition = Addition { time, ledger_time, tokens: self.tokens()? };
            new.iter().for_each(|name| record.add(name, &addition));
            self.sales.update(|stored| {
                new.iter().for_each(|name| stored.withhold(name));
                Ok(())
            })
        });
        match followed {
            // A device must be removable also while this file cannot be written.
            Err(error) if new.is_empty() => {
                tracing::warn!(%error, "cannot record a change of the devices");
                Ok(())
            }
            followed => followed.map_err(io::Error::other),
        }
    }
}

impl DeviceRights for Rights {
    fn note_entries(&self, registry: &Registry) -> io::Result<()> {
        // A reuse is written before its entry, so this file is at least as new as `registry`.
        let profiles = self.profiles();
        self.follow(|record| record.see_entries(registry, &profiles))
    }

    fn note_claims(&self, claims: &Claims) -> io::Result<()> {
        self.follow(|record| record.see_claims(claims))
    }

    fn note_enabling(&self, name: &DeviceName) -> io::Result<()> {
        self.change(|record| record.expect_return(name.as_str())).map_err(io::Error::other)
    }

    fn token_opens(&self, token: &str, stream: &str) -> bool {
        self.record.get().token_covers(token, device_of(stream))
    }

    fn grant_covers(&self, grant: &Grant, device: Address) -> bool {
        self.record.get().grant_covers(&terms_of(grant), &device.text(self.kind))
    }
}

impl TokenRules for Rights {
    fn token_salt(&self, device: Address) -> Option<u64> {
        self.record.get().succession(&device.text(self.kind))
    }

    fn issue_edition(&self) -> io::Result<u64> {
        self.record.update(|record| Ok(record.issue_edition())).map_err(io::Error::other)
    }

    fn editions(&self) -> Vec<u64> {
        Vec::from_iter(self.record.get().editions.iter().copied())
    }

    fn edition_opens(&self, edition: u64, device: Address) -> bool {
        self.record.get().edition_covers(edition, &device.text(self.kind))
    }
}

fn terms_of(grant: &Grant) -> GrantTerms {
    GrantTerms {
        id: grant.id.to_string(),
        created: grant.created.as_millis(),
        is_for_all_devices: grant.rights.device.is_none(),
    }
}
