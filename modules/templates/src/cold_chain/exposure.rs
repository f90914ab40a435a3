//! Exposure: time outside of each limit, and detection of readings that the trace omits.
//!
//! An *excursion* is a run of readings that are outside of the same timed limits. The state keeps
//! the latest excursions. A presented reading inside of one is counted already. Any other reading
//! outside of a limit was omitted, and the trip is then never fulfilled.

use weft_module::{Answer, Level, Span, Text, Value, record};

use super::{
    kinetic::excess_weight,
    profile::{Limits, Range, TIMED_MAX},
};
use crate::{
    codes::Reason,
    shipment::{Monitor, Verdict},
};

/// Number of stored excursions. A presented reading of an older one counts as omitted.
const EXCURSIONS_MAX: usize = 16;
/// Number of presented bodies that the trace has not reached. A further body is rejected.
const AWAITED_MAX: usize = 8;

record! {
    pub(super) Excursion {
        /// Times of the first and the last reading.
        first: u64,
        last: u64,
        /// One bit for each timed limit that the readings are outside of.
        limits: u8,
    }
}

record! {
    pub(super) Totals {
        /// Time outside of each timed limit, in ms.
        outside_ms: [u64; TIMED_MAX],
        /// Sum of excess weight x ms. The mean kinetic temperature is above 25 °C if positive.
        kinetic_excess: i64,
    }
}

record! {
    pub(super) Exposure {
        totals: Totals,
        /// Bits of the timed limits that the latest number was outside of.
        current: u8,
        /// Ring buffer, with the index of its newest entry.
        excursions: [Excursion; EXCURSIONS_MAX],
        newest: u8,
        /// Times of presented readings outside of a limit that the trace has not reached; or 0.
        awaited: [u64; AWAITED_MAX],
        has_omission: bool,
    }
}

impl Exposure {
    pub(super) fn describe(&self, text: &mut Text<'_>) {
        let [first, second, third] = self.totals.outside_ms;
        text.line("longest time outside\t{}", &[Value::Duration(first.max(second).max(third))]);
    }
}

impl Totals {
    /// Adds time outside of the limits `bits`. Returns whether a limit is violated.
    #[inline(never)]
    fn add(&mut self, limits: &Limits, mut bits: u8, known_ms: u64) -> bool {
        let mut is_violated = false;
        for (limit, ms) in limits.timed.iter().zip(&mut self.outside_ms) {
            if bits & 1 == 1 {
                *ms += known_ms;
            } else if limit.is_uninterrupted {
                *ms = 0;
            }
            is_violated |= *ms >= u64::from(limit.violated_at_ms);
            bits >>= 1;
        }
        is_violated
    }

    /// Adds a span to the mean. 30 days at 40 °C stay below 2^62.
    #[inline(never)]
    fn add_kinetic(&mut self, span: &Span) {
        self.kinetic_excess += excess_weight(saturate(span.value)) * span.known_ms.cast_signed();
    }
}

/// Applies the limits of a profile during one step.
pub(super) struct TemperatureMonitor<'a> {
    limits: Limits,
    /// Temperatures that are inside of all limits.
    normal: Range,
    exposure: &'a mut Exposure,
    /// Whether this step has reported an excursion.
    has_warned: bool,
    /// Whether this step has stored an awaited reading. One reading identifies the body.
    is_awaited: bool,
}

impl<'a> TemperatureMonitor<'a> {
    pub(super) fn new(limits: Limits, exposure: &'a mut Exposure) -> Self {
        Self { limits, normal: limits.normal(), exposure, has_warned: false, is_awaited: false }
    }

    /// Counts a reading that is outside of a limit, or that follows such a reading.
    #[inline(never)]
    fn extend_excursion(
        &mut self,
        span: &Span,
        time: u64,
        value: Option<i64>,
        answer: &mut Answer,
    ) -> bool {
        let previous = self.exposure.current;
        if self.exposure.totals.add(&self.limits, previous, span.known_ms) {
            answer.report(Level::Violation, "too long outside of a limit", &[]);
            return true;
        }
        // Unknown time does not interrupt an excursion, and is no part of one.
        let Some(value) = value else { return false };
        let Some(bits) = self.classify(value, answer) else { return true };
        self.exposure.current = bits;
        if bits == 0 {
            // Resets the limits on uninterrupted time.
            return self.exposure.totals.add(&self.limits, 0, 0);
        }
        let is_continued = bits == previous && span.unknown_ms == 0;
        self.store_excursion(time, is_continued);
        if !is_continued && !core::mem::replace(&mut self.has_warned, true) {
            answer.report(Level::Warning, "excursion: {} °C", &[Value::Thousandths(value)]);
        }
        false
    }

