//! Windows: the intervals of `GROUP BY time()`.
//!
//! They differ from [`weft_series::Intervals`] as InfluxDB requires: they have an offset, and all
//! count from the Unix epoch, so a week begins on a Thursday.

use std::ops::Range;

use jiff::tz::{Offset, TimeZone};

use crate::{
    error::Result,
    syntax::Expr,
    time::{self, Clock, HOUR, Nanos, SECOND, TimeRange},
};

pub(super) struct Windows {
    length: Nanos,
    offset: Nanos,
    /// `None` if all windows have the same length.
    zone: Option<TimeZone>,
}

impl Windows {
    /// Windows above an hour follow the clocks of the zone. Shorter ones keep the offset that the
    /// zone has at the start of the range.
    pub(super) fn new(
        group_by: &[Expr],
        clock: &Clock<'_>,
        range: TimeRange,
    ) -> Result<Option<Self>> {
        let mut calls = group_by.iter().filter_map(|expression| match expression {
            Expr::Call(name, arguments) if name == "time" => Some(arguments.as_slice()),
            _ => None,
        });
        let (length, mut offset) = match (calls.next(), calls.next()) {
            (None, _) => return Ok(None),
            (Some([Expr::Duration(length @ 1..)]), None) => (*length, 0),
            (Some([Expr::Duration(length @ 1..), offset]), None) => {
                (*length, clock.evaluate(offset)? % length)
            }
            _ => return Err("GROUP BY takes one time(), as in time(1h) or time(1d, 6h)".into()),
        };
        let is_regular = length <= HOUR || *clock.zone == TimeZone::UTC;
        if is_regular {
            let start = time::timestamp(range.start.unwrap_or(clock.now));
            offset -= Nanos::from(clock.zone.to_offset(start).seconds()) * SECOND;
        }
        Ok(Some(Self { length, offset, zone: (!is_regular).then(|| clock.zone.clone()) }))
    }

    pub(super) const fn length(&self) -> Nanos {
        self.length
    }

    /// The window that contains `time`.
    pub(super) fn around(&self, time: Nanos) -> Range<Nanos> {
        let mut number = (time - self.offset).div_euclid(self.length);
        // A zone moves a border by about a day at most, so these loops end after a few steps.
        while self.border(number) > time {
            number -= 1;
        }
        while self.border(number + 1) <= time {
            number += 1;
        }
        self.border(number)..self.border(number + 1)
    }

    /// The start of the window with this number.
    fn border(&self, number: Nanos) -> Nanos {
        let local = number * self.length + self.offset;
        let shift = self.zone.as_ref().and_then(|zone| {
            let as_utc = time::timestamp(local);
            let instant = zone.to_timestamp(Offset::UTC.to_datetime(as_utc)).ok()?;
            Some(instant.as_nanosecond() - as_utc.as_nanosecond())
        });
        local + shift.unwrap_or(0)
    }
}
