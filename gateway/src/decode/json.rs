//! JSON decoder (RFC 8259): validates, and removes white space between tokens.
//!
//! Invariant: numbers and strings are stored byte for byte as received, without rounding or
//! different escapes.

use encoding_rs::Encoding;
use weft_core::tx::ContentType;
use weft_formats::{check::check_json, is_json_structure};

use super::{Decoded, FormatError, charset::to_utf8, text::trim_nul};

pub(super) fn decode(
    payload: &[u8],
    charset: Option<&'static Encoding>,
) -> Result<Decoded, FormatError> {
    let text = to_utf8(payload, charset)?;
    let text = trim_nul(&text);
    check_json(text)?;
    Ok(reading(text))
}

/// Decodes an object or array. `None` for any other text.
pub(super) fn decode_structure(text: &str) -> Option<Decoded> {
    is_json_structure(text).then(|| reading(text))
}

/// Creates a reading from valid JSON.
fn reading(json: &str) -> Decoded {
    Decoded::untimed(ContentType::JSON, without_white_space(json.as_bytes()))
}

/// Removes white space between the tokens of valid JSON.
fn without_white_space(json: &[u8]) -> Vec<u8> {
    let mut in_string = false;
    let mut escaped = false;
    let keep = |byte: &u8| {
        if in_string {
            (in_string, escaped) = match (*byte, escaped) {
                (_, true) => (true, false),
                (b'\\', false) => (true, true),
                (byte, false) => (byte != b'"', false),
            };
            return true;
        }
        in_string = *byte == b'"';
        !matches!(*byte, b' ' | b'\t' | b'\n' | b'\r')
    };
    json.iter().copied().filter(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn white_space_is_removed_between_tokens_and_kept_in_strings() {
        let json =
            b" { \"a b\" : [ 1.50 ,\n\"c \\\" d \" , \"\\\\\" , 12345678901234567890 ] }\r\n";
        let expected = b"{\"a b\":[1.50,\"c \\\" d \",\"\\\\\",12345678901234567890]}";
        assert_eq!(without_white_space(json), expected);
        let Decoded::Reading { content_type, bytes, .. } = decode(json, None).unwrap() else {
            panic!()
        };
        assert_eq!((content_type, &bytes[..]), (ContentType::JSON, &expected[..]));
    }

    #[test]
    fn invalid_json_is_refused_with_its_position() {
        for text in ["", "{", "{\"a\":}", "[1 2]", "nul", "\"\\x\""] {
            let error = decode(text.as_bytes(), None).unwrap_err();
            assert!(error.to_string().contains("column"), "{text:?}: {error}");
            assert!(!error.to_string().contains("no such number"), "{text:?}: {error}");
        }
        assert!(decode(b"\"\xff\"", None).is_err());
    }

    #[test]
    fn non_finite_numbers_are_explained() {
        for number in ["nan", "NaN", "-nan", "inf", "-Infinity", "1.#QNAN", "-1.#IND", "1.#INF"] {
            for text in [
                format!("{{\"a\":1,\n \"hum\": {number}}}"),
                format!("[{number},2]"),
                number.to_owned(),
            ] {
                let error = decode(text.as_bytes(), None).unwrap_err().to_string();
                assert!(error.contains("JSON has no such number"), "{text}: {error}");
            }
        }
        let error = decode(b"{\"a\":1}\0\0", None).unwrap_err().to_string();
        assert!(error.contains("zero bytes"), "{error}");
    }
}
