//! Changes of one device, for the management routes of a gateway and for offline editing.
//!
//! A change can also define or remove the commands of a claimed device, set its offline limit,
//! replace some of its daily limits, set the retention of a private device, or erase a span of its
//! readings. Errors have the codes that the management routes send.
//!
//! Invariant: a refused change writes no file, and the repeat of a change has no further effect.
//! The caller chooses each device token, so a lost answer loses no secret.
//!
//! A change reads only the files that it needs. So a damaged `trace.toml` keeps no device enabled.

mod new_entry;
mod privacy;
mod profile;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use weft_core::agreement::{FUEL_MAX, Selector};
use weft_core::digest::BodyId;
use weft_core::time::Time;
use weft_core::tx::StreamName;

use crate::{
    Claim, Claims, CommandDefinition, CommandName, Commands, Device, DeviceCommands, DeviceName,
    ErasedSpan, InputSettings, Inputs, Partner, PrivateDevices, Profile, Profiles, Quota,
    Registrar, Registry, RegistryError, Report, Reports, Retention, Retentions, Token, TokenHash,
    TraceSettings, parse_address,
};
use profile::{forget_removed, is_known};

pub use self::{
    new_entry::{NamedEntry, NewEntry, add_claims, add_entries},
    privacy::PrivacyChange,
    profile::{ProfileChange, check_shown_name},
};

/// Change of a device. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DeviceChange {
    /// Enables or disables the entry. An enabled device is no longer removed.
    pub enabled: Option<bool>,
    /// Replaces the device token.
    pub token: Option<Token>,
    /// Replaces each input setting that has a value here, and adds to the lists of topics and tags.
    pub input: Option<InputSettings>,
    /// Removes the input settings that `input` does not repeat, other than `keep_levels`.
    pub reset_input: bool,
    /// Links the name to a Device on the ledger. The device token of an earlier owner ends.
    pub claim: Option<Claim>,
    /// Frees the name of a sold or retired Device. Its device token ends, and a removed device
    /// loses its entry.
    pub reset_claim: bool,
    /// Starts the report of each stream, or stops it with `None`.
    pub reports: BTreeMap<String, Option<Report>>,
    /// Adds or replaces partners of a company.
    pub partners: BTreeMap<DeviceName, Partner>,
}

