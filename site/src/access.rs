//! Access: the logins, open codes and partners of a site, in `access.toml`.
//!
//! Invariants: the file has hashes, and no secret. A change is on disk before anybody sees it.

pub(crate) mod audiences;
pub(crate) mod caller;
pub(crate) mod last_use;
pub(crate) mod local;
mod origins;
pub(crate) mod pending;
pub(crate) mod plain;
pub(crate) mod readers;
pub(crate) mod table;
#[cfg(test)]
mod table_tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use weft_api::machine_time;
use weft_node::NodeHandle;
use weft_registry::TokenHash;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::{api::SiteCard, credentials::LoginRole};

use self::{caller::LoggedIn, origins::Origin};
use crate::{
    folder::Folder,
    state_file::{State, StateFile},
};

/// Maximum entries of each kind. A further one is refused. A node has at most 64 peers.
const ENTRIES_MAX: usize = 60;

/// Maximum number of guests. The oldest one whose link has ended makes room for a further one.
const GUESTS_MAX: usize = 4 * ENTRIES_MAX;

/// Default validity of a login code, in ms.
pub(crate) const LOGIN_CODE_MS: u64 = 15 * 60_000;

/// Content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Access {
    /// Grants that count as ended at this site, and that the ledger may still have.
    pub(crate) ending: BTreeSet<String>,
    /// Signed Grants whose share is not stored, each with the expiry of its body, in ms.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) pending: BTreeMap<String, u64>,
    /// Whether the node's store is a copy that has not seen a new commit yet.
    pub(crate) is_behind: bool,
    /// Hosts that codes have named. The certificate keeps them.
    pub(crate) hosts: BTreeSet<String>,
    pub(crate) logins: BTreeMap<String, Login>,
    pub(crate) login_codes: BTreeMap<String, OpenCode>,
    pub(crate) tickets: BTreeMap<String, OpenCode>,
    pub(crate) partners: BTreeMap<String, Partner>,
    /// The links of guests, by the ids of their Grants.
    pub(crate) links: BTreeMap<String, Link>,
    /// The holders of links, the oldest first. They outlast their links, for the access log.
    pub(crate) guests: Vec<Guest>,
    /// Set from a restore until the owner confirms the Grants.
    pub(crate) suspension: Option<Suspension>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) origins: Vec<Origin>,
    /// The token of the payment hook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hook: Option<TokenHash>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    pub(crate) token: TokenHash,
    pub(crate) created: u64,
    /// A program that knows no roles refuses a file with this key, and so makes nobody an owner.
    #[serde(default, skip_serializing_if = "LoginRole::is_owner")]
    pub(crate) role: LoginRole,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Link {
    pub(crate) secret: TokenHash,
    /// The end of its Grant, after which the file forgets the link.
    pub(crate) until: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Guest {
    pub(crate) name: Option<String>,
    /// The Grant to read, which is the key of the link.
    pub(crate) reading: String,
    /// The Grant to send commands.
    pub(crate) commands: Option<String>,
}

/// A ticket or a login code that nobody has used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OpenCode {
    pub(crate) secret: TokenHash,
    pub(crate) until: u64,
    pub(crate) balance: u64,
    /// Whether the owner has named that starting balance. 0.4.0 did not record this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_named: bool,
    /// The account of the only site that can use this ticket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<String>,
    /// The role that a login code gives.
    #[serde(default, skip_serializing_if = "LoginRole::is_owner")]
    pub(crate) role: LoginRole,
    /// The time of a clock in doubt at which the code was open, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doubted_at: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Partner {
    /// The used ticket, with which the same partner can repeat a request whose answer was lost.
    /// `None` for a site that has invited this one.
    pub(crate) ticket: Option<TokenHash>,
    /// The starting balance.
    pub(crate) balance: u64,
    pub(crate) is_paid: bool,
    pub(crate) card: SiteCard,
}

/// The suspension of all Grants, because a backup knows no later revocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Suspension {
    /// The Grants of shares from after the restore.
    pub(crate) except: BTreeSet<String>,
}

/// Lead from which a clock counts as wrong for the end of a code, in ms.
const CLOCK_ERROR_MS: u64 = 600_000;

