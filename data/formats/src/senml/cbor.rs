//! SenML in CBOR (RFC 8428 section 6).
//!
//! Floats are converted to the shortest decimal that parses as the same value at their own width.
//! So a single-precision 21.4 is stored as 21.4, not as 21.399999618530273. Half-precision values
//! are converted to single precision first.

use minicbor::{
    Decoder,
    data::{Tag, Type},
};
use serde_json::{Map, Value};

use super::{DATA, FIELDS, FieldValue, Record, SenmlError, invalid, label};
use crate::{
    cbor::{has_more, to_json},
    decimal::Decimal,
};

/// Converts a pack from CBOR to JSON without resolving its records. `None` for other bytes, and for
/// a pack with binary values or unknown fields.
pub fn transcode(bytes: &[u8]) -> Option<Value> {
    let rename = |(key, value): (String, Value)| {
        let label = key.parse::<i64>().ok().filter(|label| *label != DATA)?;
        let (name, _) = FIELDS.iter().find(|(_, known)| *known == label)?;
        Some(((*name).to_owned(), value))
    };
    let records: Vec<Map<String, Value>> = serde_json::from_str(&to_json(bytes)?).ok()?;
    let convert = |record: Map<_, _>| record.into_iter().map(rename).collect::<Option<Map<_, _>>>();
    records.into_iter().map(convert).collect()
}

pub(super) fn parse(payload: &[u8]) -> Result<Vec<Record>, SenmlError> {
    let mut decoder = Decoder::new(payload);
    let count = decoder.array()?;
    let mut records = Vec::new();
    while has_more(&mut decoder, count, records.len())? {
        records.push(record(&mut decoder)?);
    }
    if decoder.position() != payload.len() {
        return Err(invalid("bytes follow the pack"));
    }
    Ok(records)
}

fn record(decoder: &mut Decoder<'_>) -> Result<Record, SenmlError> {
    let count = decoder.map()?;
    let mut record = Record::default();
    let mut read = 0;
    while has_more(decoder, count, read)? {
        read += 1;
        let label = match decoder.datatype()? {
            Type::String => label(decoder.str()?)?,
            _ => Some(i64::from(decoder.i32()?)),
        };
        match label.filter(|label| (-6..=8).contains(label)) {
            Some(label) => record.set(label, field_value(decoder)?)?,
            None => decoder.skip()?,
        }
    }
    Ok(record)
}

fn field_value(decoder: &mut Decoder<'_>) -> Result<FieldValue, SenmlError> {
    let number = match decoder.datatype()? {
        Type::String => return Ok(FieldValue::Text(decoder.str()?.to_owned())),
        Type::Bytes => return Ok(FieldValue::Data(decoder.bytes()?.to_vec())),
        Type::Bool => return Ok(FieldValue::Bool(decoder.bool()?)),
        Type::F16 => Decimal::parse(&format!("{:e}", decoder.f16()?)),
        Type::F32 => Decimal::parse(&format!("{:e}", decoder.f32()?)),
        Type::F64 => Decimal::float(decoder.f64()?),
        Type::Tag => fraction(decoder)?,
        _ => Decimal::integer(decoder.int()?.into()),
    };
    let rule = "a number is finite and within 1e-400 to 1e400; leave out a record without a value";
    number.map(FieldValue::Number).ok_or_else(|| invalid(rule))
}

/// Parses a decimal fraction (RFC 8949 section 3.4.4).
fn fraction(decoder: &mut Decoder<'_>) -> Result<Option<Decimal>, SenmlError> {
    if decoder.tag()? != Tag::new(4) || decoder.array()? != Some(2) {
        return Err(invalid("a number is an integer, a float or a decimal fraction"));
    }
    let exponent = decoder.i32()?;
    Ok(Decimal::new(decoder.int()?.into(), exponent))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn decodes_a_pack_to_senml_json() {
        // [{0: "a", 1: "Cel", 2: 4([-1, 214]), 6: 1767480600}, {0: "b", 4: true, 6: -5}]
        let pack = b"\x82\xa4\x00\x61a\x01\x63Cel\x02\xc4\x82\x20\x18\xd6\x06\x1a\x69\x59\x9d\x18\
            \xa3\x00\x61b\x04\xf5\x06\x24";
        let expected = json!([
            { "n": "a", "u": "Cel", "v": 21.4, "t": 1_767_480_600 },
            { "n": "b", "vb": true, "t": -5 },
        ]);
        assert_eq!(transcode(pack), Some(expected));
        for length in 0..pack.len() {
            assert_eq!(transcode(&pack[..length]), None, "cut to {length}");
        }
        assert_eq!(transcode(b"\x81\xa1\x08\x41\x00"), None, "a binary value");
        assert_eq!(transcode(b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff"), None, "an endless pack");
    }
}
