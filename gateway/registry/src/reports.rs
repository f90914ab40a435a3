//! Reported streams: the file `reports.toml` beside the registry links streams to agreements.
//!
//! The registry keeps its format, so older gateways still read it. They post plain readings.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::time::Time;

use crate::{RegistryError, registry::load_or_default};

/// Content of `reports.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Reports {
    /// Reports by stream, as `DEVICE/STREAM`, or by the definition of a derived stream.
    pub streams: BTreeMap<String, Report>,
}

/// The agreement that receives the readings of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    /// Id of the agreement.
    pub agreement: String,
    /// Addresses from which the agreement takes this stream. Other gateways ignore the entry.
    pub accounts: Vec<String>,
    /// A ledger time at which the agreement existed, in ms since the Unix epoch.
    pub since: u64,
    /// Last ledger time of the agreement, in ms since the Unix epoch; 0 for a stopped report.
    pub end: u64,
    /// Fuel of each body, in addition to the fuel for its readings.
    pub fuel: u32,
}

impl Report {
    /// The entry that stops the report of a stream to `agreement`, and to each agreement that the
    /// owner has accepted and that has started by `since`.
    pub const fn stop(agreement: String, accounts: Vec<String>, since: u64) -> Self {
        Self { agreement, accounts, since, end: 0, fuel: 0 }
    }

    /// Whether the entry is one of [`Self::stop`].
    pub const fn is_stop(&self) -> bool {
        self.end == 0
    }

    /// Whether the agreement takes readings at `now`.
    pub const fn is_running(&self, now: Time) -> bool {
        !self.is_stop() && self.end >= now.as_millis()
    }
}

impl Reports {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("reports.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        load_or_default(registry, &Self::path(registry))
    }
}
