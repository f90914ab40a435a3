//! Times: literals, and the range that the conditions on `time` select.

use std::ops::Range;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

use crate::{
    error::{Error, Result},
    syntax::{Comparison, Expr, Operator},
};

/// A duration, or a time since the Unix epoch, in ns. No sum of a query overflows this width.
pub(crate) type Nanos = i128;

const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000 * MILLISECOND;
pub(crate) const HOUR: Nanos = 3_600 * SECOND;

/// The latest time of InfluxDB, in the year 2262. Its clients cannot read later ones.
const TIME_MAX: Nanos = i64::MAX as Nanos;

/// The length of a unit. Grafana writes long intervals with `y`.
pub(crate) fn unit(name: &str) -> Option<Nanos> {
    Some(match name {
        "ns" => 1,
        "u" | "µ" | "us" => 1_000,
        "ms" => MILLISECOND,
        "s" => SECOND,
        "m" => 60 * SECOND,
        "h" => HOUR,
        "d" => 24 * HOUR,
        "w" => 7 * 24 * HOUR,
        "y" => 365 * 24 * HOUR,
        _ => return None,
    })
}

/// The nearest time that a calendar has. The ends are whole seconds.
pub(crate) fn timestamp(time: Nanos) -> Timestamp {
    let [min, max] =
        [Timestamp::MIN, Timestamp::MAX].map(|it| Nanos::from(it.as_second()) * SECOND);
    Timestamp::from_nanosecond(time.clamp(min, max)).unwrap_or_default()
}

/// The time of a reading.
pub(crate) fn of_millis(millis: u64) -> Nanos {
    Nanos::from(millis) * MILLISECOND
}

/// The time of a row of a subquery, as that of a reading.
pub(crate) fn to_millis(time: Nanos) -> u64 {
    u64::try_from(time / MILLISECOND).unwrap_or_default()
}

/// The bounds that a statement states.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TimeRange {
    /// Inclusive.
    pub(crate) start: Option<Nanos>,
    /// Exclusive.
    pub(crate) end: Option<Nanos>,
}

impl TimeRange {
    /// The times of the readings in the range.
    pub(crate) fn millis(self) -> Range<u64> {
        let round_up = |time: Nanos| {
            u64::try_from(time.clamp(0, TIME_MAX)).unwrap_or_default().div_ceil(1_000_000)
        };
        let start = round_up(self.start.unwrap_or(0));
        start..round_up(self.end.unwrap_or(TIME_MAX)).max(start)
    }

    /// Applies the condition `time COMPARISON bound`.
    pub(crate) fn restrict(&mut self, comparison: Comparison, bound: Nanos) -> Result<()> {
        let (start, end) = match comparison {
            Comparison::Equal => (Some(bound), Some(bound + 1)),
            Comparison::Less => (None, Some(bound)),
            Comparison::LessOrEqual => (None, Some(bound + 1)),
            Comparison::Greater => (Some(bound + 1), None),
            Comparison::GreaterOrEqual => (Some(bound), None),
            Comparison::NotEqual => return Err(Error::unsupported("time with !=")),
        };
        *self = self.within(Self { start, end });
        Ok(())
    }

    /// The times that both ranges have.
    pub(crate) fn within(self, other: Self) -> Self {
        Self {
            start: self.start.max(other.start),
            end: self.end.into_iter().chain(other.end).min(),
        }
    }
}

/// Context of the times in a statement.
pub(crate) struct Clock<'a> {
    pub(crate) now: Nanos,
    /// Zone of the times without an offset.
    pub(crate) zone: &'a TimeZone,
}

impl Clock<'_> {
    /// The value of an expression such as `now() - 1h`.
    pub(crate) fn evaluate(&self, expression: &Expr) -> Result<Nanos> {
        let invalid = "invalid time; write now() - 1h, 1767225600000ms or '2026-01-01T00:00:00Z'";
        let time = match expression {
            Expr::Integer(time) => Some(Nanos::from(*time)),
            #[expect(clippy::cast_possible_truncation, reason = "a part of a ns has no effect")]
            Expr::Number(time) => Some(*time as Nanos),
            Expr::Duration(time) => Some(*time),
            Expr::Text(text) => self.parse(text),
            Expr::Call(name, arguments) if name == "now" && arguments.is_empty() => Some(self.now),
            Expr::Arithmetic(operator, sides) => {
                let [left, right] = &**sides;
                let left = self.evaluate(left)?;
                let right = self.evaluate(right)?;
                match operator {
                    Operator::Add => Some(left + right),
                    Operator::Subtract => Some(left - right),
                    Operator::Multiply => Some(left * right),
                    Operator::Divide => left.checked_div(right),
                    Operator::Remainder => left.checked_rem(right),
                }
            }
            _ => None,
        };
        let time = time.ok_or(invalid)?;
        if !(-TIME_MAX..=TIME_MAX).contains(&time) {
            return Err("a time is outside of the years 1678 to 2261; check its unit".into());
        }
        Ok(time)
    }

    fn parse(&self, text: &str) -> Option<Nanos> {
        let local = || self.zone.to_timestamp(text.parse::<DateTime>().ok()?).ok();
        text.parse::<Timestamp>().ok().or_else(local).map(Timestamp::as_nanosecond)
    }
}
