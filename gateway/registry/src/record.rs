//! Device records: all that the registry and its companion files hold about one name.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    path::Path,
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    Claim, Claims, Commands, Device, DeviceCommands, DeviceName, InputSettings, Inputs, Partner,
    PrivateDevices, Profiles, Quota, Registry, RegistryError, Report, Reports, Retention,
    Retentions, TokenHash, TraceSettings,
};

/// One device of a gateway. The record has no token or seed, and no hash of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRecord {
    /// Name of the device.
    pub name: DeviceName,
    /// Entry of the registry; `None` for a device without a stored device token.
    pub entry: Option<EntrySettings>,
    /// Whether the readings stay at the gateway.
    pub private: bool,
    /// The Device on the ledger that the name stands for.
    pub claim: Option<Claim>,
    /// Time field, topic rules and reply.
    pub input: InputSettings,
    /// Reports to agreements, by stream.
    pub reports: BTreeMap<String, Report>,
    /// For a company: its partners.
    pub partners: BTreeMap<DeviceName, Partner>,
    /// For a company: the streams that it follows, by the name of their source.
    pub sources: BTreeMap<DeviceName, String>,
    /// For a private device: its retention and its erased spans, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// For a claimed device: the commands that its present owner has defined, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commands: Option<DeviceCommands>,
    /// The name for people, if it differs from `name`.
    #[serde(default)]
    pub shown_name: Option<String>,
    /// Whether the device is removed: disabled, without a token, and hidden in lists.
    #[serde(default)]
    pub removed: bool,
    /// Whether the device is public now, and was private before.
    #[serde(default)]
    pub was_private: bool,
    /// Whether the device is private now, and was public before.
    #[serde(default)]
    pub was_public: bool,
}

impl DeviceRecord {
    /// Whether the gateway can have private readings of the device.
    pub const fn has_private_readings(&self) -> bool {
        self.private || self.was_private
    }
}

/// A registry entry without the hash of its token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntrySettings {
    /// Whether the operator admits the device. The ledger can still block a claimed device.
    pub enabled: bool,
    /// Whether readings are batched.
    pub batch: bool,
    /// Daily quota.
    pub quota: Quota,
}

/// Records in the order of their names.
#[derive(Debug, Serialize, Deserialize)]
pub struct DevicePage {
    /// The records.
    pub devices: Vec<DeviceRecord>,
    /// The name after which the next page begins; `None` for the last page.
    pub next: Option<DeviceName>,
}

/// Content of all device files.
#[derive(Debug)]
pub struct DeviceFiles {
    registry: Arc<Registry>,
    claims: Arc<Claims>,
    commands: Commands,
    private: BTreeSet<DeviceName>,
    profiles: Profiles,
    inputs: Arc<Inputs>,
    reports: Reports,
    retentions: Retentions,
    trace: TraceSettings,
}

