//! Selector: chooses series of a stream by tags and fields, for every reader of readings.

use serde::{Deserialize, Serialize};

use super::{Tags, names::is_name_of};
use crate::{Decoded, NamedValue, table};

/// A choice of series. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Selector {
    /// Tags that a series must have. An empty value selects the series without that tag.
    pub tags: Tags,
    /// Names of the fields; empty for all fields.
    pub fields: Vec<String>,
}

impl Selector {
    /// The series that have all of `tags`, and one of `fields`.
    pub const fn new(tags: Tags, fields: Vec<String>) -> Self {
        Self { tags, fields }
    }

    /// Whether the selector omits no series.
    pub fn is_all(&self) -> bool {
        self.tags.is_empty() && self.fields.is_empty()
    }

    /// Whether series with these tags can be selected. The name of a tag can omit its path.
    pub fn matches_tags(&self, tags: &Tags) -> bool {
        let inner = |name: &str| {
            let has_name = |path: &str| path.strip_suffix(name).is_some_and(|it| it.ends_with('.'));
            tags.iter().find_map(|(path, value)| has_name(path).then_some(value))
        };
        let value_of = |name| tags.get(name).or_else(|| inner(name)).unwrap_or_default();
        self.tags.iter().all(|(name, value)| value_of(name) == value)
    }

    /// Whether series of this field can be selected. A name can omit ` (UNIT)`, or a final
    /// `.value` and the path before: `rain` selects `list.rain.value`.
    pub fn matches_field(&self, field: &str) -> bool {
        self.fields.is_empty() || self.fields.iter().any(|name| is_name_of(name, field))
    }

    /// The values of a reading that are its tags, and then those of the selected fields.
    pub fn values<'a>(&self, decoded: &'a Decoded) -> Vec<&'a NamedValue> {
        let series = decoded.series();
        let is_tag = |value: &&NamedValue| {
            series.tags.get(&value.name).is_some_and(|tag| tag == value.to_string())
        };
        let fields = series.fields.iter().filter(|field| self.matches_field(&field.name));
        decoded.leaves().filter(is_tag).chain(fields.map(|field| field.value)).collect()
    }

    /// The columns of [`Self::values`] in a wide table; empty, for all columns, without fields.
    pub fn columns(&self, decoded: &Decoded) -> Vec<String> {
        if self.fields.is_empty() {
            return Vec::new();
        }
        self.values(decoded).into_iter().map(|value| table::column(decoded, value)).collect()
    }

    /// Whether the reading belongs to a selected series.
    pub fn matches(&self, decoded: &Decoded) -> bool {
        if self.is_all() {
            return true;
        }
        let series = decoded.series();
        self.matches_tags(&series.tags)
            && (self.fields.is_empty()
                || series.fields.iter().any(|field| self.matches_field(&field.name)))
    }
}
