//! Import: turns files, pipes and the telemetry of this machine into readings.
//!
//! ```text
//! source                 opens the input: an argument, a file, standard input
//! text                   decodes any encoding to UTF-8
//! table, lines           splits text into rows or lines; timestamp: their times
//! file                   validates a whole file before its first reading is posted
//! destination            decodes each reading as a node will
//! known_rows             recognizes the rows of an earlier export
//! ```

pub(crate) mod destination;
pub(crate) mod entry;
pub(crate) mod file;
pub(crate) mod fuzz;
pub(crate) mod known_rows;
mod line_limit;
mod lines;
pub(crate) mod options;
#[cfg(test)]
mod samples;
pub(crate) mod source;
pub(crate) mod table;
pub(crate) mod telemetry;
pub(crate) mod text;
pub(crate) mod timestamp;

use weft_core::tx::ContentType;
use weft_gateway::detect_content_type;

pub(crate) fn parse_content_type(text: &str) -> Result<ContentType, String> {
    let named = ContentType::from_name(text).or_else(|| text.parse().ok().map(ContentType));
    named.ok_or_else(|| {
        "expected text, raw, json, cbor, senml-json, senml-cbor or a number below 65536".to_owned()
    })
}

/// Detects the content type of bytes as a gateway does, but all valid UTF-8 counts as text.
pub(crate) fn guess(bytes: &[u8]) -> ContentType {
    match detect_content_type(bytes) {
        ContentType::RAW if str::from_utf8(bytes).is_ok() => ContentType::TEXT,
        found => found,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_content_types_as_documented() {
        for (bytes, expected) in [
            (&b"{\"v\":1}"[..], ContentType::JSON),
            (b" [1, 2]\n", ContentType::JSON),
            (b"{\"v\":", ContentType::TEXT),
            (b"21.4", ContentType::TEXT),
            (b"", ContentType::TEXT),
            (b"\xff\xfe", ContentType::RAW),
            (b"a\0", ContentType::TEXT),
            (b"{\"unit\":\"\xb0F\"}", ContentType::RAW),
        ] {
            assert_eq!(guess(bytes), expected, "{bytes:?}");
        }
    }

    #[test]
    fn parses_content_types_by_name_and_number() {
        assert_eq!(parse_content_type("senml-cbor"), Ok(ContentType::SENML_CBOR));
        assert_eq!(parse_content_type("40000"), Ok(ContentType(40_000)));
        assert!(parse_content_type("xml").is_err() && parse_content_type("70000").is_err());
    }
}
