//! Declared payload types: media types of HTTP and MQTT 5, content formats of CoAP.

use encoding_rs::Encoding;
use weft_core::tx::ContentType;

use super::charset::charset;

/// Content format of a sealed body, next to [`ContentType::BATCH`] in CoAP's experimental range.
const SEALED_BODY_FORMAT: u16 = 65_002;

/// Payload type that the sender declared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Declared {
    /// No declaration: the type is detected.
    #[default]
    Nothing,
    /// Known content type.
    Type(ContentType),
    /// Known content type in an encoding other than UTF-8.
    Encoded(ContentType, &'static Encoding),
    /// Sealed body.
    Sealed,
}

impl Declared {
    /// Parses a media type. An unknown type counts as absent.
    pub(crate) fn media_type(text: &str) -> Self {
        let essence = text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let content_type = match essence.as_str() {
            "application/vnd.weft.body" => return Self::Sealed,
            "text/plain" => ContentType::TEXT,
            "application/octet-stream" => ContentType::RAW,
            "application/senml+json" => ContentType::SENML_JSON,
            "application/senml+cbor" => ContentType::SENML_CBOR,
            "application/json" | "text/json" => ContentType::JSON,
            "application/cbor" => ContentType::CBOR,
            // Structured syntax suffixes (RFC 6839 section 3.1, RFC 8949 section 9.5).
            other if other.ends_with("+json") => ContentType::JSON,
            other if other.ends_with("+cbor") => ContentType::CBOR,
            // Also the type of forms, which curl and many libraries send with any content.
            _ => return Self::Nothing,
        };
        let encoded = |encoding| Self::Encoded(content_type, encoding);
        charset(text).map_or(Self::Type(content_type), encoded)
    }

    /// Parses a CoAP content format (RFC 7252 section 12.3, RFC 8428 section 12.3). An unknown
    /// format counts as absent.
    pub(crate) fn content_format(number: u16) -> Self {
        let known = [
            ContentType::TEXT,
            ContentType::RAW,
            ContentType::JSON,
            ContentType::CBOR,
            ContentType::SENML_JSON,
            ContentType::SENML_CBOR,
        ];
        match number {
            SEALED_BODY_FORMAT => Self::Sealed,
            _ if known.contains(&ContentType(number)) => Self::Type(ContentType(number)),
            _ => Self::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_types_are_known_by_name_and_by_suffix() {
        let types = [
            ("text/plain; charset=utf-8", ContentType::TEXT),
            ("text/plain; charset=nonsense", ContentType::TEXT),
            ("Application/SenML+CBOR", ContentType::SENML_CBOR),
            ("TEXT/JSON", ContentType::JSON),
            ("application/vnd.api+json;version=2", ContentType::JSON),
            ("application/ace+cbor", ContentType::CBOR),
        ];
        for (text, expected) in types {
            assert_eq!(Declared::media_type(text), Declared::Type(expected), "{text}");
        }
        for unknown in ["text/html", "text/csv", "application/x-ndjson", "json"] {
            assert_eq!(Declared::media_type(unknown), Declared::Nothing, "{unknown}");
        }
    }

    #[test]
    fn content_formats_are_those_of_the_ledger_and_one_for_sealed_bodies() {
        let senml = Declared::Type(ContentType::SENML_CBOR);
        assert_eq!(Declared::content_format(112), senml);
        assert_eq!(Declared::content_format(65_002), Declared::Sealed);
        for unknown in [41, 65_000, 65_001] {
            assert_eq!(Declared::content_format(unknown), Declared::Nothing);
        }
    }
}
