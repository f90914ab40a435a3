//! Decoded reading: content as text, and the named values of the content.
//!
//! Values are looked up by path, without repeated texts, and with column names.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::codec::Decode as _;
use weft_core::market::batch::SealedBatch;
use weft_core::tx::ContentType;

use crate::line_protocol::{self, Point};
use crate::rows::{Row, RowContent};
use crate::senml::{self, FieldValue, Resolved};
use crate::series::mark;
use crate::{NamedValue, RowKey, Rules, VALUES_MAX, added, cbor, form, json, unit};

/// Reading with one time. Exactly one of `text` and `data` is present.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Decoded {
    /// Time of the reading, in ms since the Unix epoch.
    pub time: u64,
    /// Number of the reading in its batch; 0 without a batch. Final readings of a bundle are
    /// numbered across all its members.
    pub item: u16,
    /// Number of the first value in its SenML pack or line protocol; 0 for other formats.
    pub part: u16,
    /// Content type with which the reading is stored.
    pub content_type: u16,
    /// Content as sent; CBOR and resolved SenML as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Binary content, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Values in the order in which they were sent. An array, a form or a point is one text, and
    /// its parts follow after all other values. Binary content has no values.
    pub values: Vec<NamedValue>,
}

impl Decoded {
    /// The batch in the public record of a private or paid chunk.
    pub fn sealed_batch(&self) -> Option<SealedBatch> {
        if ContentType(self.content_type) != ContentType::SEALED_BATCH {
            return None;
        }
        let bytes = match &self.data {
            Some(digits) => HEXLOWER.decode(digits.as_bytes()).ok()?,
            None => self.text.clone()?.into_bytes(),
        };
        SealedBatch::from_bytes(&bytes).ok()
    }

    pub(crate) fn new(rules: Rules, stream: &str, row: &Row<'_>) -> Self {
        let RowKey { time, item, part } = row.key;
        let content_type = row.content_type.0;
        let empty = Self { time: time.as_millis(), item, part, content_type, ..Self::default() };
        let bare_name = stream.rsplit('/').find(|part| !part.is_empty()).unwrap_or(stream);
        let point_values = |point: &Point<'_>| added::to_point(rules, point, stream, bare_name);
        let (text, values) = match row.content {
            RowContent::Records(records) => {
                let text = senml::to_json(records);
                let mut values: Vec<_> =
                    records.iter().flat_map(|record| record_values(rules, record)).collect();
                if rules == Rules::V1 && values.len() > VALUES_MAX {
                    values = vec![NamedValue::text(bare_name, &text)];
                }
                (text, values)
            }
            RowContent::Point(point) => (point.line.to_owned(), point_values(point)),
            RowContent::Bytes(bytes) => {
                let Some(text) = to_text(row.content_type, bytes) else {
                    return Self { data: Some(HEXLOWER.encode(bytes)), ..empty };
                };
                let values = match undetected_point(rules, row.content_type, &text, stream) {
                    Some(point) => point_values(&point),
                    None => text_values(rules, row.content_type, bytes, &text, bare_name),
                };
                (text, values)
            }
        };
        Self { text: Some(text), values, ..empty }
    }

    /// Approximate size in memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let of_value = |value: &NamedValue| {
            size_of::<NamedValue>() + value.name.len() + length(&value.text) + length(&value.unit)
        };
        let values: usize = self.values.iter().map(of_value).sum();
        size_of::<Self>() + length(&self.text) + length(&self.data) + values
    }

    /// Finds a value by its name or [label](Self::label). Further spellings are `a[0].b`, `$.a` and
    /// `/a/0`; `a` for `a.v` or `a.value`; a path inside of an outermost array or a point; and
    /// the [own name](crate::series::Field::name) of a record in a list.
    pub fn find(&self, path: &str) -> Option<&NamedValue> {
        let named = |name: &str| self.values.iter().find(|value| value.name == name);
        named(path).or_else(|| {
            let dotted = dotted(path);
            let is_inner = |value: &&NamedValue| {
                value.name.split_once('.').is_some_and(|(_, inner)| inner == dotted)
            };
            let has_prefix = self.whole().is_some_and(|text| !text.starts_with('{'));
            named(&dotted)
                .or_else(|| named(&format!("{dotted}.v")))
                .or_else(|| named(&format!("{dotted}.value")))
                .or_else(|| self.values.iter().find(|value| self.label(value) == path))
                .or_else(|| self.values.iter().find(is_inner).filter(|_| has_prefix))
                .or_else(|| {
                    let aliases = self.aliases();
                    aliases.find(path).or_else(|| aliases.find(&dotted))
                })
        })
    }

    /// The values without the texts of arrays, forms and points whose parts are values too, and
    /// without a series mark.
    pub fn leaves(&self) -> impl Iterator<Item = &NamedValue> {
        // `collect` would add a sort to the WebAssembly of the npm package.
        let mut names = BTreeSet::new();
        names.extend(self.values.iter().map(|it| it.name.as_str()).filter(|it| it.contains('.')));
        let is_expanded = move |value: &NamedValue| {
            value.text.as_ref().is_some_and(|text| text.starts_with('[')) && {
                let prefix = format!("{}.", value.name);
                names.range(prefix.as_str()..).next().is_some_and(|name| name.starts_with(&prefix))
            }
        };
        self.values
            .iter()
            .skip(self.whole().is_some().into())
            .filter(move |value| !is_expanded(value) && mark::text_of(value).is_none())
    }

    /// Name of the column of a value: its name, and its [separate unit](Self::separate_unit).
    pub fn label(&self, value: &NamedValue) -> String {
        let name = &value.name;
        self.separate_unit(value).map_or_else(|| name.clone(), |unit| format!("{name} ({unit})"))
    }

    /// The unit of a SenML record. Other formats have the unit in a name or in another value.
    pub fn separate_unit<'a>(&self, value: &'a NamedValue) -> Option<&'a str> {
        value.unit.as_deref().filter(|unit| match (ContentType(self.content_type), &self.text) {
            (_, Some(text)) => text.starts_with('[') && self.whole().is_none(),
            (ContentType::SENML_JSON | ContentType::SENML_CBOR, None) => true,
            // A reading from a table has no text, and plain JSON can be SenML.
            (ContentType::JSON, None) => {
                unit::of_name(&value.name) != Some(unit)
                    && self.values.iter().all(|other| other.text.as_deref() != Some(unit))
            }
            (_, None) => false,
        })
    }

    /// The content, if the first of several values repeats the content.
    fn whole(&self) -> Option<&str> {
        fn trim(text: &str) -> &str {
            text.trim_start_matches('\u{feff}').trim_ascii()
        }
        let [first, _, ..] = self.values.as_slice() else { return None };
        let text = trim(self.text.as_ref()?);
        (trim(first.text.as_ref()?) == text).then_some(text)
    }
}

