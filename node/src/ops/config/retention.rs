//! Retention time of final transactions, written `90s`, `2m`, `12h`, `30d` or `unlimited`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use weft_core::time::Span;

use super::Period;

/// Retention time in ledger time, at least ten seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    seconds: u64,
}

const SECONDS_MIN: u64 = 10;

/// A text that is not a retention time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a retention time; write unlimited, or a number and one of s, m, h, d, from 10s \
     on: 30d"
)]
pub struct ParseRetentionError(String);

impl Retention {
    /// No age limit. Its span is the longest one.
    pub const UNLIMITED: Self = Self { seconds: u64::MAX };

    /// The time as the machine expects it.
    pub const fn span(self) -> Span {
        Span::from_secs(self.seconds)
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self::UNLIMITED
    }
}

impl FromStr for Retention {
    type Err = ParseRetentionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "unlimited" {
            return Ok(Self::UNLIMITED);
        }
        let period = text.parse::<Period>().ok().filter(|period| period.seconds >= SECONDS_MIN);
        let Period { seconds } = period.ok_or_else(|| ParseRetentionError(text.to_owned()))?;
        Ok(Self { seconds })
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::UNLIMITED {
            return f.write_str("unlimited");
        }
        Period { seconds: self.seconds }.fmt(f)
    }
}

impl Serialize for Retention {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Retention {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use weft_core::machine::History;

    use super::*;
    use crate::ops::config::{Config, Setting};

    #[test]
    fn the_default_is_the_unlimited_history_of_the_machine() {
        assert_eq!(History::For(Retention::default().span()), History::UNLIMITED);
    }

    #[test]
    fn times_read_as_people_write_them() {
        for text in ["10s", "90s", "2m", "12h", "30d", "36500d", "unlimited"] {
            let shown = text.parse::<Retention>().map(|time| time.to_string());
            assert_eq!(shown.as_deref(), Ok(text));
        }
        for (text, expected) in
            [("120s", "2m"), ("1h30m", "90m"), ("90min", "90m"), ("1.5h", "90m"), ("1w", "7d")]
        {
            let shown = text.parse::<Retention>().map(|time| time.to_string());
            assert_eq!(shown.as_deref(), Ok(expected));
        }
        assert_eq!("2m".parse::<Retention>().map(Retention::span), Ok(Span::from_secs(120)));
    }

    #[test]
    fn what_is_no_time_is_refused_with_an_example() {
        for text in [
            "",
            "d",
            "30",
            "9s",
            "0d",
            "-1d",
            "10.5s",
            "now",
            "1mo",
            "1d ago",
            "30dd",
            "36501d",
            "99999999999999999999d",
        ] {
            let error = text.parse::<Retention>().map_err(|error| error.to_string());
            assert!(error.is_err_and(|error| error.ends_with("from 10s on: 30d")), "{text}");
        }
    }

    #[test]
    fn every_layer_can_say_what_is_kept() {
        let named = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let environment = named(&[("WEFT_NODE__ARCHIVE", "true"), ("WEFT_NODE__RETENTION", "2m")]);
        let config = Config::load(None, environment, &[]).unwrap();
        assert!(config.node.archive);
        assert_eq!(config.node.retention.to_string(), "2m");
        let given = [Setting::new("node.archive", "perhaps")];
        let error = Config::load(None, [], &given).map_err(|error| error.to_string());
        assert!(error.is_err_and(|error| error.ends_with("is neither true nor false")));
    }
}
