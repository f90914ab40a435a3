//! Credentials in CBOR, which includes stored SenML. All other items keep their encoding.

use std::borrow::Cow;

use minicbor::{Decoder, Encoder, data::Type, decode::Error};

use super::{
    Edit,
    rule::Secrecy,
    tree::{Scalar, ScalarType, SecretFinder},
};

/// Tags of big numbers and decimal fractions (RFC 8949 sections 3.4.3 and 3.4.4).
const NUMBER_TAGS: [u64; 3] = [2, 3, 4];

/// Whether `bytes` begin with an array or a map.
pub(super) fn is_container(bytes: &[u8]) -> bool {
    let first = Decoder::new(bytes).datatype();
    matches!(first, Ok(Type::Array | Type::ArrayIndef | Type::Map | Type::MapIndef))
}

/// Finds the secrets of one well-formed item.
pub(super) fn edits(bytes: &[u8], bare: Secrecy) -> Vec<Edit> {
    let mut finder = SecretFinder::new(bare);
    // The findings before a malformed part still count.
    let _ = read(&mut Decoder::new(bytes), &mut finder);
    finder.finish().filter_map(encode).collect()
}

fn read<'a>(decoder: &mut Decoder<'a>, finder: &mut SecretFinder<'a>) -> Result<(), Error> {
    // Missing items of each open container; `None` for an indefinite length.
    let mut missing: Vec<Option<u64>> = Vec::new();
    loop {
        let datatype = decoder.datatype()?;
        if datatype == Type::Tag && !NUMBER_TAGS.contains(&decoder.probe().tag()?.as_u64()) {
            decoder.tag()?;
            continue;
        }
        if let Some(Some(count)) = missing.last_mut() {
            *count -= 1;
        }
        match datatype {
            Type::Array | Type::ArrayIndef => {
                missing.push(decoder.array()?);
                finder.open(false);
            }
            Type::Map | Type::MapIndef => {
                missing.push(decoder.map()?.map(|members| members.saturating_mul(2)));
                finder.open(true);
            }
            Type::Break => {
                decoder.set_position(decoder.position() + 1);
                missing.pop();
                finder.close();
            }
            _ => finder.add(scalar(decoder, datatype)?),
        }
        while missing.pop_if(|count| *count == Some(0)).is_some() {
            finder.close();
        }
        if missing.is_empty() {
            return Ok(());
        }
    }
}

fn scalar<'a>(decoder: &mut Decoder<'a>, datatype: Type) -> Result<Scalar<'a>, Error> {
    let start = decoder.position();
    let (of_type, content) = match datatype {
        Type::String => (ScalarType::Text, Cow::from(decoder.str()?.as_bytes())),
        Type::StringIndef => {
            let text: String = decoder.str_iter()?.collect::<Result<_, _>>()?;
            (ScalarType::Text, text.into_bytes().into())
        }
        Type::Bytes | Type::BytesIndef => {
            let chunks: Vec<_> = decoder.bytes_iter()?.collect::<Result<_, _>>()?;
            (ScalarType::Bytes, chunks.concat().into())
        }
        Type::Bool | Type::Null | Type::Undefined | Type::Simple => {
            (decoder.skip().map(|()| ScalarType::Constant)?, Cow::default())
        }
        // Only the digits of small integers matter, as labels of SenML and as PINs.
        Type::U8 | Type::I8 | Type::U16 | Type::U32 => {
            (ScalarType::Number, decoder.i64()?.to_string().into_bytes().into())
        }
        _ => (decoder.skip().map(|()| ScalarType::Number)?, Cow::default()),
    };
    Ok(Scalar { span: start..decoder.position(), of_type, content })
}

fn encode(Scalar { span, of_type, content }: Scalar<'_>) -> Option<Edit> {
    let mut encoder = Encoder::new(Vec::new());
    let encoded = match of_type {
        ScalarType::Text => encoder.str(&String::from_utf8_lossy(&content)),
        ScalarType::Bytes => encoder.bytes(&content),
        ScalarType::Number | ScalarType::Constant => encoder.u8(0),
    };
    encoded.ok()?;
    Some((span, encoder.into_writer()))
}
