//! Origins: the login that has created each credential, so that both can end together.
//!
//! Invariant: an ended login creates nothing. One change of the file checks and records.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use weft_sdk::Error;
use weft_site_api::credentials::CredentialKind;

use super::{Access, Login, caller::LoggedIn};
use crate::api::no_login;

/// A credential that a login has created. Those of the users of the folder have no origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Origin {
    pub(crate) kind: CredentialKind,
    /// A name; the Grant of a link or a share; device and login of query tokens.
    pub(crate) key: String,
    pub(crate) creator: String,
    pub(crate) created: u64,
    /// Set for a token of the node or the gateway, until the site has removed it there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_ended: bool,
}

impl Access {
    /// Fails if the login of a request has ended since the front has checked it.
    pub(crate) fn require_login(&self, login: &LoggedIn) -> Result<(), Error> {
        if login.name.is_some() && !self.has_login(&login.token) {
            return Err(no_login("the login has ended"));
        }
        Ok(())
    }

    /// Notes that `login` has created a credential, which replaces an earlier one with its key.
    pub(crate) fn record(
        &mut self,
        login: &LoggedIn,
        kind: CredentialKind,
        key: &str,
        now: u64,
    ) -> Result<(), Error> {
        self.require_login(login)?;
        self.forget_origins(kind, key);
        if let Some(creator) = login.name.clone() {
            let key = key.to_owned();
            self.origins.push(Origin { kind, key, creator, created: now, is_ended: false });
        }
        Ok(())
    }

    pub(crate) fn origin(&self, kind: CredentialKind, key: &str) -> Option<&Origin> {
        self.origins.iter().find(|origin| origin.kind == kind && origin.key == key)
    }

    pub(crate) fn forget_origins(&mut self, kind: CredentialKind, key: &str) {
        self.origins.retain(|origin| origin.kind != kind || origin.key != key);
    }

    /// Whether a login has this name, or has had it and has left credentials.
    pub(crate) fn knows_login(&self, name: &str) -> bool {
        self.logins.contains_key(name) || self.origins.iter().any(|it| it.creator == name)
    }

    /// Stores the login that the code `name` gives. An earlier login of that name ends with its
    /// credentials, because its device may be lost, unless that login itself has made the code.
    pub(crate) fn add_login(&mut self, name: &str, login: Login) {
        let mut origin = self.origin(CredentialKind::Code, name).cloned();
        let earlier = self.origin(CredentialKind::Login, name).cloned();
        self.forget_origins(CredentialKind::Code, name);
        let code_creator = origin.as_ref().map(|origin| origin.creator.clone());
        if code_creator.as_deref() == Some(name) {
            origin = earlier;
        } else if self.logins.contains_key(name) {
            if let Some(creator) = &code_creator {
                // Otherwise the login that has made the code could end with the one that it
                // replaces.
                self.detach(creator, name);
            }
            self.end_login(name);
        }
        self.forget_origins(CredentialKind::Login, name);
        self.origins.extend(origin.map(|it| Origin { kind: CredentialKind::Login, ..it }));
        self.logins.insert(name.to_owned(), login);
    }

    /// Keeps `login` from ending with `ancestor`, which may have created it or its creator.
    fn detach(&mut self, login: &str, ancestor: &str) {
        if self.descendants(ancestor).contains(login) {
            self.forget_origins(CredentialKind::Login, login);
        }
    }

    /// Ends a login, the logins that it has led to, and their credentials. Device tokens, shares
    /// and alarm rules stay, because sensors, partners and alarms would fail without a warning.
    pub(crate) fn end_login(&mut self, name: &str) {
        let ended = self.descendants(name);
        self.logins.retain(|name, _| !ended.contains(name));
        let mut origins = std::mem::take(&mut self.origins);
        for origin in origins.iter_mut().filter(|origin| ended.contains(&origin.creator)) {
            match origin.kind {
                CredentialKind::Code => drop(self.login_codes.remove(&origin.key)),
                CredentialKind::Ticket => drop(self.tickets.remove(&origin.key)),
                CredentialKind::Link => self.end_link(&origin.key),
                CredentialKind::Hook => self.hook = None,
                // These tokens are in the stores of node and gateway. The mark lets a later start
                // finish their removal.
                CredentialKind::Reader | CredentialKind::Query => origin.is_ended = true,
                CredentialKind::Login
                | CredentialKind::Share
                | CredentialKind::Device
                | CredentialKind::Alarm
                | CredentialKind::Receiver
                | CredentialKind::Schedule => {}
            }
        }
        self.origins = origins;
    }

    /// `reading` is the Grant to read.
    pub(crate) fn end_link(&mut self, reading: &str) {
        let commands = self.guest(reading).and_then(|guest| guest.commands.clone());
        self.ending.extend(commands.into_iter().chain([reading.to_owned()]));
        self.links.remove(reading);
    }

