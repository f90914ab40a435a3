//! Credentials in JSON. All other bytes stay as they are, so numbers keep their digits.

use std::iter;

use weft_formats::check::check_json;

use super::{
    Edit, escapes,
    rule::Secrecy,
    span_of,
    tree::{Scalar, ScalarType, SecretFinder},
};

const PUNCTUATION: &[u8] = b"{}[],: \t\r\n";

/// Finds the secrets of valid JSON, which may contain `nan`.
pub(super) fn edits(json: &[u8], bare: Secrecy) -> Vec<Edit> {
    let mut finder = SecretFinder::new(bare);
    for token in tokens(json) {
        let scalar = |of_type, raw| Scalar {
            span: span_of(json, raw),
            of_type,
            content: escapes::unescape(raw, escape),
        };
        match token {
            [open @ (b'{' | b'[')] => finder.open(*open == b'{'),
            [b'}' | b']'] => finder.close(),
            [other] if PUNCTUATION.contains(other) => {}
            [b'"', raw @ .., _] => finder.add(scalar(ScalarType::Text, raw)),
            b"true" | b"false" | b"null" => finder.add(scalar(ScalarType::Constant, token)),
            _ => finder.add(scalar(ScalarType::Number, token)),
        }
    }
    let edit = |Scalar { span, of_type, content }: Scalar<'_>| match json.get(span.clone()) {
        Some(raw) if of_type == ScalarType::Text => (span, escapes::respell(raw, &content, escape)),
        _ => (span, content.into_owned()),
    };
    finder.finish().map(edit).collect()
}

/// Whether `text` is an object or array if `nan` and `inf` count as numbers, as nodes read it.
pub(super) fn is_structure_with_nan(text: &[u8]) -> bool {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    if !matches!(text.trim_ascii_start(), [b'{' | b'[', ..]) {
        return false;
    }
    let finite = tokens(text).map(|token| {
        let token = str::from_utf8(token).ok()?;
        Some(if token.parse().is_ok_and(|number: f64| !number.is_finite()) { "0" } else { token })
    });
    finite.collect::<Option<String>>().is_some_and(|json| check_json(&json).is_ok())
}

/// Splits any bytes into strings, words and single punctuation marks.
fn tokens(mut json: &[u8]) -> impl Iterator<Item = &[u8]> {
    iter::from_fn(move || {
        let length = match json {
            [] => return None,
            [b'"', rest @ ..] => escapes::split(rest, b"\"", escape).0.len() + 2,
            _ => json.iter().take_while(|byte| !PUNCTUATION.contains(byte)).count(),
        };
        json.split_off(..length.clamp(1, json.len()))
    })
}

fn escape(raw: &[u8]) -> Option<(u8, usize)> {
    match raw {
        [b'\\', b'u', rest @ ..] => Some((escapes::hexadecimal(rest.get(..4)?)?, 6)),
        // All control characters end a word.
        [b'\\', b'b' | b'f' | b'n' | b'r' | b't', ..] => Some((b'\n', 2)),
        [b'\\', byte, ..] => Some((*byte, 2)),
        _ => None,
    }
}
