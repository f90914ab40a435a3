//! Conversion of CBOR to JSON (RFC 8949 section 6.1).
//!
//! Byte strings become hexadecimal text, like all binary data in Weft. Decimal fractions become
//! numbers, and other tags are omitted. A float is written with the shortest digits of its width.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use minicbor::{
    Decoder,
    data::{Token, Type},
    decode::Error,
};

use crate::{DEPTH_MAX, decimal::Decimal, json::quote};

/// Tag of a decimal fraction (section 3.4.4).
const DECIMAL_FRACTION: u64 = 4;

/// Tag of a negative big number (section 3.4.3).
const NEGATIVE_BIGNUM: u64 = 3;

/// Converts one item. `None` if `bytes` are not exactly one item that JSON can represent.
pub(crate) fn to_json(bytes: &[u8]) -> Option<String> {
    let mut decoder = Decoder::new(bytes);
    convert(&mut decoder, 0).ok().filter(|_| decoder.position() == bytes.len())
}

/// The byte strings of an item as [`to_json`] writes them. Their digits are not numbers.
pub(crate) fn byte_strings(bytes: &[u8]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut chunks = None;
    for token in Decoder::new(bytes).tokens().map_while(Result::ok) {
        match (token, &mut chunks) {
            (Token::BeginBytes, _) => chunks = Some(String::new()),
            (Token::Bytes(chunk), Some(text)) => HEXLOWER.encode_append(chunk, text),
            (Token::Bytes(bytes), None) => found.extend([HEXLOWER.encode(bytes)]),
            _ => found.extend(chunks.take()),
        }
    }
    found
}

/// Whether another element follows, in an array or map with `count` elements or of indefinite
/// length.
pub(crate) fn has_more(
    decoder: &mut Decoder<'_>,
    count: Option<u64>,
    read: usize,
) -> Result<bool, Error> {
    match count {
        Some(count) => Ok((read as u64) < count),
        None if decoder.datatype()? == Type::Break => {
            decoder.set_position(decoder.position() + 1);
            Ok(false)
        }
        None => Ok(true),
    }
}

fn convert(decoder: &mut Decoder<'_>, depth: usize) -> Result<String, Error> {
    if depth > DEPTH_MAX {
        return Err(Error::message("nested too deeply"));
    }
    let float = |digits: String| Decimal::parse(&digits).map_or("null".into(), |n| n.to_string());
    Ok(match decoder.datatype()? {
        Type::Bool => decoder.bool()?.to_string(),
        Type::Null | Type::Undefined => decoder.skip().map(|()| "null".to_owned())?,
        Type::F16 | Type::F32 => float(format!("{:e}", decoder.f32()?)),
        Type::F64 => float(format!("{:e}", decoder.f64()?)),
        Type::String | Type::StringIndef => {
            quote(&decoder.str_iter()?.collect::<Result<String, _>>()?)
        }
        Type::Bytes | Type::BytesIndef => {
            quote(&HEXLOWER.encode(&decoder.bytes_iter()?.collect::<Result<Vec<_>, _>>()?.concat()))
        }
        Type::Array | Type::ArrayIndef => {
            let count = decoder.array()?;
            let mut items = Vec::new();
            while has_more(decoder, count, items.len())? {
                items.push(convert(decoder, depth + 1)?);
            }
            format!("[{}]", items.join(","))
        }
        Type::Map | Type::MapIndef => {
            let count = decoder.map()?;
            let mut members = Vec::new();
            while has_more(decoder, count, members.len())? {
                // At the depth limit, so that a key cannot contain further items.
                let key = convert(decoder, DEPTH_MAX.max(depth + 1))?;
                let key = if key.starts_with('"') { key } else { quote(&key) };
                members.push(format!("{key}:{}", convert(decoder, depth + 1)?));
            }
            format!("{{{}}}", members.join(","))
        }
        Type::Tag => match decoder.tag()?.as_u64() {
            DECIMAL_FRACTION => {
                let (exponent, mantissa): (i32, minicbor::data::Int) = decoder.decode()?;
                let number = Decimal::new(mantissa.into(), exponent);
                number.ok_or_else(|| Error::message("number out of range"))?.to_string()
            }
            NEGATIVE_BIGNUM => quote(&format!("~{}", HEXLOWER.encode(decoder.bytes()?))),
            _ => convert(decoder, depth + 1)?,
        },
        _ => i128::from(decoder.int()?).to_string(),
    })
}
