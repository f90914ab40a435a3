//! Calendar months in UTC, and the pause of payments at the turn of a month.

use std::{fmt, str::FromStr};

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    time::{Span, Time},
};

const DAY_MS: u64 = 86_400_000;
const FIRST_YEAR: u32 = 1970;
const LAST_YEAR: u32 = 9999;

/// Days of a common year before each month.
const DAYS_BEFORE: [u32; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];

/// Time on each side of the turn of a month in which a buyer makes no payment. Both sides then see
/// a payment in the same month, if its latency and their clock skew add up to less.
const TURN_MARGIN: Span = Span::from_secs(2);

/// A calendar month in UTC, written as `2027-01`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month {
    since_1970: u32,
}

/// The text is no month.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a year and a month, such as 2027-01")]
pub struct ParseMonthError;

impl Month {
    const LAST: Self = Self { since_1970: (LAST_YEAR - FIRST_YEAR) * 12 + 11 };

    /// The month of `time`. Times after the year 9999 have its last month.
    pub fn of(time: Time) -> Self {
        let at_least = u32::try_from(time.as_millis() / (366 * DAY_MS) * 12).unwrap_or(u32::MAX);
        let mut month = Self { since_1970: at_least }.min(Self::LAST);
        while month < Self::LAST && month.next().start() <= time {
            month = month.next();
        }
        month
    }

    /// The following month.
    #[must_use]
    pub const fn next(self) -> Self {
        Self { since_1970: self.since_1970 + 1 }
    }

    /// The first instant of the month.
    pub fn start(self) -> Time {
        let leap_days = |year: u32| year / 4 - year / 100 + year / 400;
        let last_february = if self.number() > 2 { self.year() } else { self.year() - 1 };
        let in_year = DAYS_BEFORE.get(self.number() as usize - 1).expect("a year has 12 months");
        let common_days = (self.year() - FIRST_YEAR) * 365 + in_year;
        let days = common_days + leap_days(last_february) - leap_days(FIRST_YEAR);
        Time::from_millis(u64::from(days) * DAY_MS)
    }

    const fn year(self) -> u32 {
        FIRST_YEAR + self.since_1970 / 12
    }

    /// 1 for January.
    const fn number(self) -> u32 {
        self.since_1970 % 12 + 1
    }
}

/// The time that a buyer waits before a payment. Zero, except at the turn of a month.
pub fn payment_delay(now: Time) -> Span {
    (Month::of(now + TURN_MARGIN).start() + TURN_MARGIN).since(now)
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:02}", self.year(), self.number())
    }
}

impl FromStr for Month {
    type Err = ParseMonthError;

    fn from_str(text: &str) -> Result<Self, ParseMonthError> {
        let (year, number) = text.split_once('-').ok_or(ParseMonthError)?;
        match (year.parse::<u32>(), number.parse::<u32>()) {
            (Ok(year @ FIRST_YEAR..=LAST_YEAR), Ok(number @ 1..=12)) => {
                Ok(Self { since_1970: (year - FIRST_YEAR) * 12 + number - 1 })
            }
            _ => Err(ParseMonthError),
        }
    }
}

impl Encode for Month {
    fn encode(&self, out: &mut Vec<u8>) {
        self.since_1970.to_le_bytes().encode(out);
    }
}

impl Decode for Month {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let month = Self { since_1970: reader.u32()? };
        if month > Self::LAST {
            return Err(DecodeError::NotCanonical {
                field: "month",
                rule: "a year of four digits",
            });
        }
        Ok(month)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_begin_as_in_the_calendar() {
        let starts = [
            ("1970-02", 2_678_400),
            ("2000-03", 951_868_800),
            ("2027-01", 1_798_761_600),
            ("2028-03", 1_835_481_600),
            ("2100-03", 4_107_542_400),
        ];
        for (text, seconds) in starts {
            let month: Month = text.parse().unwrap();
            assert_eq!(Month::of(Time::from_millis(seconds * 1_000)).to_string(), text);
            assert_eq!(Month::of(Time::from_millis(seconds * 1_000 - 1)).next(), month);
        }
        assert_eq!(Month::of(Time::from_millis(u64::MAX)).to_string(), "9999-12");
        for text in ["", "2027", "2027-00", "2027-13", "1969-12", "2027-01-01"] {
            assert_eq!(text.parse::<Month>(), Err(ParseMonthError), "{text}");
        }
    }

    #[test]
    fn clocks_within_the_margin_see_each_payment_in_one_month() {
        let start = "2027-02".parse::<Month>().unwrap().start().as_millis();
        for now in start - 5_000..start + 5_000 {
            let paid = Time::from_millis(now) + payment_delay(Time::from_millis(now));
            assert_eq!(Month::of(paid.before(TURN_MARGIN)), Month::of(paid + TURN_MARGIN));
            assert!(now.abs_diff(start) <= 2_000 || paid.as_millis() == now);
        }
    }
}
