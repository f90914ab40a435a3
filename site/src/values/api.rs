//! JSON types of described values: the routes `/site/v1/descriptions` and `/site/v1/time-zone`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_api::{StreamFilter, content::foreign};
use weft_sdk::{Error, Tags};

/// Maximum length of a name or a word, and of a unit, in characters.
const NAME_CHARS_MAX: usize = 64;
const UNIT_CHARS_MAX: usize = 16;

/// Maximum length of a field, and of all tags, in bytes.
const SELECTOR_BYTES_MAX: usize = 512;

/// Maximum number of words of one value.
const WORDS_MAX: usize = 16;

/// The owner's statement about the values that `stream`, `field` and `tags` select.
///
/// Each property is optional, and comes from the most specific description that has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Description {
    /// A name or a pattern.
    pub stream: String,
    /// Without a field, `home` applies to all values, and the other properties of a value to a bare
    /// one. So no unit reaches the other fields of a reading by accident.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    #[serde(skip_serializing_if = "Tags::is_empty")]
    pub tags: Tags,
    /// The name of the sensor. Streams of a device with the same one share a tile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sensor: Option<String>,
    /// The age from which the sensor's newest reading is overdue, in ms; 0 for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overdue_after_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<ValueKind>,
    /// The word for each state, by the state as it is sent.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub words: BTreeMap<String, String>,
    /// Whether Home shows the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<bool>,
    /// The command whose state the value tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switch: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ValueKind {
    Number,
    State,
}

/// A change of one description, as a JSON merge patch. It has the selector of a [`Description`].
/// A member replaces that property, null removes it, and the other properties stay.
pub type DescriptionPatch = serde_json::Map<String, serde_json::Value>;

/// A value of the newest reading of a series, in the answer of `GET /values`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedValue {
    pub stream: String,
    pub field: String,
    pub tags: Tags,
    pub sensor: String,
    pub name: String,
    pub unit: Option<String>,
    pub kind: ValueKind,
    /// The number with its unit, or the word of the state.
    pub text: String,
    pub time: u64,
    pub home: bool,
    pub overdue: bool,
}

/// Request and answer of `POST /time-zone`. `None` selects the zone of the site's machine.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SiteZone {
    pub time_zone: Option<String>,
}

impl Description {
    /// The description with the same selector, and without properties.
    #[must_use]
    pub fn selector(&self) -> Self {
        Self {
            stream: self.stream.clone(),
            field: self.field.clone(),
            tags: self.tags.clone(),
            ..Self::default()
        }
    }

    pub fn has_selector_of(&self, other: &Self) -> bool {
        self.stream == other.stream && self.field == other.field && self.tags == other.tags
    }

    /// Refuses a description that a page or a message could not show.
    pub fn check(&self) -> Result<(), Error> {
        let stream = &self.stream;
        stream.parse::<StreamFilter>().map_err(|error| {
            Error::usage(format!("invalid stream {stream:?}: {error}"))
                .next("write a name such as hall/air, or a pattern such as 'hall/#'")
        })?;
        let field_bytes = self.field.as_ref().map_or(1, String::len);
        if field_bytes == 0 || field_bytes.max(self.tags.to_string().len()) > SELECTOR_BYTES_MAX {
            return Err(Error::usage(format!("invalid field or tags for {stream}"))
                .next(format!("write 1 to {SELECTOR_BYTES_MAX} bytes, or leave them out")));
        }
        if self.field.is_some() && (self.sensor.is_some() || self.overdue_after_ms.is_some()) {
            return Err(Error::usage("the name and the overdue time of a sensor take no field")
                .next("set them in a description of their own, without the field"));
        }
        if self.kind == Some(ValueKind::Number) && !self.words.is_empty() {
            return Err(Error::usage("a number has no words")
                .next("remove the words, or make the value a state"));
        }
        if self.words.len() > WORDS_MAX {
            return Err(Error::usage(format!("a value has at most {WORDS_MAX} words"))
                .next("leave out the states that are clear as they are sent"));
        }
        let names = [&self.sensor, &self.name, &self.switch].into_iter().flatten();
        for name in names.chain(self.words.keys()).chain(self.words.values()) {
            check_text(name, NAME_CHARS_MAX)?;
        }
        self.unit.iter().try_for_each(|unit| check_text(unit, UNIT_CHARS_MAX))
    }
}

fn check_text(text: &str, chars_max: usize) -> Result<(), Error> {
    let is_plain = foreign::line(text) == text && text.trim() == text;
    if is_plain && (1..=chars_max).contains(&text.chars().count()) {
        return Ok(());
    }
    Err(Error::usage(format!("invalid name, word or unit {text:?}")).next(format!(
        "write 1 to {chars_max} characters, without control characters or spaces at the ends"
    )))
}
