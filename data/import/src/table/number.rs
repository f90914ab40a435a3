//! Number formats of people, spreadsheets and loggers, converted to JSON numbers.
//!
//! Invariant: digits are preserved. A text that may not be a number (`007`, `1.2.3`, or a telephone
//! number) stays a text.

use std::{borrow::Cow, net::Ipv4Addr};

/// Decimal mark of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Decimal {
    /// 1234.5
    #[value(name = ".", alias = "point")]
    Point,
    /// 1234,5
    #[value(name = ",", alias = "comma")]
    Comma,
}

impl Decimal {
    const fn mark(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }

    const fn other(self) -> Self {
        match self {
            Self::Point => Self::Comma,
            Self::Comma => Self::Point,
        }
    }
}

/// Maximum number of digits after a `+`; more digits are a telephone number.
const SIGNED_DIGITS_MAX: usize = 6;

/// Separators of digit groups: no-break and thin spaces, and the apostrophes of Swiss formats.
const GROUP_MARKS: [char; 5] = ['\u{a0}', '\u{202f}', '\u{2009}', '\'', '\u{2019}'];

/// Shows which decimal mark a text can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// Not a number, or a number without a mark.
    None,
    /// A number only with this decimal mark.
    Certain(Decimal),
    /// A number with either mark: `1.234` or `1,234`. Contains the mark that the text has.
    Either(Decimal),
}

/// Determines which decimal mark `text` can have.
pub(super) fn evidence(text: &str) -> Evidence {
    let [point, comma] = [Decimal::Point, Decimal::Comma].map(|decimal| json(text, decimal));
    let is_marked = |decimal: Decimal| text.contains(decimal.mark());
    match (point.is_some(), comma.is_some()) {
        _ if point == comma => Evidence::None,
        (true, true) if is_marked(Decimal::Point) => Evidence::Either(Decimal::Point),
        (true, true) if is_marked(Decimal::Comma) => Evidence::Either(Decimal::Comma),
        (true, false) => Evidence::Certain(Decimal::Point),
        (false, true) => Evidence::Certain(Decimal::Comma),
        _ => Evidence::None,
    }
}

/// Converts `text` to a JSON number, if it is a number with this decimal mark.
pub(super) fn json(text: &str, decimal: Decimal) -> Option<String> {
    let first = text.chars().next()?;
    if !(first.is_ascii_digit() || "+-\u{2212}.,".contains(first)) {
        return None;
    }
    let (sign, digits) = match text.strip_prefix(['-', '\u{2212}']) {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = match digits.find(['e', 'E']) {
        Some(at) => digits.split_at_checked(at)?,
        None => (digits, ""),
    };
    // Numbers with an exponent have no digit groups: any mark is the decimal mark.
    let is_other = !exponent.is_empty() && !mantissa.contains(decimal.mark());
    let decimal = if is_other { decimal.other() } else { decimal };
    let (whole, fraction) = match mantissa.split_once(decimal.mark()) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (mantissa, None),
    };
    let whole = ungrouped(whole, decimal)?;
    let is_number = is_digits(&whole)
        && fraction.is_none_or(is_digits)
        && is_exponent(exponent)
        && !(whole.is_empty() && fraction.is_none_or(str::is_empty));
    // 007 is a name; 007.50 is a number of fixed width.
    let is_name = fraction.is_none()
        && (whole.len() > 1 && whole.starts_with('0')
            || text.starts_with('+') && whole.len() > SIGNED_DIGITS_MAX);
    if !is_number || is_name {
        return None;
    }
    let whole = whole.trim_start_matches('0');
    let whole = if whole.is_empty() { "0" } else { whole };
    let fraction = fraction.filter(|fraction| !fraction.is_empty());
    let fraction = fraction.map(|fraction| format!(".{fraction}")).unwrap_or_default();
    Some(format!("{sign}{whole}{fraction}{exponent}"))
}

/// Whether `text` is a number only without the signs around it: `(18.4)` and `18.4-` of
/// bookkeeping, `<0.5` of a laboratory, or a price.
pub(super) fn is_decorated(text: &str) -> bool {
    let is_number =
        |text| [Decimal::Point, Decimal::Comma].iter().any(|it| json(text, *it).is_some());
    let bare =
        text.trim_matches(|one: char| one.is_whitespace() || "()+-−–<>=≤≥~*$€£¥".contains(one));
    // A telephone number begins with a plus sign.
    is_number(bare) && !is_number(text) && text.strip_prefix('+') != Some(bare)
}

