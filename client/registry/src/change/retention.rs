//! Retention changes: set the retention of a private device, or erase a span of its readings.

use std::path::Path;

use serde::{Deserialize, Serialize};
use weft_core::time::Time;

use super::{ChangeError, is_private};
use crate::{Claims, DeviceName, ErasedSpan, Profiles, Registrar, Registry, Retention, Retentions};

/// Change of the readings that a gateway deletes. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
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
