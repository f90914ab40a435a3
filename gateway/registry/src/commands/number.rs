//! Numbers in commands: exact decimals, and ranges of them.
//!
//! Invariant: a device gets the canonical text of a number, never the text of a sender.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

const THOUSAND: i64 = 1_000;

/// Largest rounding error that a value can have. A float of 32 bits has it at about 150.
const NOISE_MAX: f64 = 1e-5;

/// A number with at most 12 digits before the point, and 3 after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Decimal(pub(super) i64);

/// All numbers from a minimum to a maximum, written as `16..24`. A minimum with leading zeros, as
/// in `0000..9999`, makes them codes of that many digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ValueRange {
    pub(super) min: Decimal,
    pub(super) max: Decimal,
    /// The number of digits of a code; 0 for numbers.
    width: usize,
}

impl ValueRange {
    /// Returns the number that a sender means, if it is in the range.
    pub(super) fn parse_member(&self, text: &str) -> Option<Decimal> {
        let is_code = text.len() == self.width && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = text.parse().ok().or_else(|| without_noise(text));
        number.filter(|it| (self.min..=self.max).contains(it) && (self.width == 0 || is_code))
    }

    /// Returns the canonical text of a member.
    pub(super) fn text(&self, number: Decimal) -> String {
        format!("{:0>1$}", number.to_string(), self.width)
    }
}

/// Reads the result of arithmetic with floats, such as 20.299999999999997.
fn without_noise(text: &str) -> Option<Decimal> {
    let float: f64 = text.parse().ok().filter(|_| !text.contains(['e', 'E']))?;
    let rounded = format!("{float:.3}");
    let is_near = (rounded.parse::<f64>().ok()? - float).abs() <= NOISE_MAX;
    rounded.parse().ok().filter(|_| is_near)
}

impl FromStr for Decimal {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = "expected a number with at most three digits after its point, such as 21.5";
        let (sign, digits) = match text.strip_prefix('-') {
            Some(digits) => (-1, digits),
            None => (1, text.strip_prefix('+').unwrap_or(text)),
        };
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let is_number = !(whole.is_empty() && fraction.is_empty())
            && whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        let fraction = fraction.trim_end_matches('0');
        if !is_number || whole.len() > 12 || fraction.len() > 3 {
            return Err(invalid);
        }
        let thousandths: i64 = format!("{whole}{fraction:0<3}").parse().map_err(|_| invalid)?;
        Ok(Self(sign * thousandths))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let size = self.0.abs();
        let text = format!("{sign}{}.{:03}", size / THOUSAND, size % THOUSAND);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for ValueRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = "expected the lowest and the highest value, such as 16..24 or -20..-15.5";
        let mut splits = ["..", " to ", ":", "-"].into_iter().filter_map(|by| text.split_once(by));
        let (min, max) = splits.next().ok_or(invalid)?;
        // In `1...5`, the second number could be 5 or 0.5.
        let parse = |text: &str| text.trim().parse().ok().filter(|_| !text.starts_with('.'));
        let is_code = |text: &&str| {
            text.len() > 1 && text.starts_with('0') && text.bytes().all(|it| it.is_ascii_digit())
        };
        let width = Some(min.trim()).filter(is_code).map_or(0, str::len);
        let has_width = width == 0 || (max.trim().len() == width && !max.contains('.'));
        match parse(min).zip(parse(max)) {
            Some(_) if !has_width => Err("codes have one length, as in 0000..9999"),
            Some((min, max)) if min <= max => Ok(Self { min, max, width }),
            _ => Err(invalid),
        }
    }
}

impl fmt::Display for ValueRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.text(self.min), self.text(self.max))
    }
}

/// Lets serde use the text form.
macro_rules! as_text {
    ($($name:ty),*) => {$(
        impl TryFrom<String> for $name {
            type Error = &'static str;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )*};
}

as_text!(Decimal, ValueRange);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_number_has_one_text() {
        for (texts, canonical) in [
            (&["21.5", "21.50", "+21.5", "021.500000"][..], "21.5"),
            (&["20", "20.", "20.0"], "20"),
            (&["0", "-0", "-0.0"], "0"),
            (&["-.25", "-0.250"], "-0.25"),
        ] {
            for text in texts {
                assert_eq!(text.parse::<Decimal>().unwrap().to_string(), canonical);
            }
        }
        for text in ["", ".", "-", "1e1", "NaN", "21,5", "0x10", "1.0001", "--1", "2 1", "٢١"] {
            assert!(text.parse::<Decimal>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_code_keeps_its_zeros_and_a_float_loses_its_noise() {
        let member = |range: &str, text| {
            let range: ValueRange =
                range.parse::<ValueRange>().unwrap().to_string().parse().unwrap();
            range.parse_member(text).map(|number| range.text(number))
        };
        assert_eq!(member("0000..9999", "0042").unwrap(), "0042");
        for text in ["42", "00042", "42.0", "+042"] {
            assert_eq!(member("0000..9999", text), None, "{text}");
        }
        for text in ["20.299999999999997", "20.300000000000001", "20.2999992"] {
            assert_eq!(member("16..24", text).unwrap(), "20.3");
        }
        for text in ["20.2999", "NaN", "inf", "2e1"] {
            assert_eq!(member("16..24", text), None, "{text}");
        }
    }

    #[test]
    fn each_spelling_of_a_range_has_one_text() {
        for text in ["16..24", "16-24", "16:24", "16 to 24", "16.0 .. 24"] {
            assert_eq!(text.parse::<ValueRange>().unwrap().to_string(), "16..24");
        }
        assert_eq!("-20..-15.5".parse::<ValueRange>().unwrap().to_string(), "-20..-15.5");
        for text in ["24..16", "16", "16..", "0...5", "-20-15", "00..100"] {
            assert!(text.parse::<ValueRange>().is_err(), "{text}");
        }
    }
}
