//! Decoded reading: content as text, and the named values of the content.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::tx::ContentType;

use crate::{
    NamedValue, RowKey, VALUES_MAX, cbor, json,
    rows::{Row, RowContent},
    senml::{self, FieldValue, Resolved},
};

/// Reading with one time. Exactly one of `text` and `data` is present.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Decoded {
    /// Time of the reading, in ms since the Unix epoch.
    pub time: u64,
    /// Number of the reading in its batch; 0 without a batch.
    pub item: u16,
    /// Number of the first value in its SenML pack; 0 for other formats.
    pub part: u16,
    /// Content type with which the reading is stored.
    pub content_type: u16,
    /// Content as sent; CBOR and resolved SenML as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Binary content, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Values in the order in which they were sent. Binary content has no values.
    pub values: Vec<NamedValue>,
}

impl Decoded {
    pub(crate) fn new(stream: &str, row: &Row<'_>) -> Self {
        let (RowKey { time, item, part }, content_type) = (row.key, row.content_type.0);
        let empty = Self { time: time.as_millis(), item, part, content_type, ..Self::default() };
        let bare_name = stream.rsplit('/').find(|part| !part.is_empty()).unwrap_or(stream);
        let (text, values) = match row.content {
            RowContent::Records(records) => {
                let values: Vec<_> = records.iter().flat_map(record_values).collect();
                (senml::to_json(records), (values.len() <= VALUES_MAX).then_some(values))
            }
            RowContent::Bytes(bytes) => {
                let Some(text) = to_text(row.content_type, bytes) else {
                    return Self { data: Some(HEXLOWER.encode(bytes)), ..empty };
                };
                let json = text.trim_start_matches('\u{feff}').trim_ascii();
                let is_json = row.content_type != ContentType::TEXT || json.starts_with('{');
                let values = is_json.then(|| json::flatten(json, bare_name)).flatten();
                (text, values)
            }
        };
        let values = values.unwrap_or_else(|| vec![NamedValue::number_or_text(bare_name, &text)]);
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

/// Returns the value of a record, then its sum under the name `NAME.sum`.
fn record_values(record: &Resolved) -> impl Iterator<Item = NamedValue> {
    let Resolved { name, unit, value, sum, .. } = record;
    let value = value.as_ref().map(|value| match value {
        FieldValue::Number(number) => NamedValue::number_or_text(name, &number.to_string()),
        FieldValue::Text(text) => NamedValue::text(name, text),
        FieldValue::Bool(value) => NamedValue::boolean(name, *value),
        FieldValue::Data(data) => NamedValue::text(name, &HEXLOWER.encode(data)),
    });
    let sum = sum.map(|sum| NamedValue::number_or_text(&format!("{name}.sum"), &sum.to_string()));
    value.into_iter().chain(sum).map(|value| NamedValue { unit: unit.clone(), ..value })
}
