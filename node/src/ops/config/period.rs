//! Lengths of time in settings, written as in commands: `90s`, `2m`, `1h30m` or `30d`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use weft_api::time_text::parse_span;
use weft_core::time::Span;

const SECONDS_MAX: u64 = 100 * 365 * 24 * 3_600;

/// Units, largest first: a time is shown in the largest unit without a remainder.
const UNITS: [(char, u64); 4] = [('d', 24 * 3_600), ('h', 3_600), ('m', 60), ('s', 1)];

/// A length of time in whole seconds, from one second to 100 years.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub(super) seconds: u64,
}

/// A text that is not a length of time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a length of time; write a number and one of s, m, h, d, from 1s on: 60s")]
pub struct ParsePeriodError(String);

impl Period {
    /// The time as the machine expects it.
    pub const fn span(self) -> Span {
        Span::from_secs(self.seconds)
    }
}

impl FromStr for Period {
    type Err = ParsePeriodError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let ms = parse_span(text).map(Span::as_millis).filter(|ms| ms.is_multiple_of(1_000));
        match ms.map(|ms| ms / 1_000) {
            Some(seconds @ 1..=SECONDS_MAX) => Ok(Self { seconds }),
            _ => Err(ParsePeriodError(text.to_owned())),
        }
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |(_, unit): &(char, u64)| self.seconds.is_multiple_of(*unit);
        let (sign, unit) = UNITS.into_iter().find(fits).unwrap_or(('s', 1));
        write!(f, "{}{sign}", self.seconds / unit)
    }
}

impl Serialize for Period {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Period {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
