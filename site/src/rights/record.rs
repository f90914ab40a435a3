//! Record of devices: the content of `rights.toml`, and the rule by which a right covers a device.
//!
//! A name gets a *new* device when it first appears, when its claim passes to another device or
//! owner, when 0.4.0 has reused it, and when a removed device returns without the owner's request.
//!
//! Invariant: a right that is older than a device covers it only after [`Record::inherit`].

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Not,
    sync::OnceLock,
};

use serde::{Deserialize, Serialize};
use weft_registry::{Claim, Claims, Profiles, Registry, TokenHash};
use weft_site_api::rights::RightKind;

use crate::state_file::State;

/// Maximum number of editions of the query tokens for all devices. The oldest one then ends.
const EDITIONS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Record {
    /// The time of the newest addition, in ms. It never goes back, and is 0 only without a file.
    pub(super) clock: u64,
    pub(super) devices: BTreeMap<String, KnownDevice>,
    /// Each value of the clock at which a query token for all devices was issued.
    pub(super) editions: BTreeSet<u64>,
    #[serde(skip)]
    by_address: AddressIndex,
}

/// The names that have each claim, from the first lookup on. A query of all devices looks each one
/// up. The index follows from the record, so it is neither copied nor compared.
#[derive(Debug, Default)]
struct AddressIndex(OnceLock<BTreeMap<String, Vec<String>>>);

impl Clone for AddressIndex {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for AddressIndex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for AddressIndex {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct KnownDevice {
    /// The clock at its addition; 0 for a device that is older than the file.
    pub(super) added: u64,
    /// The ledger time of its addition, in ms, for a comparison with that of a Grant.
    added_on_ledger: u64,
    /// Whether it has taken over the claim of a removed device.
    #[serde(skip_serializing_if = "Not::not")]
    is_successor: bool,
    /// For a successor: the time of the machine at its addition, in ms, which the clock can exceed.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) taken_over: u64,
    #[serde(skip_serializing_if = "Not::not")]
    is_removed: bool,
    /// The number of reuses of its name, as `profiles.toml` had it last.
    #[serde(skip_serializing_if = "is_zero")]
    reuses: u64,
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

const fn is_zero(number: &u64) -> bool {
    *number == 0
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
    pub(super) fn exceptions(&self) -> BTreeMap<&'static str, Vec<String>> {
        let lists = [
            ("withheld_tokens", &self.withheld_tokens),
            ("inherited_grants", &self.inherited_grants),
        ];
        let filled = lists.into_iter().filter(|(_, list)| !list.is_empty());
        filled.map(|(name, list)| (name, list.iter().cloned().collect())).collect()
    }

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
    pub(super) fn begin(&mut self, registry: &Registry, profiles: &Profiles, claims: &Claims) {
        self.see_entries(registry, profiles);
        self.see_claims(claims);
        self.clock = 1;
    }

    /// Follows the registry. Returns the names with a new device, for [`Self::add`].
    pub(super) fn see_entries(&mut self, registry: &Registry, profiles: &Profiles) -> Vec<String> {
        let mut new = Vec::new();
        let mut gone = std::mem::take(&mut self.devices);
        for (name, entry) in &registry.devices {
            let known = gone.remove(name.as_str());
            let reuses = profiles.of(name).reuses;
            let is_new = known.as_ref().is_none_or(|known| {
                let has_returned = known.is_removed && entry.enabled && !known.is_expected;
                // A removal and an addition between two looks leave only this trace.
                has_returned || reuses > known.reuses
            });
            let mut device = known.unwrap_or_default();
            // A damaged `profiles.toml` reads as 0, and its repair must not look like a reuse.
            device.reuses = device.reuses.max(reuses);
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
        self.by_address = AddressIndex::default();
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
        // The clock always rises, or a token from before the addition could cover the device after
        // a step back of the machine's time.
        self.clock = addition.time.max(self.clock + 1);
        let device = self.devices.entry(name.to_owned()).or_default();
        device.added = self.clock;
        device.added_on_ledger = addition.ledger_time;
        // The owner has extended these Grants to the earlier device with this name.
        device.inherited_grants.clear();
        if device.is_successor {
            device.taken_over = addition.time;
        }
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
                let Some(claim) = device.claim.clone() else { return };
                for other in self.names_at(&claim.address).to_vec() {
                    if let Some(named) = self.devices.get_mut(&other)
                        && named.claim.as_ref() == Some(&claim)
                    {
                        named.inherited_grants.insert(right.to_owned());
                    }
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

    pub(super) fn issue_edition(&mut self) -> u64 {
        self.editions.insert(self.clock);
        if self.editions.len() > EDITIONS_MAX {
            self.editions.pop_first();
        }
        self.clock
    }

    pub(super) fn token_covers(&self, token: &str, name: &str) -> bool {
        self.devices.get(name).is_none_or(|device| !device.withheld_tokens.contains(token))
    }

    pub(super) fn edition_covers(&self, edition: u64, address: &str) -> bool {
        self.names_of(address).all(|device| device.added <= edition)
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
        self.names_at(address).iter().filter_map(|name| self.devices.get(name))
    }

    fn names_at(&self, address: &str) -> &[String] {
        let index = self.by_address.0.get_or_init(|| {
            let mut index = BTreeMap::<_, Vec<_>>::new();
            for (name, device) in &self.devices {
                if let Some(claim) = &device.claim {
                    index.entry(claim.address.clone()).or_default().push(name.clone());
                }
            }
            index
        });
        index.get(address).map_or(&[], Vec::as_slice)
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
