//! Input settings: the file `inputs.toml` beside the registry adapts the gateway to fixed senders.
//!
//! The registry keeps its format, so older gateways still read it.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use jiff::{
    fmt::temporal::{DateTimeParser, DateTimePrinter},
    tz::TimeZone,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use weft_api::content::series::Declaration;

use crate::{
    ChangeError, DeviceName, RegistryError, TopicPattern, TopicRule, registry::load_shared,
};

/// Maximum topic rules and ignored topics of a device, which each message is compared with.
const RULES_MAX: usize = 64;

/// Maximum length of a reply, in bytes: the reply fits into one CoAP datagram.
const REPLY_BYTES_MAX: usize = 1_024;

/// Content of `inputs.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Inputs {
    /// Settings by device. Other devices have the defaults.
    pub devices: BTreeMap<DeviceName, InputSettings>,
}

/// How the gateway reads and answers the messages of one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct InputSettings {
    /// Path of the value that has the time of a reading.
    pub time_field: Option<String>,
    /// Time zone of times without an offset.
    #[serde(serialize_with = "write_zone", deserialize_with = "read_zone")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>, default = json!(null)))]
    pub zone: Option<TimeZone>,
    /// Body of the HTTP or CoAP response, in place of the delivery receipt.
    pub reply: Option<String>,
    /// Rules that map topics to streams. The first matching rule applies.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub topics: Vec<TopicRule>,
    /// Topics whose messages are acknowledged, but not stored.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub ignore: Vec<TopicPattern>,
    /// Whether the readings never wait for a bundle. Written only if set, for older programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub immediate: Option<bool>,
    /// Whether InfluxQL merges the points of the write API that have one series and time. By
    /// default only at a site. Written only if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merge_points: Option<bool>,
    /// Whether equal messages that state a time are one reading. Written only if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deduplicate: Option<bool>,
    /// The messages that a new MQTT subscriber gets. Written only if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain: Option<RetainMode>,
    /// Whether the stream of a long topic keeps the levels of that topic. Only a new device can get
    /// this setting, so that no stream changes its name. Written only if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_levels: Option<bool>,
    /// Paths of members that are tags in later readings. With an empty list, the gateway does not
    /// declare the id of numbered probes either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag_fields: Option<Vec<String>>,
    /// Members that name the records of a list in later readings. An empty list removes the
    /// setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_fields: Option<Vec<String>>,
    /// Only in a change: the ignored topics, topic rules and tag fields to remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
}

/// The messages of a device that MQTT retains for later subscribers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RetainMode {
    /// The newest reading of each stream, whatever its protocol and flag.
    #[default]
    Last,
    /// Only MQTT messages with the flag RETAIN, as at a broker. The default of a site.
    Flagged,
}

impl Inputs {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("inputs.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        Self::load_shared(registry).map(Arc::unwrap_or_clone)
    }

    pub(crate) fn load_shared(registry: &Path) -> Result<Arc<Self>, RegistryError> {
        let inputs: Arc<Self> = load_shared(registry, &Self::path(registry))?;
        inputs.check(registry).map(|()| inputs)
    }

    pub(crate) fn check(&self, registry: &Path) -> Result<(), RegistryError> {
        let checked = self.devices.iter().try_for_each(|(name, settings)| settings.check(name));
        checked.map_err(|cause| RegistryError::Syntax { path: Self::path(registry), cause })
    }

    /// Gives `name` these settings. Returns whether that is a change.
    pub(crate) fn set(&mut self, name: &DeviceName, settings: InputSettings) -> bool {
        let is_change = self.devices.remove(name).unwrap_or_default() != settings;
        if settings != InputSettings::default() {
            self.devices.insert(name.clone(), settings);
        }
        is_change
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

    /// The members that tell the series of the device apart.
    pub fn declaration(&self) -> Declaration<'_> {
        Declaration {
            tags: self.tag_fields.as_deref().unwrap_or_default(),
            names: self.name_fields.as_deref().unwrap_or_default(),
        }
    }

    /// Whether one of the lists has `entry`, so that [`Self::without`] removes something.
    pub fn has_entry(&self, entry: &str) -> bool {
        let mut rest = self.clone();
        rest.remove(entry);
        rest != *self
    }

    fn remove(&mut self, entry: &str) {
        self.topics.retain(|rule| !rule.is_named(entry));
        self.ignore.retain(|pattern| pattern.as_str() != entry);
        // An empty list would also end the search for numbered probes.
        self.tag_fields.take_if(|paths| *paths == [entry]);
        if let Some(paths) = &mut self.tag_fields {
            paths.retain(|path| path != entry);
        }
    }

    /// Applies this change to `old`. A setting without a value stays. Topic rules, ignored topics
    /// and tag fields are added to the present ones.
    pub(crate) fn or(self, mut old: Self) -> Self {
        for entry in &self.without {
            old.remove(entry);
        }
        let tag_fields = match self.tag_fields {
            Some(paths) if !paths.is_empty() => {
                Some(add_distinct(old.tag_fields.unwrap_or_default(), paths))
            }
            named => named.or(old.tag_fields),
        };
        Self {
            time_field: self.time_field.or(old.time_field),
            zone: self.zone.or(old.zone),
            reply: self.reply.or(old.reply),
            topics: TopicRule::add_all(old.topics, &self.topics),
            ignore: add_distinct(old.ignore, self.ignore),
            immediate: self.immediate.or(old.immediate).filter(|is_immediate| *is_immediate),
            merge_points: self.merge_points.or(old.merge_points),
            deduplicate: self.deduplicate.or(old.deduplicate).filter(|is_set| *is_set),
            retain: self.retain.or(old.retain),
            keep_levels: self.keep_levels.or(old.keep_levels).filter(|is_set| *is_set),
            tag_fields,
            name_fields: self.name_fields.or(old.name_fields).filter(|paths| !paths.is_empty()),
            without: Vec::new(),
        }
    }

    /// Checks the limits, and refuses a setting without effect, which a file may have.
    pub(crate) fn check_new(&self, name: &DeviceName) -> Result<(), ChangeError> {
        let cause = match (self.time_field.as_deref(), &self.zone) {
            (Some(""), _) => "the time field is empty",
            (None, Some(_)) => "a time zone has no effect without a time field",
            _ => return self.check(name).map_err(ChangeError::Invalid),
        };
        Err(ChangeError::Invalid(format!("{cause}; name the member that has the time")))
    }

    fn check(&self, name: &DeviceName) -> Result<(), String> {
        if self.topics.len() + self.ignore.len() > RULES_MAX {
            return Err(format!("{name} has more than {RULES_MAX} rules for topics; use + and #"));
        }
        if self.reply.as_ref().is_some_and(|reply| reply.len() > REPLY_BYTES_MAX) {
            return Err(format!("the reply of {name} exceeds {REPLY_BYTES_MAX} bytes; shorten it"));
        }
        self.declaration().check().map_err(|error| format!("{name} has {error}"))
    }
}

fn add_distinct<T: PartialEq>(mut list: Vec<T>, new: Vec<T>) -> Vec<T> {
    for entry in new {
        if !list.contains(&entry) {
            list.push(entry);
        }
    }
    list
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
