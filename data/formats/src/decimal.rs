//! Decimal numbers for SenML, so that 21.4 stays 21.4.
//!
//! Invariant: each value has one representation: no trailing zeros in the mantissa, and exponent 0
//! for zero. The mantissa is a CBOR integer. Numbers with more digits are rounded to the nearest
//! binary64, which is the precision that RFC 8428 section 4.3 requires.

use std::fmt;

/// Maximum power of ten: the range of a binary64.
const EXPONENT_MAX: i32 = 400;

/// Limit of the mantissa: the range of CBOR integers.
const MANTISSA_LIMIT: i128 = 1 << 64;

/// Value of `mantissa * 10^exponent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decimal {
    mantissa: i128,
    exponent: i32,
}

impl Decimal {
    pub(crate) const ZERO: Self = Self { mantissa: 0, exponent: 0 };

    /// Creates a normalised value; `None` if it is out of range.
    pub(crate) fn new(mantissa: i128, exponent: i32) -> Option<Self> {
        let mut mantissa = mantissa;
        let mut exponent = exponent;
        if mantissa == 0 {
            return Some(Self::ZERO);
        }
        while mantissa % 10 == 0 {
            mantissa /= 10;
            exponent = exponent.checked_add(1)?;
        }
        let is_fit = mantissa.abs() < MANTISSA_LIMIT && exponent.abs() <= EXPONENT_MAX;
        is_fit.then_some(Self { mantissa, exponent })
    }

    pub(crate) fn integer(value: i128) -> Option<Self> {
        Self::new(value, 0)
    }

    /// Parses a number of JSON or Rust, with rounding if necessary. `None` if it is invalid or
    /// exceeds the range of a binary64.
    pub(crate) fn read(text: &str) -> Option<Self> {
        Self::parse(text).or_else(|| Self::float(text.parse().ok()?))
    }

    /// Returns the shortest decimal that parses as `value`. `None` for NaN and infinity.
    pub(crate) fn float(value: f64) -> Option<Self> {
        Self::parse(&format!("{value:e}"))
    }

    /// Parses a number without rounding. `None` also if it has too many digits.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (number, exponent) = match text.split_once(['e', 'E']) {
            Some((number, exponent)) => (number, exponent.parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let (negative, whole) = match whole.strip_prefix('-') {
            Some(whole) => (true, whole),
            None => (false, whole),
        };
        let is_number = !whole.is_empty()
            && whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        if !is_number {
            return None;
        }
        let fraction = fraction.trim_end_matches('0');
        let digits = whole.bytes().chain(fraction.bytes()).map(|byte| i128::from(byte - b'0'));
        let mut mantissa = 0_i128;
        for digit in digits {
            mantissa = mantissa.checked_mul(10)?.checked_add(digit)?;
        }
        let places = i32::try_from(fraction.len()).ok()?;
        Self::new(if negative { -mantissa } else { mantissa }, exponent.checked_sub(places)?)
    }

    /// Adds two numbers, rounded to the nearest binary64 if necessary. `None` if the sum is out of
    /// range.
    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        self.exact_sum(other).or_else(|| Self::float(self.as_float()? + other.as_float()?))
    }

    /// Adds two times in seconds, rounded to nanoseconds if necessary. `None` if the sum is out of
    /// range.
    pub(crate) fn plus_seconds(self, other: Self) -> Option<Self> {
        let rounded = || Self::new(self.nanoseconds()?.checked_add(other.nanoseconds()?)?, -9);
        self.exact_sum(other).or_else(rounded)
    }

    fn exact_sum(self, other: Self) -> Option<Self> {
        if self.mantissa == 0 {
            return Some(other);
        }
        if other.mantissa == 0 {
            return Some(self);
        }
        let exponent = self.exponent.min(other.exponent);
        let scaled = |value: Self| {
            let power = u32::try_from(value.exponent.checked_sub(exponent)?).ok()?;
            value.mantissa.checked_mul(10_i128.checked_pow(power)?)
        };
        Self::new(scaled(self)?.checked_add(scaled(other)?)?, exponent)
    }

    /// Returns the value as an integer, if it is one below 2^64.
    pub(crate) fn as_integer(self) -> Option<i128> {
        let power = u32::try_from(self.exponent).ok()?;
        let value = self.mantissa.checked_mul(10_i128.checked_pow(power)?)?;
        (value.abs() < MANTISSA_LIMIT).then_some(value)
    }

    pub(crate) const fn mantissa(self) -> i128 {
        self.mantissa
    }

    pub(crate) const fn exponent(self) -> i32 {
        self.exponent
    }

    pub(crate) const fn negated(self) -> Self {
        Self { mantissa: -self.mantissa, exponent: self.exponent }
    }

    fn as_float(self) -> Option<f64> {
        format!("{}e{}", self.mantissa, self.exponent).parse().ok()
    }

    /// Returns the value times `10^places`, rounded down. `None` if the result is out of range.
    pub(crate) fn scaled(self, places: i32) -> Option<i128> {
        let exponent = self.exponent.checked_add(places)?;
        let power = 10_i128.checked_pow(exponent.unsigned_abs());
        match (exponent >= 0, power) {
            (true, power) => self.mantissa.checked_mul(power?),
            (false, Some(power)) => Some(self.mantissa.div_euclid(power)),
            // All digits are below the requested places.
            (false, None) => Some(0),
        }
    }

    /// Converts seconds to milliseconds, rounded down. `None` if the result is not a `u64`.
    pub(crate) fn thousandths(self) -> Option<u64> {
        u64::try_from(self.scaled(3)?).ok()
    }

    /// Converts seconds to nanoseconds, rounded to the nearest.
    fn nanoseconds(self) -> Option<i128> {
        Some(self.scaled(10)?.checked_add(5)?.div_euclid(10))
    }
}

