//! Readers that sign with the owner's key: finds the login behind each signature.
//!
//! A login gets signatures of digests, which tell the site nothing about their purpose. So the site
//! remembers them, and recognises one when it arrives at the endpoint for readers.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use weft_api::machine_time;
use weft_core::address::Address;
use weft_gateway::hosted::{AccessRules, ReaderRequest, TokenGroup};
use weft_registry::TokenHash;
use weft_site_api::credentials::CredentialKind;

use super::{caller::LoggedIn, table};
use crate::site::Site;

/// Number of remembered signatures. An open session asks repeatedly, and so keeps its own.
const SIGNATURES_MAX: usize = 4_096;

/// The digests of the newest signatures that logins have asked for, the oldest first.
#[derive(Default)]
pub(crate) struct RecentSignatures(Mutex<VecDeque<(TokenHash, LoggedIn)>>);

/// The decisions of a site for its gateway.
pub(crate) struct GatewayRules(pub(crate) Arc<Site>);

impl RecentSignatures {
    pub(crate) fn add(&self, signature: &[u8], login: &LoggedIn) {
        let mut recent = self.0.lock();
        if recent.len() == SIGNATURES_MAX {
            recent.pop_front();
        }
        recent.push_back((TokenHash::of(signature), login.clone()));
    }

    fn find(&self, signature: &[u8]) -> Option<LoggedIn> {
        let digest = TokenHash::of(signature);
        let mut recent = self.0.lock();
        let at = recent.iter().rposition(|(known, _)| *known == digest)?;
        let (_, login) = recent.remove(at)?;
        recent.push_back((digest, login.clone()));
        Some(login)
    }
}

impl AccessRules for GatewayRules {
    fn is_open(&self, route: &str) -> bool {
        table::is_open(route)
    }

    fn admit(&self, request: &ReaderRequest<'_>) -> Option<String> {
        let site = &self.0;
        let Some(login) = site.signatures.find(request.signature) else {
            return Some(String::new());
        };
        let name = login.name.clone().unwrap_or_default();
        let admitted = match request.token_for {
            Some(device) => {
                let key = query_key(site, device, &name);
                let now = machine_time().as_millis();
                site.access.update(|it| it.record(&login, CredentialKind::Query, &key, now))
            }
            None => site.access.get().require_login(&login),
        };
        admitted.ok().map(|()| name)
    }

    fn note_use(&self, group: &TokenGroup) {
        let site = &self.0;
        if group.account.text(site.plan.kind) == site.owner {
            let key = query_key(site, group.device.address, &group.login);
            site.last_uses.note(CredentialKind::Query, &key, machine_time().as_millis());
        }
    }
}

/// The key of the query tokens that `login` has created for `device`, among the credentials.
pub(crate) fn query_key(site: &Site, device: Address, login: &str) -> String {
    format!("{}:{login}", device.text(site.plan.kind))
}
