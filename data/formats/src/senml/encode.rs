//! Encoders of resolved SenML records: JSON for readers, deterministic CBOR for the ledger.

use data_encoding::BASE64URL_NOPAD;
use minicbor::Encoder;

use super::{
    BASE_VERSION, BOOL, DATA, FieldValue, NAME, Resolved, SUM, TEXT, TIME, UNIT, UPDATE, VALUE,
};
use crate::{decimal::Decimal, json::quote};

/// Encodes records as a pack in JSON. Numbers keep every digit.
pub(crate) fn to_json(records: &[Resolved]) -> String {
    format!("[{}]", records.iter().map(json_object).collect::<Vec<_>>().join(","))
}

fn json_object(record: &Resolved) -> String {
    let value = record.value.as_ref().map(|value| match value {
        FieldValue::Number(number) => ("v", number.to_string()),
        FieldValue::Text(text) => ("vs", quote(text)),
        FieldValue::Bool(value) => ("vb", value.to_string()),
        FieldValue::Data(data) => ("vd", quote(&BASE64URL_NOPAD.encode(data))),
    });
    let fields = [
        Some(("n", quote(&record.name))),
        record.unit.as_deref().map(|unit| ("u", quote(unit))),
        value,
        record.sum.map(|sum| ("s", sum.to_string())),
        Some(("t", record.time.to_string())),
        record.update.map(|update| ("ut", update.to_string())),
        record.version.map(|version| ("bver", version.to_string())),
    ];
    let members = fields.into_iter().flatten().map(|(name, json)| format!("\"{name}\":{json}"));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

pub(super) fn to_cbor(records: &[Resolved]) -> Vec<u8> {
    let mut encoder = Encoder::new(Vec::new());
    write(records, &mut encoder).expect("writing to a vector cannot fail");
    encoder.into_writer()
}

type Written = Result<(), minicbor::encode::Error<!>>;

/// Writes keys in the order of deterministic CBOR: 0 to 8, then -1.
fn write(records: &[Resolved], encoder: &mut Encoder<Vec<u8>>) -> Written {
    encoder.array(records.len() as u64)?;
    for record in records {
        let optional = [
            record.unit.is_some(),
            record.value.is_some(),
            record.sum.is_some(),
            record.update.is_some(),
            record.version.is_some(),
        ];
        encoder.map(2 + optional.iter().filter(|is_there| **is_there).count() as u64)?;
        encoder.i64(NAME)?.str(&record.name)?;
        if let Some(unit) = &record.unit {
            encoder.i64(UNIT)?.str(unit)?;
        }
        match &record.value {
            Some(FieldValue::Number(value)) => number(VALUE, *value, encoder)?,
            Some(FieldValue::Text(text)) => drop(encoder.i64(TEXT)?.str(text)?),
            Some(FieldValue::Bool(value)) => drop(encoder.i64(BOOL)?.bool(*value)?),
            Some(FieldValue::Data(_)) | None => {}
        }
        if let Some(sum) = record.sum {
            number(SUM, sum, encoder)?;
        }
        number(TIME, record.time, encoder)?;
        if let Some(update) = record.update {
            number(UPDATE, update, encoder)?;
        }
        if let Some(FieldValue::Data(data)) = &record.value {
            encoder.i64(DATA)?.bytes(data)?;
        }
        if let Some(version) = record.version {
            number(BASE_VERSION, version, encoder)?;
        }
    }
    Ok(())
}

/// Writes an integer if possible, otherwise a decimal fraction (RFC 8949 section 3.4.4).
fn number(label: i64, value: Decimal, encoder: &mut Encoder<Vec<u8>>) -> Written {
    encoder.i64(label)?;
    if let Some(integer) = value.as_integer() {
        return integer_item(integer, encoder);
    }
    encoder.tag(minicbor::data::Tag::new(4))?.array(2)?.i32(value.exponent())?;
    integer_item(value.mantissa(), encoder)
}

fn integer_item(value: i128, encoder: &mut Encoder<Vec<u8>>) -> Written {
    // A mantissa is always in the range of CBOR integers.
    let integer = minicbor::data::Int::try_from(value).unwrap_or_else(|_| 0_u8.into());
    encoder.int(integer)?;
    Ok(())
}
