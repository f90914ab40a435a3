//! Named value: one number or text of a reading, with its unit.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Value of a reading. A JSON `null` has neither `value` nor `text`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NamedValue {
    /// Field name. A bare value has the last part of the stream name.
    pub name: String,
    /// Finite number; 1 for true and 0 for false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// Text; also the digits of a number if `value` prints differently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// SenML unit as sent.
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