impl DeviceChange {
    /// Changes the device `name` in the files of `registry`, durably.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        // The lock would create a file beside a registry that does not exist.
        if self.needs_entry() && !registry.exists() {
            Registry::load(registry)?;
            return Err(ChangeError::unknown(registry, name));
        }
        let mut registrar = Registrar::open(registry)?;
        let (claims, has_new_owner) = self.plan_claims(registry, name)?;
        let entry = self.plan_entry(registry, name, &registrar.registry, has_new_owner)?;
        let inputs = self.plan_inputs(registry, name, &registrar.registry)?;
        let reports = self.plan_reports(registry, name)?;
        let trace = self.plan_trace(registry, name, claims.as_ref())?;
        if self.enabled == Some(true) {
            let profiles = Profiles::load(registry)?;
            let profile = Profile { removed: false, ..profiles.of(name) };
            profiles.store(&registrar, name, profile)?;
        }
        // The token of a seller ends before the name passes to the buyer.
        if let Some(entry) = entry {
            registrar.registry.devices.insert(name.clone(), entry);
            registrar.write_registry(&[])?;
        }
        claims.iter().try_for_each(|claims| registrar.store_claims(claims))?;
        inputs.iter().try_for_each(|inputs| registrar.store_inputs(inputs))?;
        reports.iter().try_for_each(|reports| registrar.store_reports(reports))?;
        trace.iter().try_for_each(|trace| registrar.store_trace(trace))?;
        if self.reset_claim && self.claim.is_none() && !self.needs_entry() {
            forget_removed(&mut registrar, registry, name)?;
        }
        Ok(())
    }

    const fn needs_entry(&self) -> bool {
        self.enabled.is_some() || self.token.is_some()
    }

    /// Returns the changed file, and whether the name leaves its owner.
    fn plan_claims(
        &self,
        registry: &Path,
        name: &DeviceName,
    ) -> Result<(Option<Claims>, bool), ChangeError> {
        if self.claim.is_none() && !self.reset_claim {
            return Ok((None, false));
        }
        let mut claims = Claims::load(registry)?;
        let old = claims.devices.remove(name);
        if old == self.claim {
            return Ok((None, false));
        }
        let Some(claim) = &self.claim else { return Ok((Some(claims), true)) };
        parse_address(&claim.address)
            .map_err(|error| ChangeError::Invalid(format!("invalid address of {name}: {error}")))?;
        let has_new_owner = match old {
            Some(old) if old.address == claim.address => claim.follows_sale(&old),
            Some(old) if !self.reset_claim => {
                return Err(ChangeError::NameTaken { name: name.clone(), address: old.address });
            }
            old => old.is_some(),
        };
        claims.devices.insert(name.clone(), claim.clone());
        Ok((Some(claims), has_new_owner))
    }

    fn plan_entry(
        &self,
        registry: &Path,
        name: &DeviceName,
        all: &Registry,
        has_new_owner: bool,
    ) -> Result<Option<Device>, ChangeError> {
        let old = match all.devices.get(name) {
            Some(old) => old,
            None if self.needs_entry() => return Err(ChangeError::unknown(registry, name)),
            None => return Ok(None),
        };
        let token = match &self.token {
            Some(token) => token_hash(token, name, is_private(registry, name)?, all)?,
            None if has_new_owner => TokenHash::UNKNOWN,
            None => old.token,
        };
        let new = Device { token, enabled: self.enabled.unwrap_or(old.enabled), ..*old };
        Ok((new != *old).then_some(new))
    }

    fn plan_inputs(
        &self,
        registry: &Path,
        name: &DeviceName,
        all: &Registry,
    ) -> Result<Option<Inputs>, ChangeError> {
        if self.input.is_none() && !self.reset_input {
            return Ok(None);
        }
        if !all.devices.contains_key(name) && !Claims::load(registry)?.devices.contains_key(name) {
            return Err(ChangeError::unknown(registry, name));
        }
        let mut inputs = Inputs::load(registry)?;
        let mut old = inputs.devices.get(name).cloned().unwrap_or_default();
        let keep_levels = old.keep_levels.filter(|is_set| *is_set);
        if self.reset_input {
            old = InputSettings { keep_levels, ..InputSettings::default() };
        }
        let settings = self.input.clone().unwrap_or_default().or(old);
        if settings.keep_levels != keep_levels {
            return Err(ChangeError::Invalid(format!(
                "a change of keep_levels would rename streams of {name}; add a new device, or \
                 name single streams with topic rules"
            )));
        }
        settings.check_new(name)?;
        Ok(inputs.set(name, settings).then_some(inputs))
    }

    fn plan_reports(
        &self,
        registry: &Path,
        name: &DeviceName,
    ) -> Result<Option<Reports>, ChangeError> {
        if self.reports.is_empty() {
            return Ok(None);
        }
        let starts = self.reports.values().flatten().any(|report| !report.is_stop());
        if starts && is_private(registry, name)? {
            return Err(ChangeError::Private(name.clone()));
        }
        let mut all = Reports::load(registry)?;
        for (stream, report) in &self.reports {
            check_report(name, stream, report.as_ref())
                .map_err(|cause| ChangeError::Invalid(format!("report of {stream:?}: {cause}")))?;
            all.streams.remove(stream);
            if let Some(report) = report {
                all.streams.retain(|_, other| other.is_stop() || other.end >= report.since);
                all.streams.insert(stream.clone(), report.clone());
            }
        }
        Ok(Some(all))
    }

    fn plan_trace(
        &self,
        registry: &Path,
        name: &DeviceName,
        planned: Option<&Claims>,
    ) -> Result<Option<TraceSettings>, ChangeError> {
        if self.partners.is_empty() {
            return Ok(None);
        }
        let mut claims = planned.cloned().map_or_else(|| Claims::load(registry), Ok)?;
        let (Some(claim), true) = (claims.devices.remove(name), is_private(registry, name)?) else {
            let cause =
                format!("{name} is no company: only a private, claimed device has partners");
            return Err(ChangeError::Invalid(cause));
        };
        let mut trace = TraceSettings::load(registry)?;
        let company = trace.company_mut(name, &claim);
        company.partners.extend(self.partners.clone());
        company.check(name).map_err(ChangeError::Invalid)?;
        Ok(Some(trace))
    }
}

/// Change of the commands of a device. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CommandChange {
    /// Defines each command, or removes it with `None`. A present one keeps the parts that its new
    /// definition lacks.
    pub commands: BTreeMap<CommandName, Option<CommandDefinition>>,
    /// Sets [`DeviceCommands::max_age_ms`].
    pub max_age_ms: Option<u64>,
}