/// Writes a JSON number. An exponent replaces more than 18 zeros.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { mantissa, exponent } = *self;
        let places = exponent.unsigned_abs() as usize;
        match exponent {
            0..=18 => write!(f, "{mantissa}{:0<places$}", ""),
            -20..0 => {
                let digits = format!("{:0width$}", mantissa.abs(), width = places + 1);
                let (whole, fraction) = digits.split_at(digits.len() - places);
                write!(f, "{}{whole}.{fraction}", if mantissa < 0 { "-" } else { "" })
            }
            _ => write!(f, "{mantissa}e{exponent}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn each_value_has_one_representation() {
        let same = ["21.4", "21.40", "214e-1", "0.214E2", "2.14e+1", "00021.4"];
        for text in same {
            assert_eq!(Decimal::parse(text), Decimal::new(214, -1), "{text}");
        }
        for zero in ["0", "-0", "0.000", "0e9"] {
            assert_eq!(Decimal::parse(zero), Some(Decimal::ZERO), "{zero}");
        }
        let wrong = [
            "",
            "-",
            ".5",
            "1e",
            "1e999",
            "inf",
            "NaN",
            "0x1",
            "1_0",
            "--1",
            "1.2.3",
            "340282366920938463463374607431768211456",
        ];
        for text in wrong {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }

    #[test]
    fn sums_are_exact() {
        let of = |text| Decimal::parse(text).unwrap();
        assert_eq!(of("0.1").plus(of("0.2")), Some(of("0.3")));
        assert_eq!(of("1e19").exact_sum(of("0.5")), None, "it needs more digits than there are");
        assert_eq!(of("1e19").plus(of("0.5")), Some(of("1e19")), "the nearest binary64");
        assert_eq!(of("5").plus(of("-5")), Some(Decimal::ZERO));
        assert_eq!(of("1760000000.5").thousandths(), Some(1_760_000_000_500));
        assert_eq!(of("0.0009").thousandths(), Some(0));
        assert_eq!(of("1e-300").thousandths(), Some(0));
        assert_eq!(of("-1").thousandths(), None);
        assert_eq!(of("1e30").thousandths(), None);
    }

    #[test]
    fn numbers_with_many_digits_are_rounded_to_binary64() {
        let of = |text| Decimal::parse(text);
        assert_eq!(Decimal::read("21.100000381469726562500"), of("21.100000381469727"));
        assert_eq!(Decimal::read("-0.299999999999999988897769753748"), of("-0.3"));
        assert_eq!(Decimal::read("1e-999"), of("0"));
        for wrong in ["1e999", "-1e999", "x"] {
            assert_eq!(Decimal::read(wrong), None, "{wrong}");
        }
        assert_eq!(Decimal::float(f64::NAN), None);
        assert_eq!(Decimal::float(f64::NEG_INFINITY), None);
    }

    #[test]
    fn times_have_nanosecond_precision() {
        let sum = |a, b| Decimal::read(a).unwrap().plus_seconds(Decimal::read(b).unwrap());
        let of = |text| Decimal::parse(text);
        assert_eq!(sum("1760000000", "0.7999999999999999"), of("1760000000.8"));
        assert_eq!(sum("1760000000.25", "-0.30000000000000004"), of("1759999999.95"));
        assert_eq!(sum("1760000000", "1e-300"), of("1760000000"));
        assert_eq!(sum("1760000000", "0.0000000004"), of("1760000000.0000000004"), "it fits");
    }

    proptest! {
        #[test]
        fn text_is_json_of_the_same_number(mantissa: i64, exponent in -30..30) {
            let number = Decimal::new(mantissa.into(), exponent).unwrap();
            prop_assert_eq!(Decimal::parse(&number.to_string()), Some(number));
            prop_assert!(serde_json::from_str::<f64>(&number.to_string()).is_ok());
        }

        /// Times and steps as a loop with floating-point numbers computes them.
        #[test]
        fn sums_of_times_are_within_a_nanosecond(
            base in 1_000_000_000_u32..2_000_000_000,
            step in 1_u32..100_000,
            count in -1_000_i32..1_000,
        ) {
            let offset = f64::from(count) * (f64::from(step) / 1_000.0);
            let base = Decimal::integer(base.into()).unwrap();
            let sum = base.plus_seconds(Decimal::float(offset).unwrap()).unwrap();
            let steps = i128::from(count) * i128::from(step) * 1_000_000;
            let expected = base.scaled(9).unwrap() + steps;
            prop_assert!((sum.scaled(9).unwrap() - expected).abs() <= 1);
        }

        #[test]
        fn floats_survive_the_conversion(bits in any::<u64>()) {
            let value = f64::from_bits(bits);
            prop_assume!(value.is_finite());
            let decimal = Decimal::parse(&format!("{value:e}")).unwrap();
            let text = format!("{}e{}", decimal.mantissa(), decimal.exponent());
            prop_assert_eq!(text.parse::<f64>().unwrap(), value);
        }

        #[test]
        fn sums_of_integers_are_exact(
            a in -1_i64 << 60..1 << 60,
            b in -1_i64 << 60..1 << 60,
        ) {
            let sum = Decimal::integer(a.into()).unwrap().plus(Decimal::integer(b.into()).unwrap());
            prop_assert_eq!(sum.unwrap().as_integer(), Some(i128::from(a) + i128::from(b)));
        }
    }
}
