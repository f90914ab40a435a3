//! Sizes in bytes, written `500MB`, `20 GB`, `1.5TiB` or `20G`.

use std::{fmt, str::FromStr};

/// A size in bytes. `GB` is 10^9 bytes; `GiB`, `Gi` and `G` are 2^30 bytes, as in `df -h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteSize(pub u64);

/// Units, largest first.
const UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("TB", 1_000_000_000_000),
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    BYTE,
];
const BYTE: (&str, u64) = ("B", 1);

/// A text that is not a size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a size; write a number and one of MB, GB, TB, MiB, GiB, TiB: 1.5GB")]
pub struct ParseByteSizeError(String);

impl ByteSize {
    /// The size for people, in a decimal unit with one decimal place: `1.5 GB`.
    pub fn rounded(self) -> String {
        let fits = |(_, unit): &(&str, u64)| unit.is_multiple_of(1_000) && *unit <= self.0;
        match UNITS.into_iter().find(fits) {
            Some((name, unit)) => format!("{:.1} {name}", self.0 as f64 / unit as f64),
            None => format!("{} bytes", self.0),
        }
    }
}

impl FromStr for ByteSize {
    type Err = ParseByteSizeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text.trim()).map(Self).ok_or_else(|| ParseByteSizeError(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<u64> {
    let (number, name) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    // An abbreviation selects the first unit that begins with it, which is the binary one.
    let is_named = |(unit, _): &(&str, u64)| unit.to_lowercase().starts_with(&name.to_lowercase());
    let (_, unit) = if name.is_empty() { BYTE } else { UNITS.into_iter().find(is_named)? };
    let number = number.trim_end();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(unit.into())? / scale).try_into().ok()
}

/// The exact size, in the largest unit without a remainder.
impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |(_, unit): &(&str, u64)| self.0.is_multiple_of(*unit);
        let (name, unit) = UNITS.into_iter().find(fits).unwrap_or(BYTE);
        write!(f, "{}{name}", self.0 / unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::config::{Config, Setting};

    #[test]
    fn parses_common_spellings_and_its_own_output() {
        for (text, bytes) in [
            ("20GB", 20_000_000_000),
            (" 20 gb ", 20_000_000_000),
            ("20G", 20 << 30),
            ("512Mi", 512 << 20),
            ("1.5 TiB", 3 << 39),
            (".5TB", 500_000_000_000),
            ("600000001", 600_000_001),
        ] {
            assert_eq!(text.parse(), Ok(ByteSize(bytes)), "{text}");
            assert_eq!(ByteSize(bytes).to_string().parse(), Ok(ByteSize(bytes)));
        }
        let rounded = [999, 3_140, 1 << 30].map(|bytes| ByteSize(bytes).rounded());
        assert_eq!(rounded, ["999 bytes", "3.1 kB", "1.1 GB"]);
    }

    #[test]
    fn invalid_and_small_limits_are_refused_with_an_example() {
        let error = |text| {
            Config::load(None, [], &[Setting::new("node.disk_max", text)]).unwrap_err().to_string()
        };
        for text in ["GB", "-1GB", "1,5GB", "1.2.3GB", "80%", "5 Gbit", "30d", "99999999TB"] {
            assert!(error(text).ends_with("TiB: 1.5GB"), "{text}");
        }
        for text in ["0", "20", "499MB"] {
            assert!(error(text).contains("at least 500 MB"), "{text}");
        }
    }
}