impl CommandChange {
    /// Changes the device `name` in the files of `registry`, durably.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        // The lock would create a file beside a registry that does not exist.
        if !registry.exists() && !Claims::path(registry).exists() {
            Registry::load(registry)?;
            return Err(ChangeError::unknown(registry, name));
        }
        let registrar = Registrar::open(registry)?;
        let claims = Claims::load(registry)?;
        let Some(claim) = claims.devices.get(name) else {
            if !registrar.registry.devices.contains_key(name) {
                return Err(ChangeError::unknown(registry, name));
            }
            return Err(ChangeError::Invalid(format!(
                "{name} has no owner, so nobody could command it; run `weft device claim {name} \
                 --plain`"
            )));
        };
        let mut all = Commands::load(registry)?;
        all.devices.retain(|name, set| claims.devices.get(name) == Some(&set.claim));
        let set = all.devices.entry(name.clone());
        let set = set.or_insert_with(|| DeviceCommands::new(claim.clone()));
        set.max_age_ms = self.max_age_ms.unwrap_or(set.max_age_ms);
        for (command, definition) in &self.commands {
            let old = set.commands.remove(command).unwrap_or_default();
            set.commands.extend(definition.clone().map(|new| (command.clone(), new.or(old))));
        }
        set.check(name).map_err(ChangeError::Invalid)?;
        Ok(registrar.store_commands(&all)?)
    }
}

/// Request of `PATCH /site/v1/devices/{name}`: an object with one member.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeviceUpdate {
    /// Enables or disables the device.
    Enabled(bool),
    /// Sets the name for people.
    ShownName(String),
    /// Replaces some daily limits.
    Quota(QuotaChange),
    /// Erases readings for good. Needs an owner.
    Erase(ErasedSpan),
    /// Defines each command, or removes it with `None`.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    Commands(BTreeMap<CommandName, Option<CommandDefinition>>),
}

/// Change of a [`Quota`]. A limit without a value stays as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct QuotaChange {
    /// Maximum messages.
    pub messages_per_day: Option<u64>,
    /// Maximum bytes of payload.
    pub bytes_per_day: Option<u64>,
    /// Maximum proof of work by the gateway, in tries.
    pub work_per_day: Option<u64>,
}

/// The request of the management route for a [`QuotaChange`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaRequest {
    /// The limits to change.
    pub quota: QuotaChange,
}

impl QuotaChange {
    /// Returns `quota` after this change.
    pub fn applied_to(self, quota: Quota) -> Quota {
        Quota {
            messages_per_day: self.messages_per_day.unwrap_or(quota.messages_per_day),
            bytes_per_day: self.bytes_per_day.unwrap_or(quota.bytes_per_day),
            work_per_day: self.work_per_day.unwrap_or(quota.work_per_day),
        }
    }

    /// Changes the device `name` in the files of `registry`, durably.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        // Before the lock, which would create a file beside a registry that does not exist.
        if !is_known(registry, name)? {
            return Err(ChangeError::unknown(registry, name));
        }
        let mut registrar = Registrar::open(registry)?;
        // A claimed device that logs in with its key has had no entry so far.
        let entries = &mut registrar.registry.devices;
        let entry = entries.entry(name.clone()).or_insert(Device::new(TokenHash::UNKNOWN));
        entry.quota = self.applied_to(entry.quota);
        Ok(registrar.write_registry(&[])?)
    }
}

/// Change of the readings that a gateway deletes. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetentionChange {
    /// Sets the age from which the readings are deleted, in ms; 0 keeps them.
    pub keep_ms: Option<u64>,
    /// Erases the readings in a span of time, for good.
    pub erase: Option<ErasedSpan>,
}

impl RetentionChange {
    /// Creates the change that sets the retention.
    pub const fn keeping(keep_ms: u64) -> Self {
        Self { keep_ms: Some(keep_ms), erase: None }
    }

    /// Creates the change that erases `span`.
    pub const fn erasing(span: ErasedSpan) -> Self {
        Self { keep_ms: None, erase: Some(span) }
    }

    /// Changes the device `name` in the files of `registry`, durably. A span must end by `now`.
    pub fn apply(&self, registry: &Path, name: &DeviceName, now: Time) -> Result<(), ChangeError> {
        // The lock would create a file beside a registry that does not exist.
        if !registry.exists() {
            Registry::load(registry)?;
            return Err(ChangeError::unknown(registry, name));
        }
        let registrar = Registrar::open(registry)?;
        let claim = Claims::load(registry)?.devices.remove(name);
        let has_readings =
            is_private(registry, name)? || Profiles::load(registry)?.of(name).was_private;
        let (Some(claim), true) = (claim, has_readings) else {
            let cause = format!("{name} has no private readings: it is not private and claimed");
            return Err(ChangeError::Invalid(cause));
        };
        let mut all = Retentions::load(registry)?;
        let mut rules = all.of(name, &claim).cloned().unwrap_or_else(|| Retention::new(claim));
        if let Some(keep_ms) = self.keep_ms {
            rules.keep_ms = (keep_ms > 0).then_some(keep_ms);
        }
        if let Some(span) = &self.erase {
            rules.erase(span, now).map_err(ChangeError::Invalid)?;
        }
        rules.check(name).map_err(ChangeError::Invalid)?;
        all.devices.insert(name.clone(), rules);
        Ok(registrar.store_retentions(&all)?)
    }
}

