//! Record of devices: the content of `rights.toml`, and the rule by which a right covers a device.
//!
//! A name gets a *new* device when it first appears, when its claim passes to another device or
//! owner, and when a removed device returns without the owner's request.
//!
//! Invariant: a right that is older than a device covers it only after [`Record::inherit`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_registry::{Claim, Claims, Registry, TokenHash};
use weft_sdk::site::rights::RightKind;

use crate::state_file::State;

/// Maximum number of query tokens for all devices. The oldest one then opens no later device.
const WIDE_TOKENS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Record {
    /// The time of the newest addition, in ms. It never goes back, and is 0 only without a file.
    pub(super) clock: u64,
    pub(super) devices: BTreeMap<String, KnownDevice>,
    /// For the digest of each query token for all devices: the clock at its last issue.
    wide_tokens: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct KnownDevice {
    /// The clock at its addition; 0 for a device that is older than the file.
    pub(super) added: u64,
    /// The ledger time of its addition, in ms, for a comparison with that of a Grant.
    added_on_ledger: u64,
    /// Whether it has taken over the claim of a removed device.
    is_successor: bool,
    is_removed: bool,
    /// Whether the owner has announced its return, for the next version of the registry.
    #[serde(skip)]
    is_expected: bool,
    /// The names of the reader tokens that leave it out.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    withheld_tokens: BTreeSet<String>,
    /// The ids of the earlier Grants that cover it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    inherited_grants: BTreeSet<String>,
    claim: Option<Claim>,
}

/// The state of the site when a device is added.
pub(super) struct Addition {
    pub(super) time: u64,
    pub(super) ledger_time: u64,
    /// The name of each reader token, with its patterns.
    pub(super) tokens: Vec<(String, Vec<String>)>,
}

/// The parts of a Grant that decide whether it is older than a device.
pub(super) struct GrantTerms {
    pub(super) id: String,
    pub(super) created: u64,
    pub(super) is_for_all_devices: bool,
}

impl KnownDevice {
    fn is_covered_by(&self, grant: &GrantTerms) -> bool {
        let is_for_this_device = !grant.is_for_all_devices && !self.is_successor;
        is_for_this_device
            || grant.created > self.added_on_ledger
            || self.inherited_grants.contains(&grant.id)
    }
}

impl State for Record {}

impl Record {
    /// Takes the present devices as those for which all present rights were given.
    pub(super) fn begin(&mut self, registry: &Registry, claims: &Claims) {
        self.see_entries(registry);
        self.see_claims(claims);
        self.clock = 1;
    }

    /// Follows the registry. Returns the names with a new device, for [`Self::add`].
    pub(super) fn see_entries(&mut self, registry: &Registry) -> Vec<String> {
        let mut new = Vec::new();
        let mut gone = std::mem::take(&mut self.devices);
        for (name, entry) in &registry.devices {
            let known = gone.remove(name.as_str());
            let is_new =
                known.as_ref().is_none_or(|it| it.is_removed && entry.enabled && !it.is_expected);
            let mut device = known.unwrap_or_default();
            if is_new {
                device.is_successor |= device.claim.is_some();
                new.push(name.to_string());
            }
            device.is_expected = false;
            device.is_removed =
                !entry.enabled && (device.is_removed || entry.token == TokenHash::UNKNOWN);
            self.devices.insert(name.to_string(), device);
        }
        // A device with a claim can log in with its key, so it needs no entry.
        self.devices.extend(gone.into_iter().filter(|(_, device)| device.claim.is_some()));
        new
    }

    /// As [`Self::see_entries`], for the claims. The first claim of a device leaves it the same.
    pub(super) fn see_claims(&mut self, claims: &Claims) -> Vec<String> {
        let mut new = Vec::new();
        for (name, device) in &mut self.devices {
            let claim = name.parse().ok().and_then(|name| claims.devices.get(&name)).cloned();
            if device.claim.is_some() && device.claim != claim {
                new.push(name.clone());
            }
            device.claim = claim;
        }
        for (name, claim) in &claims.devices {
            if !self.devices.contains_key(name.as_str()) {
                let device = KnownDevice { claim: Some(claim.clone()), ..KnownDevice::default() };
                self.devices.insert(name.to_string(), device);
                new.push(name.to_string());
            }
        }
        new
    }

    /// Leaves the new device `name` out of all present tokens and Grants.
    pub(super) fn add(&mut self, name: &str, addition: &Addition) {
        self.clock = addition.time.max(self.clock + 1);
        let device = self.devices.entry(name.to_owned()).or_default();
        device.added = self.clock;
        device.added_on_ledger = addition.ledger_time;
        device.inherited_grants.clear();
        let tokens = addition.tokens.iter();
        let reaching = tokens.filter(|(_, patterns)| patterns.iter().any(|it| reaches(it, name)));
        device.withheld_tokens = reaching.map(|(token, _)| token.clone()).collect();
    }

    /// Lets a removed device return as the same one.
    pub(super) fn expect_return(&mut self, name: &str) {
        if let Some(device) = self.devices.get_mut(name) {
            device.is_expected = device.is_removed;
        }
    }

    /// Extends the token with the name `right`, or the Grant with that id, to a device.
    pub(super) fn inherit(&mut self, name: &str, kind: RightKind, right: &str) {
        let Some(device) = self.devices.get_mut(name) else { return };
        match kind {
            RightKind::Token => {
                device.withheld_tokens.remove(right);
            }
            RightKind::Grant => {
                let claim = device.claim.clone();
                for named in self.devices.values_mut().filter(|it| it.claim == claim) {
                    named.inherited_grants.insert(right.to_owned());
                }
            }
            // The sales keep their own exceptions, and nothing else is withheld.
            _ => {}
        }
    }

    /// A new reader token covers all present devices, also with the name of an earlier token.
    pub(super) fn add_token(&mut self, token: &str) {
        for device in self.devices.values_mut() {
            device.withheld_tokens.remove(token);
        }
    }

    pub(super) fn add_wide_token(&mut self, digest: String) {
        self.wide_tokens.insert(digest, self.clock);
        if self.wide_tokens.len() > WIDE_TOKENS_MAX {
            let oldest = self.wide_tokens.iter().min_by_key(|(_, clock)| **clock);
            let oldest = oldest.map(|(digest, _)| digest.clone()).unwrap_or_default();
            self.wide_tokens.remove(&oldest);
        }
    }

    pub(super) fn token_covers(&self, token: &str, name: &str) -> bool {
        self.devices.get(name).is_none_or(|device| !device.withheld_tokens.contains(token))
    }

    pub(super) fn wide_token_covers(&self, digest: &str, address: &str) -> bool {
        let issued = self.wide_tokens.get(digest).copied().unwrap_or_default();
        self.names_of(address).all(|device| device.added <= issued)
    }

    pub(super) fn grant_covers(&self, grant: &GrantTerms, address: &str) -> bool {
        self.names_of(address).all(|device| device.is_covered_by(grant))
    }

    pub(super) fn grant_covers_all(&self, grant: &GrantTerms) -> bool {
        self.devices.values().all(|device| device.is_covered_by(grant))
    }

    /// The last time at which a new device took over the claim with this address.
    pub(super) fn succession(&self, address: &str) -> Option<u64> {
        self.names_of(address).filter(|device| device.is_successor).map(|device| device.added).max()
    }

    /// A device that has got a further name keeps the records of its earlier ones.
    fn names_of(&self, address: &str) -> impl Iterator<Item = &KnownDevice> {
        let is_at = move |claim: &Claim| claim.address == address;
        self.devices.values().filter(move |device| device.claim.as_ref().is_some_and(is_at))
    }
}

/// Whether a name or pattern can match a present or later stream of `device`.
pub(crate) fn reaches(pattern: &str, device: &str) -> bool {
    let level = pattern.split('/').next().unwrap_or_default();
    match level.split_once('*') {
        // The star can stand for the rest of the name of the device, and for further levels.
        Some((prefix, _)) => device.starts_with(prefix),
        None => [device, "+", "#"].contains(&level),
    }
}