    fn store_excursion(&mut self, time: u64, is_continued: bool) {
        let Exposure { excursions, newest, current, awaited, .. } = &mut *self.exposure;
        if !is_continued {
            *newest = if usize::from(*newest) + 1 < EXCURSIONS_MAX { *newest + 1 } else { 0 };
        }
        if let Some(excursion) = excursions.get_mut(usize::from(*newest)) {
            let first = if is_continued { excursion.first } else { time };
            *excursion = Excursion { first, last: time, limits: *current };
        }
        awaited.iter_mut().filter(|awaited| **awaited == time).for_each(|awaited| *awaited = 0);
    }

    /// The bits of the timed limits that `value` is outside of; `None` for a violation.
    #[inline(never)]
    fn classify(&self, value: i64, answer: &mut Answer) -> Option<u8> {
        let (range, degrees) = (self.limits.range, saturate(value));
        if !range.contains(degrees) {
            report_violation(value, range, answer);
            return None;
        }
        let outside = self.limits.timed.iter().rev().map(|limit| !limit.range.contains(degrees));
        Some(outside.fold(0, |bits, is_outside| bits << 1 | u8::from(is_outside)))
    }

    fn challenge_excursion(&mut self, time: u64, bits: u8, last: u64) -> Result<(), Reason> {
        let Exposure { excursions, awaited, has_omission, .. } = &mut *self.exposure;
        if time <= last {
            let counts =
                |one: &Excursion| one.first <= time && time <= one.last && bits & !one.limits == 0;
            *has_omission = *has_omission || !excursions.iter().any(counts);
        } else if !core::mem::replace(&mut self.is_awaited, true) && !awaited.contains(&time) {
            *awaited.iter_mut().find(|free| **free == 0).ok_or(Reason::Full)? = time;
        }
        Ok(())
    }
}

impl Monitor for TemperatureMonitor<'_> {
    #[inline(always)]
    fn extend(&mut self, span: &Span, time: u64, value: Option<i64>, answer: &mut Answer) -> bool {
        if self.limits.has_kinetic_mean {
            self.exposure.totals.add_kinetic(span);
        }
        let (low, high) = (i64::from(self.normal.low), i64::from(self.normal.high));
        let is_normal = value.is_none_or(|value| low <= value && value <= high);
        (!is_normal || self.exposure.current != 0)
            && self.extend_excursion(span, time, value, answer)
    }

    #[inline(never)]
    fn challenge(
        &mut self,
        time: u64,
        value: i64,
        last: u64,
        answer: &mut Answer,
    ) -> Result<bool, Reason> {
        match self.classify(value, answer) {
            None => Ok(true),
            Some(0) => Ok(false),
            Some(bits) => self.challenge_excursion(time, bits, last).map(|()| false),
        }
    }

    fn assess(&self, tail: &Span, arrival: u64) -> Verdict {
        let (exposure, mut totals) = (&*self.exposure, self.exposure.totals);
        if self.limits.has_kinetic_mean {
            totals.add_kinetic(tail);
        }
        if totals.add(&self.limits, exposure.current, tail.known_ms) || totals.kinetic_excess > 0 {
            return Verdict::Violated;
        }
        let is_awaited = exposure.awaited.iter().any(|time| (1..=arrival).contains(time));
        if exposure.has_omission || is_awaited { Verdict::Omitted } else { Verdict::Pay(0) }
    }
}

fn report_violation(value: i64, range: Range, answer: &mut Answer) {
    let limit = saturate(value).max(range.low).min(range.high);
    let values = [Value::Thousandths(value), Value::Thousandths(limit.into())];
    answer.report(Level::Violation, "{} °C, limit {} °C", &values);
}

#[inline(never)]
fn saturate(value: i64) -> i32 {
    i32::try_from(value).unwrap_or(if value < 0 { i32::MIN } else { i32::MAX })
}