impl DeviceFiles {
    /// Reads `registry` and the files beside it.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        Ok(Self {
            registry: Registry::load_shared(registry)?,
            claims: Claims::load_shared(registry)?,
            commands: Commands::load(registry)?,
            private: PrivateDevices::load(registry)?.map(|file| file.devices).unwrap_or_default(),
            profiles: Profiles::load(registry)?,
            inputs: Inputs::load_shared(registry)?,
            reports: Reports::load(registry)?,
            retentions: Retentions::load(registry)?,
            trace: TraceSettings::load(registry)?,
        })
    }

    /// Returns the record of `name`; `None` if no file has that name.
    pub fn record(&self, name: &DeviceName) -> Option<DeviceRecord> {
        let record = self.join(name);
        let is_known = record.entry.is_some()
            || record.claim.is_some()
            || record.private
            || !record.reports.is_empty()
            || self.inputs.devices.contains_key(name);
        is_known.then_some(record)
    }

    /// Returns up to `limit` records whose names follow `after`.
    pub fn page(&self, after: Option<&DeviceName>, limit: usize) -> DevicePage {
        let names = self.names();
        let mut later = names.iter().filter(|name| Some(*name) > after);
        let devices = Vec::from_iter(later.by_ref().take(limit).map(|name| self.join(name)));
        let next = later.next().and(devices.last()).map(|last| last.name.clone());
        DevicePage { devices, next }
    }

    /// Returns the name of each record, for a caller that needs only some of the records.
    pub fn names(&self) -> BTreeSet<DeviceName> {
        let streams = self.reports.streams.keys();
        let reporting = streams.filter_map(|stream| stream.split_once('/')?.0.parse().ok());
        let listed = self.registry.devices.keys().chain(self.claims.devices.keys());
        let listed = listed.chain(&self.private).chain(self.inputs.devices.keys());
        listed.cloned().chain(reporting).collect()
    }

    /// Returns the hash of the token of `name`, which its record lacks.
    pub fn token_hash(&self, name: &DeviceName) -> Option<TokenHash> {
        self.registry.devices.get(name).map(|entry| entry.token)
    }

    /// Returns at least each name whose record or token differs from that in `old`.
    pub fn changed_since(&self, old: &Self) -> BTreeSet<DeviceName> {
        // These keys are no names of devices, or one entry concerns several devices.
        if self.reports != old.reports || self.trace != old.trace {
            return self.names().into_iter().chain(old.names()).collect();
        }
        let mut names = differing(&self.registry.devices, &old.registry.devices);
        names.extend(differing(&self.claims.devices, &old.claims.devices));
        names.extend(differing(&self.commands.devices, &old.commands.devices));
        names.extend(differing(&self.profiles.devices, &old.profiles.devices));
        names.extend(differing(&self.inputs.devices, &old.inputs.devices));
        names.extend(differing(&self.retentions.devices, &old.retentions.devices));
        names.extend(self.private.symmetric_difference(&old.private).cloned());
        names
    }

    fn join(&self, name: &DeviceName) -> DeviceRecord {
        let settings =
            |&Device { enabled, batch, quota, .. }| EntrySettings { enabled, batch, quota };
        let claim = self.claims.devices.get(name);
        let company = claim.and_then(|claim| self.trace.company(name, claim));
        let sources = company.into_iter().flat_map(|company| &company.sources);
        let prefix = format!("{name}/");
        let later = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let reports = self.reports.streams.range::<str, _>(later);
        let reports = reports.take_while(|(stream, _)| stream.starts_with(&prefix));
        let entry = self.registry.devices.get(name).map(settings);
        let private = self.private.contains(name);
        let profile = self.profiles.of(name);
        DeviceRecord {
            name: name.clone(),
            entry,
            private,
            shown_name: profile.shown_name,
            // An earlier program can have enabled the entry. A device that can send is not hidden.
            removed: profile.removed && entry.is_some_and(|entry| !entry.enabled),
            was_private: profile.was_private && !private,
            was_public: profile.was_public && private,
            claim: claim.cloned(),
            input: self.inputs.devices.get(name).cloned().unwrap_or_default(),
            reports: reports.map(|(stream, report)| (stream.clone(), report.clone())).collect(),
            partners: company.map(|company| company.partners.clone()).unwrap_or_default(),
            retention: claim.and_then(|claim| self.retentions.of(name, claim)).cloned(),
            commands: claim.and_then(|claim| self.commands.of(name, claim)).cloned(),
            sources: sources.map(|(name, source)| (name.clone(), source.stream.clone())).collect(),
        }
    }
}

fn differing<V: PartialEq>(
    new: &BTreeMap<DeviceName, V>,
    old: &BTreeMap<DeviceName, V>,
) -> BTreeSet<DeviceName> {
    if new == old {
        return BTreeSet::new();
    }
    let changed = new.iter().filter(|(name, value)| old.get(name) != Some(value));
    let gone = old.keys().filter(|name| !new.contains_key(name));
    changed.map(|(name, _)| name).chain(gone).cloned().collect()
}
