//! Cells of a table: the kind of a field, before its column decides the type.

use weft_input::timestamp::is_time;

use super::number::{self, Decimal};

/// Minimum length of a hexadecimal identifier. A shorter one, such as `E01`, can be an error code.
const HEX_DIGITS_MIN: usize = 6;

/// Kind of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cell {
    /// Empty, or a mark such as `n/a`.
    Missing,
    Boolean,
    /// A date or a time of day.
    Time,
    /// Digits alone: a number or an identifier.
    Integer,
    /// A number with a sign or a mark.
    Quantity,
    /// Digits as only identifiers have them: `007`, `49018e16`.
    Identifier,
    Text,
}

impl Cell {
    pub(super) fn of(field: &str) -> Self {
        let is_number = |decimal| number::json(field, decimal).is_some();
        if is_missing(field) {
            Self::Missing
        } else if !field.contains(|one: char| one.is_ascii_digit()) {
            if scalar(field).is_some() { Self::Boolean } else { Self::Text }
        } else if field.bytes().all(|byte| byte.is_ascii_digit()) {
            if field.len() > 1 && field.starts_with('0') { Self::Identifier } else { Self::Integer }
        } else if field.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            Self::of_hexadecimal(field)
        } else if is_number(Decimal::Point)
            || is_number(Decimal::Comma)
            || field.parse::<i16>().is_ok()
        {
            Self::Quantity
        } else if is_time(field) {
            Self::Time
        } else {
            Self::Text
        }
    }

    /// Programs write an exponent after one digit: `1e5` is a number, `12E4` is not.
    fn of_hexadecimal(field: &str) -> Self {
        let is_number = number::json(field, Decimal::Point).is_some();
        match field.find(['e', 'E']) {
            Some(1) if is_number && field.len() <= 4 => Self::Integer,
            _ if is_number || field.len() >= HEX_DIGITS_MIN => Self::Identifier,
            _ => Self::Text,
        }
    }

    /// Whether the field is data, and can be neither a name nor a unit.
    pub(super) const fn is_data(self) -> bool {
        !matches!(self, Self::Missing | Self::Text)
    }
}

/// Converts `true`, `false` and `null` to JSON. Spreadsheets write `TRUE`.
pub(super) fn scalar(field: &str) -> Option<&'static str> {
    match field {
        "true" | "True" | "TRUE" => Some("true"),
        "false" | "False" | "FALSE" => Some("false"),
        "null" => Some("null"),
        _ => None,
    }
}

/// Whether a field marks a missing value.
pub(super) fn is_missing(field: &str) -> bool {
    const WORDS: [&str; 7] = ["nan", "na", "n/a", "null", "none", "nil", "missing"];
    field.chars().all(|c| "-?*.\u{2013}\u{2014}".contains(c))
        || field.starts_with('#')
        || WORDS.iter().any(|word| field.eq_ignore_ascii_case(word))
}

/// Whether a field is the error value of a formula, or the `###` of a narrow column. `#12` and
/// `#A` can be codes.
pub(super) fn is_error(field: &str) -> bool {
    /// The values without a final mark: mostly `#N/A` in the languages of spreadsheets.
    const WORDS: [&str; 18] = [
        "N/A",
        "NA",
        "NV",
        "N/D",
        "N/B",
        "N/V",
        "I/T",
        "Н/Д",
        "Δ/Υ",
        "YOK",
        "HIÁNYZIK",
        "NENÍ_K_DISPOZICI",
        "NEDOSTUPNÝ",
        "PUUTTUU",
        "SAKNAS",
        "ERROR",
        "FEHLER",
        "GETTING_DATA",
    ];
    let Some(name) = field.strip_prefix('#') else {
        // LibreOffice numbers its errors.
        let code = ["Err:", "Err :", "Fehler:"].iter().find_map(|word| field.strip_prefix(word));
        return code.is_some_and(|code| code.len() == 3 && code.parse::<u16>().is_ok());
    };
    let first_word = name.split(' ').next().unwrap_or_default();
    field.ends_with(['!', '?', '#']) && !name.starts_with(char::is_numeric)
        || WORDS.contains(&first_word.to_uppercase().as_str())
}
