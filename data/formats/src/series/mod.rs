//! Series: one quantity of one sensor, named by stream, field and tags.
//!
//! Tags and fields are derived from a decoded reading: by lists of common names, and by the mark
//! in which a reading declares further members (`docs/reference/series.md`).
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

mod declaration;
pub(crate) mod mark;
mod names;
mod probes;
mod records;
mod selector;
mod sender;
mod tags;

use weft_core::tx::ContentType;

#[doc(hidden)]
pub use self::{
    declaration::{Declaration, DeclarationError},
    probes::{ProbeReading, ProbeSearch, drop_outdated_probes},
};
use self::{mark::Mark, records::RecordNames, sender::Sender};
pub use self::{
    names::find_field,
    selector::Selector,
    tags::{Tags, TagsError},
};
use crate::{
    Decoded, NamedValue,
    line_protocol::{self, Point},
};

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
        let Some((point, fields)) = self.point() else { return self.member_series() };
        let mut series = SeriesValues {
            tags: point.tags.iter().map(|(name, value)| (&**name, &**value)).collect(),
            fields: Vec::with_capacity(fields.len()),
        };
        let mark = Mark::of(fields);
        let values = || fields.iter().filter(|value| mark::text_of(value).is_none());
        let has_field = values().any(|value| !mark.is_tag(value));
        for value in values() {
            if has_field && mark.is_tag(value) {
                series.tags.insert(&value.name, &value.to_string());
            } else {
                series.fields.push(Field { name: value.name.clone(), value });
            }
        }
        series
    }

    /// The fields that have the own name of a record in place of a position.
    pub(crate) fn record_fields(&self) -> Vec<Field<'_>> {
        if !self.values.iter().any(|value| records::is_in_list(&value.name)) {
            return Vec::new();
        }
        let mut fields = self.series().fields;
        fields.retain(|field| field.name != self.label(field.value));
        fields
    }

    /// The point of the reading with its fields, if the values are those of that point.
    pub(crate) fn point(&self) -> Option<(Point<'_>, &[NamedValue])> {
        if self.content_type != ContentType::TEXT.0 {
            return None;
        }
        let (first, rest) = self.values.split_first()?;
        // A reading from a table has no text.
        let point = line_protocol::single(self.text.as_ref().or(first.text.as_ref())?)?;
        let parts = if first.text.as_deref() == Some(point.line) { rest } else { &self.values };
        let (_, fields) = parts.split_at_checked(point.tags.len())?;
        let is_sent = |(value, sent): (&NamedValue, &NamedValue)| value.name.ends_with(&sent.name);
        (fields.len() == point.fields.len() && fields.iter().zip(&point.fields).all(is_sent))
            .then_some((point, fields))
    }

    fn member_series(&self) -> SeriesValues<'_> {
        let labelled = |value| Field { name: self.label(value), value };
        let mut series = SeriesValues::default();
        if !self.is_senml() {
            let mark = Mark::of(&self.values);
            let records = RecordNames::of(self, &mark);
            let sender = Sender::of(&self.values);
            for value in self.leaves().filter(|value| !records.is_name(value)) {
                if mark.is_tag(value) {
                    series.tags.insert(&records.rename(value.name.clone()), &value.to_string());
                } else if sender.is_identified_by(value) {
                    series.tags.insert(&value.name, &value.to_string());
                } else {
                    series.fields.push(Field { name: records.rename(self.label(value)), value });
                }
            }
        }
        // Without a field, a tag would tell nothing apart: `open` in the stream `hall/sensor`.
        if series.fields.is_empty() {
            let fields = self.leaves().map(labelled).collect();
            return SeriesValues { tags: Tags::default(), fields };
        }
        series
    }

    /// An outermost array that is no SenML keeps its text as the first value.
    fn is_senml(&self) -> bool {
        let content_type = ContentType(self.content_type);
        self.text.as_ref().map_or(
            matches!(content_type, ContentType::SENML_JSON | ContentType::SENML_CBOR),
            |text| {
                let first = self.values.first().and_then(|first| first.text.as_ref());
                text.starts_with('[') && first.is_none_or(|first| first.trim() != text.trim())
            },
        )
    }
}

#[cfg(test)]
mod tests;
