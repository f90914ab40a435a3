//! Measurement: the content of a new reading, as a program hands it to a post or a sale.

use weft_api::content::detect_content_type;
use weft_core::tx::ContentType;

/// The content of a new reading. A text, a number or bytes convert to it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Measurement {
    /// The content.
    pub content: Vec<u8>,
    /// The default is JSON for an object or an array, text for other UTF-8, and raw for the rest.
    pub content_type: Option<ContentType>,
    /// The time of the measurement, such as `2026-12-15T14:00:00Z`. The default is now.
    pub time: Option<String>,
    /// Confirms that each partner may read the stream, for good. A site needs this for the first
    /// reading of the account in a stream.
    pub public: bool,
}

impl Measurement {
    /// A reading with this content, measured now.
    pub fn new(content: impl Into<Vec<u8>>) -> Self {
        Self { content: content.into(), content_type: None, time: None, public: false }
    }

    /// Sets [`Self::time`].
    #[must_use]
    pub fn at(self, time: impl Into<String>) -> Self {
        Self { time: Some(time.into()), ..self }
    }

    /// Sets [`Self::public`].
    #[must_use]
    pub fn public(self) -> Self {
        Self { public: true, ..self }
    }
}

impl From<&str> for Measurement {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl From<String> for Measurement {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<Vec<u8>> for Measurement {
    fn from(bytes: Vec<u8>) -> Self {
        Self::new(bytes)
    }
}

impl From<f64> for Measurement {
    fn from(number: f64) -> Self {
        Self::new(number.to_string())
    }
}

/// Detects the content type of bytes as a gateway does, but all valid UTF-8 counts as text.
pub fn guess(bytes: &[u8]) -> ContentType {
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
}
