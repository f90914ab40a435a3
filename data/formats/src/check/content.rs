//! Content check: whether bytes have their declared type, with hints for common mistakes.

use minicbor::Decoder;
use serde::de::IgnoredAny;
use weft_core::{time::Time, tx::ContentType};

use super::TimeError;
use crate::senml::{Pack, SenmlError};

/// Names of non-finite numbers, which JSON lacks, as printed by C, C++ and JavaScript.
const NO_NUMBERS: [&str; 6] = ["nan", "inf", "infinity", "ind", "qnan", "snan"];

/// Reason why content would not be decoded as its declared type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ContentError {
    /// The byte with this number, counted from 1, is not UTF-8.
    #[error("invalid UTF-8 text: byte {0} is not UTF-8")]
    Text(usize),
    /// The text is not JSON: position and cause.
    #[error("invalid JSON: {0}")]
    Json(String),
    /// The bytes are not one CBOR item: position and cause.
    #[error("invalid CBOR: {0}")]
    Cbor(String),
    /// The pack violates this rule.
    #[error("invalid SenML (RFC 8428): {0}")]
    Senml(&'static str),
    /// SenML does not allow this name, which includes its base name.
    #[error(
        "invalid SenML (RFC 8428): the name {0:?} must begin with a letter, a digit or a slash, \
         and contain only those and - : . _"
    )]
    SenmlName(String),
    /// A record has an implausible time.
    #[error("invalid SenML (RFC 8428): {0}; write bt and t in seconds")]
    SenmlTime(TimeError),
}

impl ContentError {
    /// Explains why a pack was refused. `json` is the pack if the pack is in JSON.
    pub fn from_senml(json: &str, error: SenmlError) -> Self {
        match error {
            SenmlError::Json(error) => Self::from_json(json, &error),
            SenmlError::Cbor(error) => Self::Cbor(error.to_string()),
            SenmlError::Invalid(rule) => Self::Senml(rule),
            SenmlError::Name(name) => Self::SenmlName(name),
        }
    }

    fn from_json(text: &str, error: &serde_json::Error) -> Self {
        let hint = if NO_NUMBERS.contains(&word_at(text, error.line(), error.column()).as_str()) {
            "; JSON has no such number: send null, or omit the member"
        } else if text.contains('\0') {
            "; it contains zero bytes: send only the text, without the rest of its buffer"
        } else {
            ""
        };
        Self::Json(format!("{error}{hint}"))
    }
}

/// Checks that `bytes` have their `content_type`, and that the times of a SenML pack are plausible
/// at `now`. Types that nodes do not decode always pass.
pub fn check_content(
    content_type: ContentType,
    bytes: &[u8],
    now: Time,
) -> Result<(), ContentError> {
    let bytes = crate::rows::trim_nul(content_type, bytes);
    let text =
        || str::from_utf8(bytes).map_err(|error| ContentError::Text(error.valid_up_to() + 1));
    match content_type {
        ContentType::TEXT => text().map(drop)?,
        ContentType::JSON => check_json(text()?.trim_start_matches('\u{feff}'))?,
        ContentType::CBOR => check_cbor(bytes)?,
        ContentType::SENML_JSON => {
            let json = text()?;
            Pack::from_json(json, now).map_err(|error| ContentError::from_senml(json, error))?;
        }
        ContentType::SENML_CBOR => {
            Pack::from_cbor(bytes, now).map_err(|error| ContentError::from_senml("", error))?;
        }
        _ => {}
    }
    let pack = crate::rows::parse_pack(content_type, bytes, now);
    pack.map_or(Ok(()), |pack| pack.check_times(now)).map_err(ContentError::SenmlTime)
}

/// Checks that `text` is one JSON value (RFC 8259).
pub fn check_json(text: &str) -> Result<(), ContentError> {
    let parsed = serde_json::from_str::<IgnoredAny>(text);
    parsed.map(drop).map_err(|error| ContentError::from_json(text, &error))
}

/// Checks that `bytes` are one well-formed CBOR item (RFC 8949).
pub fn check_cbor(bytes: &[u8]) -> Result<(), ContentError> {
    let mut decoder = Decoder::new(bytes);
    decoder.skip().map_err(|error| ContentError::Cbor(error.to_string()))?;
    if decoder.position() != bytes.len() {
        return Err(ContentError::Cbor("bytes follow the first item".to_owned()));
    }
    Ok(())
}

/// Returns the word at a position, in lower case and without its sign.
fn word_at(text: &str, line: usize, column: usize) -> String {
    let line = text.split('\n').nth(line.saturating_sub(1)).unwrap_or_default().as_bytes();
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.#".contains(byte);
    let (before, after) = line.split_at(column.saturating_sub(1).min(line.len()));
    let begin = before.iter().rev().take_while(|byte| is_part(byte)).count();
    let end = after.iter().take_while(|byte| is_part(byte)).count();
    let word = line.get(before.len() - begin..before.len() + end).unwrap_or_default();
    let word = String::from_utf8_lossy(word).to_ascii_lowercase();
    word.trim_start_matches(|letter: char| !letter.is_ascii_alphabetic()).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time::from_millis(1_760_000_000_000);

    #[test]
    fn content_of_another_type_is_refused_with_the_cause() {
        for (content_type, bytes, cause) in [
            (ContentType::TEXT, &b"21\xb0C"[..], "byte 3"),
            (ContentType::JSON, b"{\"v\":nan}", "no such number"),
            (ContentType::CBOR, b"21.4", "bytes follow"),
            (ContentType::SENML_JSON, br#"[{"n":"a b","v":1}]"#, "\"a b\""),
            (ContentType::SENML_CBOR, br#"[{"n":"a","v":1}]"#, "invalid CBOR"),
        ] {
            let error = check_content(content_type, bytes, NOW).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
            assert_eq!(check_content(ContentType::RAW, bytes, NOW), Ok(()));
        }
    }

    #[test]
    fn each_time_of_a_pack_is_checked() {
        for content_type in [ContentType::SENML_JSON, ContentType::JSON] {
            let check = |time: &str| {
                let pack = format!(r#"[{{"n":"a","v":1,"t":1.7e9}},{{"n":"a","v":2,"t":{time}}}]"#);
                check_content(content_type, pack.as_bytes(), NOW).map_err(|error| error.to_string())
            };
            for time in ["0", "-5", "120", "1759999999.5"] {
                assert_eq!(check(time), Ok(()));
            }
            for (time, cause) in [
                ("1759999999000", "milliseconds"),
                ("1.759999999e15", "microseconds"),
                ("1759999999000000000", "nanoseconds"),
                ("315964800", "before the year 2000"),
                ("2085978496", "1 h in the future"),
            ] {
                assert!(check(time).unwrap_err().contains(cause), "{time}");
            }
        }
    }
}