/// Error of a change of a device.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// The name has an entry with another token.
    #[error("device {0} already exists")]
    Exists(DeviceName),
    /// The name has no entry.
    #[error("{registry} does not contain device {name}")]
    Unknown {
        /// Path of the registry.
        registry: PathBuf,
        /// The name.
        name: DeviceName,
    },
    /// The name stands for another Device on the ledger.
    #[error("{name} is the name of device {address} in claimed.toml")]
    NameTaken {
        /// The name.
        name: DeviceName,
        /// Address of the other Device.
        address: String,
    },
    /// The change would publish readings of a private device.
    #[error("device {0} is private, and a report would publish its readings")]
    Private(DeviceName),
    /// A value is invalid.
    #[error("{0}")]
    Invalid(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Files(#[from] RegistryError),
}

impl ChangeError {
    /// Code of [`Self::Exists`].
    pub const EXISTS: &str = "device_exists";
    /// Code of [`Self::Unknown`].
    pub const UNKNOWN: &str = "unknown_device";
    /// Code of [`Self::NameTaken`].
    pub const NAME_TAKEN: &str = "name_taken";
    /// Code of [`Self::Private`].
    pub const PRIVATE: &str = "private_device";
    /// Code of [`Self::Invalid`].
    pub const INVALID: &str = "invalid_change";
    /// Code of a file that is missing, unreadable or invalid.
    pub const UNREADABLE: &str = "unreadable_file";
    /// Code of a file that cannot be written.
    pub const UNWRITABLE: &str = "unwritable_file";

    /// Creates the error of a name that `registry` lacks.
    pub fn unknown(registry: &Path, name: &DeviceName) -> Self {
        Self::Unknown { registry: registry.into(), name: name.clone() }
    }

    /// Creates the refusal of the name of a removed device, whose readings a new one would get.
    pub fn removed(name: &DeviceName, is_claimed: bool) -> Self {
        let mut text = format!(
            "a removed device has the name {name}; choose another name, or continue that device \
             and its readings with `weft device on {name}`, which gives a new token"
        );
        if is_claimed {
            text = format!(
                "{text}; `weft device retire {name}` frees the name, and deletes private readings"
            );
        }
        Self::Invalid(text)
    }

    /// Returns the code for programs.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Exists(_) => Self::EXISTS,
            Self::Unknown { .. } => Self::UNKNOWN,
            Self::NameTaken { .. } => Self::NAME_TAKEN,
            Self::Private(_) => Self::PRIVATE,
            Self::Invalid(_) | Self::Files(RegistryError::TooMany { .. }) => Self::INVALID,
            Self::Files(RegistryError::Unwritable { .. }) => Self::UNWRITABLE,
            Self::Files(_) => Self::UNREADABLE,
        }
    }
}

fn is_private(registry: &Path, name: &DeviceName) -> Result<bool, ChangeError> {
    Ok(PrivateDevices::load(registry)?.is_some_and(|private| private.devices.contains(name)))
}

/// Returns the hash for the entry of `name`. Some senders name their device by the token alone.
fn token_hash(
    token: &Token,
    name: &DeviceName,
    is_private: bool,
    all: &Registry,
) -> Result<TokenHash, ChangeError> {
    let hashes @ [public, private] = [token.hash(), PrivateDevices::token_hash(token)];
    match all.devices.iter().find(|(other, entry)| *other != name && hashes.contains(&entry.token))
    {
        Some((other, _)) => Err(token_taken(other)),
        None => Ok(if is_private { private } else { public }),
    }
}

fn token_taken(other: &DeviceName) -> ChangeError {
    ChangeError::Invalid(format!("{other} has this token; create a random one"))
}

/// Refuses an entry with which a gateway could not read the file, or could not post.
fn check_report(name: &DeviceName, stream: &str, report: Option<&Report>) -> Result<(), String> {
    if stream.split_once('/').is_none_or(|(device, _)| device != name.as_str()) {
        return Err(format!("the stream must begin with {name}/"));
    }
    let Some(report) = report else { return Ok(()) };
    // The definition of a derived stream can be longer than a name.
    match stream.contains('#') {
        true => Selector::parse(stream).map(drop),
        false => StreamName::parse(stream).map(drop),
    }
    .map_err(|error| error.to_string())?;
    report.agreement.parse::<BodyId>().map_err(|error| format!("invalid agreement: {error}"))?;
    for account in &report.accounts {
        parse_address(account).map_err(|error| format!("invalid account: {error}"))?;
    }
    if report.fuel > FUEL_MAX {
        return Err(format!("the fuel exceeds {FUEL_MAX}"));
    }
    Ok(())
}