/// `None` for binary content.
fn to_text(content_type: ContentType, bytes: &[u8]) -> Option<String> {
    match content_type {
        ContentType::TEXT | ContentType::JSON | ContentType::SENML_JSON => {
            str::from_utf8(bytes).ok().map(str::to_owned)
        }
        ContentType::CBOR | ContentType::SENML_CBOR => cbor::to_json(bytes),
        _ => None,
    }
}

/// A point whose measurement looks like a form or JSON, such as `a=b` or `[a]`. Its stream or its
/// time must show that the text is a point. The text stays one row, so that no row key changes.
fn undetected_point<'a>(
    rules: Rules,
    content_type: ContentType,
    text: &'a str,
    stream: &str,
) -> Option<Point<'a>> {
    if rules < Rules::V3 || content_type != ContentType::TEXT {
        return None;
    }
    line_protocol::single(text).filter(|point| {
        added::ends_in(stream, &point.measurement)
            || (point.time_ns.is_some() && form::parse(text).is_none())
    })
}

/// Returns the values of `text`, which [`to_text`] made of `bytes`.
fn text_values(
    rules: Rules,
    content_type: ContentType,
    bytes: &[u8],
    text: &str,
    bare_name: &str,
) -> Vec<NamedValue> {
    let trimmed = text.trim_start_matches('\u{feff}').trim_ascii();
    let is_json = content_type != ContentType::TEXT || trimmed.starts_with('{');
    let members = is_json.then(|| json::flatten(trimmed, bare_name)).flatten();
    let whole = || NamedValue::number_or_text(bare_name, text);
    if rules == Rules::V1 {
        return members.unwrap_or_else(|| vec![whole()]);
    }
    let is_cbor = matches!(content_type, ContentType::CBOR | ContentType::SENML_CBOR);
    let binary = if is_cbor { cbor::byte_strings(bytes) } else { BTreeSet::new() };
    match members {
        Some(members) => added::to_members(rules, members, trimmed, bare_name, &binary),
        None => added::to_whole(rules, whole(), trimmed, &binary),
    }
}

/// Returns the value of a record, then its sum under the name `NAME.sum`.
fn record_values(rules: Rules, record: &Resolved) -> impl Iterator<Item = NamedValue> {
    let Resolved { name, unit, value, sum, .. } = record;
    let value = value.as_ref().map(|value| match value {
        FieldValue::Number(number) => NamedValue::number_or_text(name, &number.to_string()),
        FieldValue::Text(text) if rules == Rules::V1 => NamedValue::text(name, text),
        FieldValue::Text(text) => NamedValue::quoted(name, text),
        FieldValue::Bool(value) => NamedValue::boolean(name, *value),
        FieldValue::Data(data) => NamedValue::text(name, &HEXLOWER.encode(data)),
    });
    let sum = sum.map(|sum| NamedValue::number_or_text(&format!("{name}.sum"), &sum.to_string()));
    value.into_iter().chain(sum).map(|value| NamedValue { unit: unit.clone(), ..value })
}

/// Converts a JSON Pointer (RFC 6901) or a singular JSONPath (RFC 9535) to a name.
fn dotted(path: &str) -> String {
    if let Some(pointer) = path.strip_prefix('/') {
        return pointer.replace('/', ".").replace("~1", "/").replace("~0", "~");
    }
    let path = path.replace('[', ".").replace([']', '\'', '"'], "");
    path.trim_start_matches('$').trim_start_matches('.').to_owned()
}