/// The file, with its content in memory.
pub(crate) struct AccessStore {
    file: StateFile<Access>,
    /// The Grants that have ended since the start. A reader's view of the ledger can still have a
    /// Grant that has left [`Access::ending`].
    ended: Mutex<BTreeSet<String>>,
    /// The pending Grants whose request still runs.
    held: Mutex<BTreeSet<String>>,
    /// Tells what has certainly expired. A site that does not run deletes nothing by age.
    node: Option<NodeHandle>,
}

impl State for Access {}

impl AccessStore {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        let file = StateFile::open(folder.access())?;
        Ok(Self { file, ended: Mutex::default(), held: Mutex::default(), node: None })
    }

    pub(crate) fn with_clock(self, node: NodeHandle) -> Self {
        Self { node: Some(node), ..self }
    }

    /// Whether the owner has ended the Grant with this id, or has never completed its share.
    pub(crate) fn has_ended(&self, grant: &str) -> bool {
        self.is_abandoned(grant)
            || self.get().ending.contains(grant)
            || self.ended.lock().contains(grant)
    }

    pub(crate) fn get(&self) -> Arc<Access> {
        self.file.get()
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Access>> {
        self.file.changes()
    }

    /// Deletes the expired codes and links, and applies `change`. An error changes nothing.
    pub(crate) fn update<T>(
        &self,
        change: impl FnOnce(&mut Access) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.file.update(|access| {
            // Each Grant that this change can take out of `ending` stays known as ended.
            let mut ended = self.ended.lock();
            ended.extend(access.ending.iter().cloned());
            drop(ended);
            let now = self.node.as_ref().map_or(0, |node| node.certain_time().as_millis());
            let shown = machine_time().as_millis();
            access.tickets.retain(|_, code| !code.has_ended(now, shown));
            access.login_codes.retain(|_, code| !code.has_ended(now, shown));
            access.links.retain(|_, link| link.until.is_none_or(|until| until > now));
            let result = change(access)?;
            if self.node.is_some() && now.saturating_add(CLOCK_ERROR_MS) < shown {
                let codes = access.tickets.values_mut().chain(access.login_codes.values_mut());
                for code in codes.filter(|code| code.until > shown) {
                    code.doubted_at.get_or_insert(shown);
                }
            }
            // A link ends with its Grant, whichever route has ended that Grant.
            access.links.retain(|grant, _| !access.ending.contains(grant));
            access.prune_origins();
            access.check_size().map(|()| result)
        })
    }
}

impl Access {
    /// Whether `token` is that of a login from a code.
    pub(crate) fn has_login(&self, token: &TokenHash) -> bool {
        self.logins.values().any(|login| login.token.equals(token))
    }

    /// The login from a code that has this token.
    pub(crate) fn find_login(&self, token: &TokenHash) -> Option<LoggedIn> {
        let (name, login) = self.logins.iter().find(|(_, login)| login.token.equals(token))?;
        Some(LoggedIn { name: Some(name.clone()), role: login.role, token: *token })
    }

    pub(crate) fn is_hook(&self, token: &str) -> bool {
        self.hook.is_some_and(|hook| hook.matches(token.as_bytes()))
    }

    pub(crate) fn is_suspended(&self, grant: &str) -> bool {
        self.suspension.as_ref().is_some_and(|suspension| !suspension.except.contains(grant))
    }

    pub(crate) fn add_link(&mut self, link: Link, guest: Guest) {
        if self.guests.len() >= GUESTS_MAX
            && let Some(at) =
                self.guests.iter().position(|it| !self.links.contains_key(&it.reading))
        {
            self.guests.remove(at);
        }
        self.links.insert(guest.reading.clone(), link);
        self.guests.push(guest);
    }

    /// The guest that has got this Grant.
    pub(crate) fn guest(&self, grant: &str) -> Option<&Guest> {
        self.guests.iter().find(|it| it.reading == grant || it.commands.as_deref() == Some(grant))
    }

    pub(crate) fn grants_of_links(&self) -> impl Iterator<Item = &String> {
        let commands = self.links.keys().filter_map(|link| self.guest(link)?.commands.as_ref());
        self.links.keys().chain(commands)
    }

