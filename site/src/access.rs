//! Access: the logins, open codes and partners of a site, in `access.toml`.
//!
//! Invariants: the file has hashes, and no secret. A change is on disk before anybody sees it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use weft_client::host::machine_time;
use weft_registry::TokenHash;
use weft_sdk::{Error, ErrorKind, site::api::SiteCard};

use crate::folder::{Folder, read_optional, write_secret};

/// Maximum entries of each kind. A further one is refused. A node has at most 64 peers.
const ENTRIES_MAX: usize = 60;

/// Content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Access {
    /// Grants that count as ended at this site, and that the ledger may still have.
    pub(crate) ending: BTreeSet<String>,
    /// Whether the node's store is a copy that has not seen a new commit yet.
    pub(crate) is_behind: bool,
    /// Hosts that codes have named. The certificate keeps them.
    pub(crate) hosts: BTreeSet<String>,
    pub(crate) logins: BTreeMap<String, Login>,
    pub(crate) login_codes: BTreeMap<String, OpenCode>,
    pub(crate) tickets: BTreeMap<String, OpenCode>,
    pub(crate) partners: BTreeMap<String, Partner>,
    /// Set from a restore until the owner confirms the Grants.
    pub(crate) suspension: Option<Suspension>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    pub(crate) token: TokenHash,
    pub(crate) created: u64,
}

/// A ticket or a login code that nobody has used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OpenCode {
    pub(crate) secret: TokenHash,
    pub(crate) until: u64,
    pub(crate) balance: u64,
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

/// The file, with its content in memory.
pub(crate) struct AccessStore {
    path: PathBuf,
    content: watch::Sender<Arc<Access>>,
    writing: Mutex<()>,
}

impl AccessStore {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        let path = folder.access();
        let text = read_optional(&path)?.unwrap_or_default();
        let content = toml::from_str::<Access>(&text).map_err(|error| {
            Error::usage(format!("cannot read {}: {}", path.display(), error.message()))
                .next("correct the file, or restore a backup")
        })?;
        Ok(Self { path, content: watch::Sender::new(content.into()), writing: Mutex::default() })
    }

    pub(crate) fn get(&self) -> Arc<Access> {
        self.content.borrow().clone()
    }

    /// Calls `read` while no change can begin.
    pub(crate) fn with_latest(&self, read: impl FnOnce(&Access)) {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        read(&self.get());
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Access>> {
        self.content.subscribe()
    }

    /// Applies `change`, which sees no expired code. After an error, nothing has changed.
    pub(crate) fn update<T>(
        &self,
        change: impl FnOnce(&mut Access) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let before = self.get();
        let mut access = Access::clone(&before);
        let now = machine_time().as_millis();
        access.tickets.retain(|_, code| code.until > now);
        access.login_codes.retain(|_, code| code.until > now);
        let result = change(&mut access)?;
        access.check_size()?;
        if access != *before {
            write_secret(&self.path, &toml::to_string_pretty(&access).map_err(Error::failed)?)?;
            self.content.send_replace(access.into());
        }
        Ok(result)
    }
}

impl Access {
    /// Whether `token` is that of a login from a code.
    pub(crate) fn has_login(&self, token: &TokenHash) -> bool {
        self.logins.values().any(|login| login.token.equals(token))
    }

    pub(crate) fn is_suspended(&self, grant: &str) -> bool {
        self.suspension.as_ref().is_some_and(|suspension| !suspension.except.contains(grant))
    }

    /// The partners that have joined with a ticket of this site.
    pub(crate) fn invited(&self) -> impl Iterator<Item = (&String, &Partner)> {
        self.partners.iter().filter(|(_, partner)| partner.ticket.is_some())
    }

    pub(crate) fn partner(&self, name: &str) -> Result<&Partner, Error> {
        self.partners.get(name).ok_or_else(|| {
            let next = match self.tickets.contains_key(name) {
                true => "wait until it has run `weft up --join TICKET`".to_owned(),
                false => format!("invite it with `weft invite {name}`; `weft invite` lists all"),
            };
            Error::new(ErrorKind::NotFound, format!("the site has no partner {name:?}")).next(next)
        })
    }

    fn check_size(&self) -> Result<(), Error> {
        let sizes = [
            ("logins", self.logins.len() + self.login_codes.len(), "`weft login --end NAME`"),
            ("partners", self.partners.len() + self.tickets.len(), "`weft invite NAME --end`"),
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

/// Removes and returns the code with `secret`, and its name.
pub(crate) fn take_code(
    codes: &mut BTreeMap<String, OpenCode>,
    secret: &str,
) -> Result<(String, OpenCode), Error> {
    let found = codes.iter().find(|(_, code)| code.secret.matches(secret.as_bytes()));
    let name = found.map(|(name, _)| name.clone());
    name.and_then(|name| codes.remove_entry(&name)).ok_or_else(|| {
        Error::new(ErrorKind::Refused, "the code was used or replaced, or has expired")
            .with_code("login")
            .next("ask the owner of the site for a new one")
    })
}
