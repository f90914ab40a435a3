//! Named value: one number or text of a reading, with its unit.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Digits that a binary64 always keeps. A longer integer in quotes is an identifier.
const EXACT_DIGITS_MAX: usize = 15;

/// Digits of an integer after a plus sign. More digits are a telephone number.
const SIGNED_DIGITS_MAX: usize = 6;

/// Reads a plain decimal number, such as `-1.250`, or `004100.25` with a fixed width. Identifiers
/// such as `00420017` and `12E4` are not plain numbers.
pub fn plain_number(text: &str) -> Option<f64> {
    let text = text.trim_ascii();
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_plain = if let Some((whole, fraction)) = digits.split_once('.') {
        (whole.is_empty() || is_digits(whole)) && is_digits(fraction)
    } else {
        let limit = if text.starts_with('+') { SIGNED_DIGITS_MAX } else { EXACT_DIGITS_MAX };
        is_digits(digits) && digits.len() <= limit && (digits == "0" || !digits.starts_with('0'))
    };
    is_plain.then(|| text.parse().ok()).flatten().filter(|value: &f64| value.is_finite())
}

/// Value of a reading. A JSON `null` has neither `value` nor `text`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NamedValue {
    /// Field name. A bare value has the last part of the stream name.
    pub name: String,
    /// Finite number; 1 for true and 0 for false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// Text; also the digits of a number that was sent as text, or that `value` prints differently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Unit as sent: in SenML, in the field name, or in a field beside the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

impl NamedValue {
    pub(crate) fn null(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub(crate) fn text(name: &str, text: &str) -> Self {
        Self { text: Some(text.to_owned()), ..Self::null(name) }
    }

    /// A text that is also a number if the text is a [`plain_number`].
    pub(crate) fn quoted(name: &str, text: &str) -> Self {
        Self { value: plain_number(text), ..Self::text(name, text) }
    }

    pub(crate) fn boolean(name: &str, value: bool) -> Self {
        Self { value: Some(value.into()), ..Self::null(name) }
    }

    /// A decimal comma gives a text, because `1,234` has two meanings.
    pub(crate) fn number_or_text(name: &str, text: &str) -> Self {
        let digits = text.trim_start_matches('\u{feff}').trim();
        let Some(value) = digits.parse::<f64>().ok().filter(|value| value.is_finite()) else {
            return Self::text(name, text);
        };
        let text = (value.to_string() != digits).then(|| digits.to_owned());
        Self { value: Some(value), text, ..Self::null(name) }
    }
}

/// Writes the text or the digits as sent, without name and unit.
impl fmt::Display for NamedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.text, self.value) {
            (Some(text), _) => f.write_str(text),
            (None, Some(value)) => write!(f, "{value}"),
            (None, None) => Ok(()),
        }
    }
}