    /// The login `name`, the logins that it has created, those that these have created, and so on.
    pub(crate) fn descendants(&self, name: &str) -> BTreeSet<String> {
        let mut found = BTreeSet::from([name.to_owned()]);
        let logins = self.origins.iter().filter(|origin| origin.kind == CredentialKind::Login);
        while let Some(child) =
            logins.clone().find(|it| found.contains(&it.creator) && !found.contains(&it.key))
        {
            found.insert(child.key.clone());
        }
        found
    }

    /// Forgets the origins of the credentials that this file has lost.
    pub(super) fn prune_origins(&mut self) {
        let mut origins = std::mem::take(&mut self.origins);
        let creators = BTreeSet::from_iter(origins.iter().map(|origin| origin.creator.clone()));
        origins.retain(|Origin { kind, key, .. }| match kind {
            // A login that has logged out still connects its creator with its credentials.
            CredentialKind::Login => self.logins.contains_key(key) || creators.contains(key),
            CredentialKind::Code => self.login_codes.contains_key(key),
            CredentialKind::Ticket => self.tickets.contains_key(key),
            CredentialKind::Link => self.links.contains_key(key),
            CredentialKind::Hook => self.hook.is_some(),
            CredentialKind::Share => !self.ending.contains(key),
            CredentialKind::Reader
            | CredentialKind::Query
            | CredentialKind::Device
            | CredentialKind::Alarm
            | CredentialKind::Receiver
            | CredentialKind::Schedule => true,
        });
        self.origins = origins;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use weft_registry::TokenHash;
    use weft_site_api::credentials::LoginRole;

    use super::*;
    use crate::access::OpenCode;

    /// The empty name stands for a user of the folder.
    fn caller(access: &Access, name: &str) -> LoggedIn {
        let token = access.logins.get(name).map_or(TokenHash::UNKNOWN, |login| login.token);
        let name = (!name.is_empty()).then(|| name.to_owned());
        LoggedIn { name, role: LoginRole::Owner, token }
    }

    fn issue(access: &mut Access, by: &str, name: &str) -> Result<(), Error> {
        access.record(&caller(access, by), CredentialKind::Code, name, 1)?;
        access.login_codes.insert(name.to_owned(), OpenCode::new(TokenHash::UNKNOWN, u64::MAX));
        Ok(())
    }

    fn log_in(access: &mut Access, by: &str, name: &str) -> Result<(), Error> {
        issue(access, by, name)?;
        access.login_codes.remove(name);
        let token = TokenHash::of(format!("{name} after {access:?}").as_bytes());
        access.add_login(name, Login { token, created: 1, role: LoginRole::Owner });
        access.prune_origins();
        Ok(())
    }

    proptest! {
        /// Login `n` is created by an earlier one, and creates the code `n`. Some log out.
        #[test]
        fn exactly_the_credentials_that_a_login_has_led_to_end_with_it(
            parents in prop::collection::vec((any::<prop::sample::Index>(), any::<bool>()), 1..12),
            ended: prop::sample::Index,
        ) {
            let mut access = Access::default();
            let mut names = vec![String::new()];
            let mut creators = BTreeMap::new();
            for (number, (parent, _)) in parents.iter().enumerate() {
                let name = format!("login-{number}");
                let parent = parent.get(&names).clone();
                log_in(&mut access, &parent, &name).unwrap();
                issue(&mut access, &name, &format!("code-of-{name}")).unwrap();
                creators.insert(name.clone(), parent);
                names.push(name);
            }
            let logins = names.split_off(1);
            for (name, _) in logins.iter().zip(&parents).filter(|(_, (_, logs_out))| *logs_out) {
                access.logins.remove(name);
                access.prune_origins();
            }
            let before = access.clone();
            let ended = ended.get(&logins);
            access.end_login(ended);
            for name in &logins {
                let mut line = std::iter::successors(Some(name), |name| creators.get(*name));
                let stays = !line.any(|ancestor| ancestor == ended);
                let was_logged_in = before.logins.contains_key(name);
                prop_assert_eq!(access.logins.contains_key(name), stays && was_logged_in);
                let code = format!("code-of-{name}");
                prop_assert_eq!(access.login_codes.contains_key(&code), stays);
            }
        }
    }

    #[test]
    fn an_ended_login_creates_nothing() {
        let mut access = Access::default();
        log_in(&mut access, "", "laptop").unwrap();
        let in_flight = caller(&access, "laptop");
        access.end_login("laptop");
        assert!(access.record(&in_flight, CredentialKind::Reader, "late", 1).is_err());
    }

    #[test]
    fn a_replaced_login_takes_its_credentials_along_but_not_the_login_that_replaces_it() {
        let mut access = Access::default();
        log_in(&mut access, "", "laptop").unwrap();
        log_in(&mut access, "laptop", "phone").unwrap();
        issue(&mut access, "laptop", "spare").unwrap();

        log_in(&mut access, "laptop", "laptop").unwrap();
        assert!(access.login_codes.contains_key("spare"), "the login has only renewed itself");
        log_in(&mut access, "phone", "laptop").unwrap();
        assert!(access.login_codes.is_empty());
        assert_eq!(Vec::from_iter(access.logins.keys()), ["laptop", "phone"]);
    }
}
