//! Quota changes: replace some of the daily limits of a device.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{ChangeError, profile::is_known};
use crate::{Device, DeviceName, Quota, Registrar, TokenHash};

/// Change of a [`Quota`]. A limit without a value stays as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct QuotaChange {
    /// Maximum messages.
    pub messages_per_day: Option<u64>,
    /// Maximum bytes of payload.
    pub bytes_per_day: Option<u64>,
    /// Maximum proof of work by the gateway, in tries.
    pub work_per_day: Option<u64>,
}

/// The request of the management route for a [`QuotaChange`].
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaRequest {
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
