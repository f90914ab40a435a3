//! Input settings: the file `inputs.toml` beside the registry adapts the gateway to fixed senders.
//!
//! The registry keeps its format, so older gateways still read it.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use jiff::{
    fmt::temporal::{DateTimeParser, DateTimePrinter},
    tz::TimeZone,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::{DeviceName, RegistryError, TopicPattern, TopicRule, registry::load_or_default};

/// Maximum topic rules and ignored topics of a device, which each message is compared with.
const RULES_MAX: usize = 64;

/// Maximum length of a reply, in bytes: the reply fits into one CoAP datagram.
const REPLY_BYTES_MAX: usize = 1_024;

/// Content of `inputs.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Inputs {
    /// Settings by device. Other devices have the defaults.
    pub devices: BTreeMap<DeviceName, InputSettings>,
}

/// How the gateway reads and answers the messages of one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct InputSettings {
    /// Path of the value that has the time of a reading.
    pub time_field: Option<String>,
    /// Time zone of times without an offset.
    #[serde(serialize_with = "write_zone", deserialize_with = "read_zone")]
    pub zone: Option<TimeZone>,
    /// Body of the HTTP or CoAP response, in place of the delivery receipt.
    pub reply: Option<String>,
    /// Rules that map topics to streams. The first matching rule applies.
    pub topics: Vec<TopicRule>,
    /// Topics whose messages are acknowledged, but not stored.
    pub ignore: Vec<TopicPattern>,
}

impl Inputs {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("inputs.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        let inputs: Self = load_or_default(registry, &Self::path(registry))?;
        inputs.check(registry).map(|()| inputs)
    }

    pub(crate) fn check(&self, registry: &Path) -> Result<(), RegistryError> {
        for (name, InputSettings { reply, topics, ignore, .. }) in &self.devices {
            let cause = if topics.len() + ignore.len() > RULES_MAX {
                format!("{name} has more than {RULES_MAX} rules for topics; use + and #")
            } else if reply.as_ref().is_some_and(|reply| reply.len() > REPLY_BYTES_MAX) {
                format!("the reply of {name} exceeds {REPLY_BYTES_MAX} bytes; shorten it")
            } else {
                continue;
            };
            return Err(RegistryError::Syntax { path: Self::path(registry), cause });
        }
        Ok(())
    }
}

impl InputSettings {
    /// Returns the stream of `topic`, without the device name; `None` if the topic is ignored.
    pub fn stream<'a>(&self, topic: &'a str) -> Option<Cow<'a, str>> {
        if self.ignore.iter().any(|pattern| pattern.matches(topic)) {
            return None;
        }
        Some(self.topics.iter().find_map(|rule| rule.apply(topic)).map_or(topic.into(), Cow::Owned))
    }
}

fn write_zone<S: Serializer>(zone: &Option<TimeZone>, serializer: S) -> Result<S::Ok, S::Error> {
    let text = zone.as_ref().map(|zone| DateTimePrinter::new().time_zone_to_string(zone));
    text.transpose().map_err(ser::Error::custom)?.serialize(serializer)
}

fn read_zone<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<TimeZone>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    let zone = text.map(|text| DateTimeParser::new().parse_time_zone(text));
    zone.transpose().map_err(de::Error::custom)
}