    fn check_size(&self) -> Result<(), Error> {
        let sizes = [
            ("logins", self.logins.len() + self.login_codes.len(), "`weft login --end NAME`"),
            ("partners", self.partners.len() + self.tickets.len(), "`weft invite NAME --end`"),
            ("links", self.links.len(), "`weft share DEVICE --link --end`"),
            ("hosts in its codes", self.hosts.len(), "an edit of access.toml"),
        ];
        let Some((what, _, remedy)) = sizes.into_iter().find(|(_, size, _)| *size > ENTRIES_MAX)
        else {
            return Ok(());
        };
        Err(Error::usage(format!("a site has at most {ENTRIES_MAX} {what}"))
            .next(format!("remove one with {remedy}")))
    }
}

impl OpenCode {
    /// Whether the code has expired by the `certain` time, or stems from a clock that was ahead of
    /// the one that is `shown` now. Such a code would stay open for as long as that lead.
    fn has_ended(&self, certain: u64, shown: u64) -> bool {
        self.until <= certain
            || self.doubted_at.is_some_and(|at| at > shown.saturating_add(CLOCK_ERROR_MS))
    }

    /// A code for an owner, without a balance.
    pub(crate) const fn new(secret: TokenHash, until: u64) -> Self {
        Self {
            secret,
            until,
            balance: 0,
            is_named: false,
            member: None,
            role: LoginRole::Owner,
            doubted_at: None,
        }
    }
}

/// Removes and returns the code with `secret`, and its name.
pub(crate) fn take_code(
    codes: &mut BTreeMap<String, OpenCode>,
    secret: &str,
) -> Result<(String, OpenCode), Error> {
    let found = codes.iter().find(|(_, code)| code.secret.matches(secret.as_bytes()));
    // An expired code stays in the file while the clock can be wrong.
    let now = machine_time().as_millis();
    let name = found.filter(|(_, code)| code.until > now).map(|(name, _)| name.clone());
    name.and_then(|name| codes.remove_entry(&name)).ok_or_else(|| {
        Error::new(ErrorKind::Refused, "the code was used or replaced, or has expired")
            .with_code("login")
            .next("ask the owner of the site for a new one")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_sample_is_read() {
        let text = include_str!("../../testing/compat/files/access.toml");
        let access: Access = toml::from_str(text).unwrap();
        assert!(access.ending.len() == 1 && access.hosts.contains("farm.example.org"));
        assert_eq!(access.logins["laptop"].created, 1_798_825_216_068);
        assert_eq!(access.login_codes["phone"].until, 1_798_826_115_764);
        assert_eq!(access.tickets["late"].balance, 100_000_000);
        let carrier = &access.partners["carrier"];
        assert!(carrier.is_paid && carrier.ticket.is_some());
        assert_eq!(carrier.card.readers.port, 23_024);
        assert_eq!(access.guest(&"2".repeat(64)).unwrap().name.as_deref(), Some("Weekend guest"));
    }

    #[test]
    fn the_sample_with_roles_is_read() {
        let text = include_str!("../../testing/compat/files/access-roles.toml");
        let access: Access = toml::from_str(text).unwrap();
        assert_eq!(access.logins["laptop"].role, LoginRole::Owner);
        assert_eq!(access.logins["night"].role, LoginRole::Viewer);
        assert_eq!(access.login_codes["fitter"].role, LoginRole::Operator);
        assert_eq!(Vec::from_iter(access.descendants("laptop")), ["laptop", "night"]);
        assert!(access.origins[1].is_ended);
    }

    #[test]
    fn only_guests_without_a_link_are_forgotten() {
        let mut access = Access::default();
        for number in 0..2 * GUESTS_MAX {
            let commands = Some(format!("switch-{number}"));
            let reading = format!("read-{number}");
            let guest = Guest { name: None, reading, commands };
            access.add_link(Link { secret: TokenHash::of(b"secret"), until: None }, guest);
            access.links.retain(|grant, _| grant == "read-0");
        }
        assert_eq!(access.guests.len(), GUESTS_MAX);
        assert_eq!(Vec::from_iter(access.grants_of_links()), ["read-0", "switch-0"]);
        assert!(access.guest("read-1").is_none());
    }
}