/// Removes the separators between groups of three digits. `None` if they are in other places.
fn ungrouped(whole: &str, decimal: Decimal) -> Option<Cow<'_, str>> {
    let mark = whole.chars().find(|c| !c.is_ascii_digit());
    let Some(mark) = mark else { return Some(whole.into()) };
    let is_known = mark == decimal.other().mark() || GROUP_MARKS.contains(&mark);
    let mut groups = whole.split(mark);
    let first = groups.next().unwrap_or_default();
    let is_first = (1..=3).contains(&first.len()) && !first.starts_with('0');
    let is_grouped = is_first && groups.all(|group| group.len() == 3 && is_digits(group));
    let is_address = whole.parse::<Ipv4Addr>().is_ok();
    (is_known && is_grouped && !is_address).then(|| whole.replace(mark, "").into())
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_exponent(text: &str) -> bool {
    let digits = text.strip_prefix(['e', 'E']).unwrap_or(text);
    let digits = digits.strip_prefix(['+', '-']).unwrap_or(digits);
    text.is_empty() || !digits.is_empty() && is_digits(digits)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn numbers_keep_their_digits() {
        use Decimal::{Comma, Point};
        for (text, decimal, expected) in [
            ("21.50", Point, Some("21.50")),
            ("-2.5e3", Point, Some("-2.5e3")),
            ("-0", Point, Some("-0")),
            ("+004.50", Point, Some("4.50")),
            (".5", Point, Some("0.5")),
            ("5.", Point, Some("5")),
            ("\u{2212}3,5", Comma, Some("-3.5")),
            ("4,1E+00", Comma, Some("4.1E+00")),
            ("4.1E+00", Comma, Some("4.1E+00")),
            ("12.345,6", Comma, Some("12345.6")),
            ("12'345.6", Point, Some("12345.6")),
            ("12\u{a0}345,6", Comma, Some("12345.6")),
            ("1.234.567", Comma, Some("1234567")),
            ("192.168.100.200", Comma, None),
            ("12.34,5", Comma, None),
            ("007", Point, None),
            ("+4915112345678", Point, None),
            ("+5", Point, Some("5")),
            ("1.2.3", Point, None),
            ("18.12.2026", Comma, None),
            ("21:00", Point, None),
            ("1e", Point, None),
            ("-", Point, None),
            ("---", Point, None),
            (".", Point, None),
            ("", Point, None),
            ("NaN", Point, None),
            ("4.1 C", Point, None),
        ] {
            assert_eq!(json(text, decimal).as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn detects_the_decimal_mark_of_unambiguous_numbers() {
        use Decimal::{Comma, Point};
        for (text, expected) in [
            ("21.4", Evidence::Certain(Point)),
            ("21,4", Evidence::Certain(Comma)),
            ("0.123", Evidence::Certain(Point)),
            ("1234,567", Evidence::Certain(Comma)),
            ("1,234.5", Evidence::Certain(Point)),
            ("1,234,567", Evidence::Certain(Point)),
            ("1.234", Evidence::Either(Point)),
            ("-1,234", Evidence::Either(Comma)),
            ("21", Evidence::None),
            ("1.234E2", Evidence::None),
            ("1,2,3", Evidence::None),
            ("hall", Evidence::None),
        ] {
            assert_eq!(evidence(text), expected, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn converts_any_float_to_json_with_the_same_value(value in -1e9..1e9_f64) {
            let text = value.to_string();
            let point = json(&text, Decimal::Point).unwrap();
            prop_assert_eq!(json(&text.replace('.', ","), Decimal::Comma), Some(point.clone()));
            prop_assert!(serde_json::from_str::<f64>(&point).is_ok());
            prop_assert_eq!(point.parse(), Ok(value));
        }

        #[test]
        fn produces_only_valid_json_numbers(text in "[-+0-9.,eE' ]{0,9}") {
            for decimal in [Decimal::Point, Decimal::Comma] {
                let number = json(&text, decimal).unwrap_or_else(|| "0".to_owned());
                prop_assert!(serde_json::from_str::<f64>(&number).is_ok(), "{}", number);
            }
        }
    }
}
