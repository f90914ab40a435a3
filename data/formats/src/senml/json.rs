//! SenML in JSON (RFC 8428 section 5).

use data_encoding::BASE64URL_NOPAD;
use serde_json::value::RawValue;

use super::{DATA, FieldValue, Record, SenmlError, invalid, label};
use crate::{decimal::Decimal, json::Members};

pub(super) fn parse(text: &str) -> Result<Vec<Record>, SenmlError> {
    serde_json::from_str::<Vec<Members<'_>>>(text)?.into_iter().map(record).collect()
}

/// Whether `text` is an array of objects whose members are all fields of SenML.
pub(crate) fn has_known_fields_only(text: &str) -> bool {
    let is_record =
        |object: &Members<'_>| object.0.iter().all(|(name, _)| matches!(label(name), Ok(Some(_))));
    text.trim_ascii_start().starts_with('[')
        && serde_json::from_str::<Vec<Members<'_>>>(text).is_ok_and(|all| all.iter().all(is_record))
}

fn record(fields: Members<'_>) -> Result<Record, SenmlError> {
    let mut record = Record::default();
    for (name, value) in fields.0 {
        if let Some(label) = label(&name)? {
            record.set(label, field_value(label, value)?)?;
        }
    }
    Ok(record)
}

fn field_value(label: i64, value: &RawValue) -> Result<FieldValue, SenmlError> {
    let json = value.get();
    let text = || serde_json::from_str::<String>(json);
    match json.as_bytes().first() {
        Some(b'"') if label == DATA => Ok(FieldValue::Data(base64url(&text()?)?)),
        Some(b'"') => Ok(FieldValue::Text(text()?)),
        Some(b't') => Ok(FieldValue::Bool(true)),
        Some(b'f') => Ok(FieldValue::Bool(false)),
        Some(b'-' | b'0'..=b'9') => {
            let rule = "a number is within the range of a binary64";
            Ok(FieldValue::Number(Decimal::read(json).ok_or_else(|| invalid(rule))?))
        }
        _ => Err(invalid("a field has a value that is not a number, text or boolean")),
    }
}

/// Decodes base64 with the URL alphabet and without padding (RFC 4648 section 5).
fn base64url(text: &str) -> Result<Vec<u8>, SenmlError> {
    BASE64URL_NOPAD
        .decode(text.as_bytes())
        .map_err(|_| invalid("vd is not base64url without padding"))
}
