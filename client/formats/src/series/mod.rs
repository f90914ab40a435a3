//! Series: one quantity of one sensor, named by stream, field and tags.
//!
//! Tags and fields are derived from a decoded reading, so they need no stored bytes of their own
//! (`docs/reference/series.md`).
//!
//! Invariant: each value is a tag, a field, or a part of the structure, such as the text of a list.
//!
//! ```
//! use weft_core::tx::ContentType;
//!
//! let line = b"air,room=freezer t=-18.5";
//! let decoded = weft_formats::decode("shop/air", ContentType::TEXT, line, 0);
//! let series = decoded[0].series();
//! assert_eq!(series.tags.get("room"), Some("freezer"));
//! assert_eq!((&*series.fields[0].name, series.fields[0].value.value), ("t", Some(-18.5)));
//! ```

mod records;
mod selector;
mod sender;
mod tags;

use weft_core::tx::ContentType;

use self::records::RecordNames;
pub use self::{
    selector::Selector,
    tags::{Tags, TagsError},
};
use crate::{Decoded, NamedValue, line_protocol};

/// The values of one reading, divided into tags and fields.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct SeriesValues<'a> {
    /// The values that tell the sensors of one stream apart.
    pub tags: Tags,
    /// The measured values, in the order of the reading.
    pub fields: Vec<Field<'a>>,
}

/// The value that one reading has in one series.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Field<'a> {
    /// The [label](Decoded::label) of the value. A record of a list has its own name in place of
    /// its position.
    pub name: String,
    /// The value.
    pub value: &'a NamedValue,
}

impl Decoded {
    /// Divides the values into tags and fields.
    pub fn series(&self) -> SeriesValues<'_> {
        self.point_series().unwrap_or_else(|| self.member_series())
    }

    /// The values of a point end with its tags and its fields.
    fn point_series(&self) -> Option<SeriesValues<'_>> {
        if self.content_type != ContentType::TEXT.0 {
            return None;
        }
        let line = self.text.as_ref().or_else(|| self.values.first()?.text.as_ref())?;
        let [point] = <[_; 1]>::try_from(line_protocol::detect(line)?).ok()?;
        let fields = self.values.get(self.values.len().checked_sub(point.fields.len())?..)?;
        let is_expanded = fields.iter().all(|value| value.text.as_ref() != Some(line));
        is_expanded.then(|| SeriesValues {
            tags: point.tags.iter().map(|(name, value)| (&**name, &**value)).collect(),
            fields: fields.iter().map(|value| Field { name: value.name.clone(), value }).collect(),
        })
    }

    fn member_series(&self) -> SeriesValues<'_> {
        let records = RecordNames::of(&self.values);
        let has_model = self.values.iter().any(sender::is_model);
        let mut series = SeriesValues::default();
        for value in self.leaves().filter(|value| !records.is_name(value)) {
            if sender::identifies(value, has_model) {
                series.tags.insert(&value.name, &value.to_string());
            } else {
                series.fields.push(Field { name: records.rename(self.label(value)), value });
            }
        }
        series
    }
}

#[cfg(test)]
mod tests;
