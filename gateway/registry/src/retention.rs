//! Retention and erasures of private devices: the file `retention.toml` beside the registry.
//!
//! Invariant: an entry names the Device and its generation, so it deletes no reading of a buyer, or
//! of another Device that gets the name.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::{
    time::{Span, Time},
    tx::StreamName,
};

use crate::{Claim, DeviceName, RegistryError, parse_address, registry::load_or_default};

/// Maximum number of erased spans of one device.
const SPANS_MAX: usize = 1_000;

/// Shortest retention. So `6m`, meant as months, deletes nothing.
const RETENTION_MIN: Span = Span::from_secs(3_600);

/// Time by which the clock of a caller may be ahead of the gateway's.
const CLOCK_TOLERANCE: Span = Span::from_secs(60);

/// Content of `retention.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Retentions {
    /// The rules by the name of their device.
    pub devices: BTreeMap<DeviceName, Retention>,
}

/// The readings of a private device that its gateway deletes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retention {
    /// The Device whose readings the rules delete.
    pub claim: Claim,
    /// Age from which readings are deleted, in ms; `None` keeps them.
    pub keep_ms: Option<u64>,
    /// The erased spans, in the order of the requests.
    #[serde(default)]
    pub erased: Vec<ErasedSpan>,
}

/// A span of time whose readings are erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ErasedSpan {
    /// The stream, as `DEVICE/STREAM`; `None` for all streams of the device.
    pub stream: Option<String>,
    /// First time of the span, in ms since the Unix epoch.
    pub since: u64,
    /// First time after the span, in ms since the Unix epoch.
    pub until: u64,
}

impl Retentions {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("retention.toml")
    }

    /// Reads and checks the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        let path = Self::path(registry);
        let all: Self = load_or_default(registry, &path)?;
        let checked = all.devices.iter().try_for_each(|(name, rules)| rules.check(name));
        checked.map(|()| all).map_err(|cause| RegistryError::Syntax { path, cause })
    }

    /// Returns the rules of `name`, if they belong to `claim`.
    pub(crate) fn of(&self, name: &DeviceName, claim: &Claim) -> Option<&Retention> {
        self.devices.get(name).filter(|rules| rules.claim == *claim)
    }
}

impl Retention {
    pub(crate) const fn new(claim: Claim) -> Self {
        Self { claim, keep_ms: None, erased: Vec::new() }
    }

    /// Adds a span that has ended at `now`, in place of the spans that it covers.
    pub(crate) fn erase(&mut self, span: &ErasedSpan, now: Time) -> Result<(), String> {
        if Time::from_millis(span.until) > now + CLOCK_TOLERANCE {
            return Err("the span ends in the future; end it earlier, or correct the clock".into());
        }
        if span.since >= span.until {
            return Err("the span is empty; select a start before its end".to_owned());
        }
        if !self.erased.iter().any(|old| old.covers(span)) {
            self.erased.retain(|old| !span.covers(old));
            self.erased.push(span.clone());
        }
        Ok(())
    }

    pub(crate) fn check(&self, name: &DeviceName) -> Result<(), String> {
        parse_address(&self.claim.address)
            .map_err(|error| format!("invalid address of {name}: {error}"))?;
        if self.keep_ms.is_some_and(|ms| ms < RETENTION_MIN.as_millis()) {
            return Err(format!("the retention of {name} is below 1 hour; use a span such as 30d"));
        }
        if self.keep_ms.is_some_and(|ms| i64::try_from(ms).is_err()) {
            return Err(format!("the retention of {name} is too long; use a span such as 30d"));
        }
        if self.erased.len() > SPANS_MAX {
            return Err(format!(
                "{name} has more than {SPANS_MAX} erased spans; erase one span that covers several"
            ));
        }
        for stream in self.erased.iter().filter_map(|span| span.stream.as_deref()) {
            let is_own = stream.split('/').next() == Some(name.as_str());
            // A pattern would match no stream, and the owner would take the readings as erased.
            let is_pattern = stream.ends_with(['*', '#'])
                || stream.split('/').any(|level| matches!(level, "+" | "*" | "#"))
                || stream.strip_suffix('/') == Some(name.as_str());
            if !is_own || is_pattern || StreamName::parse(stream).is_err() {
                return Err(format!(
                    "{stream:?} is no stream of {name}; name one without wildcard, or the device"
                ));
            }
        }
        Ok(())
    }
}

impl ErasedSpan {
    /// Creates the span from `since` to just before `until`.
    pub const fn new(stream: Option<String>, since: Time, until: Time) -> Self {
        Self { stream, since: since.as_millis(), until: until.as_millis() }
    }

    fn covers(&self, other: &Self) -> bool {
        (self.stream.is_none() || self.stream == other.stream)
            && self.since <= other.since
            && other.until <= self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_is_read() {
        let text = include_str!("../../../testing/compat/files/retention.toml");
        let all: Retentions = toml::from_str(text).unwrap();
        let (name, rules) = all.devices.first_key_value().unwrap();
        assert_eq!((rules.check(name), rules.keep_ms), (Ok(()), Some(2_592_000_000)));
        assert_eq!(rules.erased[1].stream.as_deref(), Some("van-4/gps"));
    }
}
