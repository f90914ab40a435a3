//! Content type detection for payloads without a declared type.
//!
//! Invariant: a payload counts as JSON or text only if this holds for all its bytes. Gateways
//! and clients share this rule.

use serde::de::IgnoredAny;
use weft_core::tx::ContentType;

/// Detects the content type of `bytes`: JSON for an object or array, text for UTF-8 without binary
/// control characters, raw for any other bytes.
///
/// ```
/// use weft_core::tx::ContentType;
/// use weft_formats::detect_content_type;
///
/// assert_eq!(detect_content_type(br#"{"v": 21.4}"#), ContentType::JSON);
/// assert_eq!(detect_content_type(br#"{"v": nan}"#), ContentType::TEXT);
/// assert_eq!(detect_content_type(&[0x01, 0x67, 0x01, 0x10]), ContentType::RAW);
/// ```
pub fn detect_content_type(bytes: &[u8]) -> ContentType {
    match core::str::from_utf8(bytes) {
        Ok(text) if is_json_structure(text) => ContentType::JSON,
        Ok(_) if !bytes.iter().any(|byte| is_binary(*byte)) => ContentType::TEXT,
        _ => ContentType::RAW,
    }
}

/// Whether `text` is an object or array. A single number or word counts as text.
pub fn is_json_structure(text: &str) -> bool {
    text.trim_ascii_start().starts_with(['{', '['])
        && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Whether a byte occurs only in binary data ("binary data byte" of the WHATWG MIME Sniffing
/// standard). Text may contain tabs, line ends, form feeds and escape sequences.
const fn is_binary(byte: u8) -> bool {
    byte < 0x20 && !matches!(byte, b'\t' | b'\n' | 0x0c | b'\r' | 0x1b)
}
