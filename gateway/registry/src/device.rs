//! Devices: names, registry entries and quotas.
//!
//! Invariant: a [`DeviceName`] is a single level of a topic and a single segment of a path, and
//! contains no character with a meaning in either.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Serialize};
use weft_api::names;

use crate::TokenHash;

/// Maximum length of a device name, in bytes. A UUID has 36. The stream name uses the rest of the
/// 64 bytes that the ledger allows for both.
pub const NAME_BYTES_MAX: usize = names::NAME_BYTES_MAX;

/// Device name: 1 to 48 characters of `A-Z a-z 0-9 . _ - : @`, which allows serial numbers, MAC
/// addresses, UUIDs and mail addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(value_type = String))]
#[serde(try_from = "String", into = "String")]
pub struct DeviceName(Arc<str>);

impl DeviceName {
    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for DeviceName {
    type Err = DeviceNameError;

    fn from_str(text: &str) -> Result<Self, DeviceNameError> {
        if names::is_device_name(text) {
            return Ok(Self(text.into()));
        }
        Err(DeviceNameError)
    }
}

impl TryFrom<String> for DeviceName {
    type Error = DeviceNameError;

    fn try_from(text: String) -> Result<Self, DeviceNameError> {
        text.parse()
    }
}

impl From<DeviceName> for String {
    fn from(name: DeviceName) -> Self {
        name.as_str().to_owned()
    }
}

impl fmt::Display for DeviceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Error of an invalid device name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid device name: use 1 to {NAME_BYTES_MAX} letters, digits or characters of `._-:@`")]
pub struct DeviceNameError;

/// Registry entry of a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Device {
    /// Hash of the token.
    pub token: TokenHash,
    /// Whether the device may send. Messages of a disabled device are kept.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// Whether readings are batched: one body for up to 256 readings of a stream, or every ten
    /// seconds.
    #[serde(default)]
    pub batch: bool,
    /// Daily quota.
    #[serde(default)]
    pub quota: Quota,
}

const fn yes() -> bool {
    true
}

impl Device {
    /// Creates an enabled device with the default quota and without batching.
    pub fn new(token: TokenHash) -> Self {
        Self { token, enabled: true, batch: false, quota: Quota::default() }
    }
}

/// Quota of a device between two midnights (UTC).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Quota {
    /// Maximum messages. Default 1,000,000: 115 in ten seconds, which fits one Telegraf agent.
    pub messages_per_day: u64,
    /// Maximum bytes of payload. Default 512 MiB.
    pub bytes_per_day: u64,
    /// Maximum proof of work by the gateway, in tries. Default 2^33. On a dev network (4,096 tries
    /// for a small body) this allows about two million bodies.
    pub work_per_day: u64,
}

impl Quota {
    /// For messages of the gateway, and for messages that passed the check of their quota.
    pub const UNLIMITED: Self =
        Self { messages_per_day: u64::MAX, bytes_per_day: u64::MAX, work_per_day: u64::MAX };
}

impl Default for Quota {
    fn default() -> Self {
        Self { messages_per_day: 1_000_000, bytes_per_day: 512 << 20, work_per_day: 1 << 33 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_a_single_topic_level() {
        for name in [
            "thermo-1",
            "A",
            "a.b_c",
            "02:42:ac:11:00:02",
            "0b3f8c5e-7d11-4c36-9a52-6f0e2d9b7a41",
            "north-hall@plant.example",
            &"x".repeat(NAME_BYTES_MAX),
        ] {
            assert_eq!(name.parse::<DeviceName>().unwrap().as_str(), name);
        }
        let long = "x".repeat(NAME_BYTES_MAX + 1);
        for name in ["", "a/b", "a+b@c", "+", "#", "a b", "ä", "$SYS", "a\0", &long] {
            assert_eq!(name.parse::<DeviceName>(), Err(DeviceNameError), "{name:?}");
        }
    }
}
