//! Signature terms: the sensor signatures that a seller has promised, and that a user demands.
//!
//! A broken promise is a fraud, so its chunk is refused. A chunk that only fails the demand is what
//! its offer has described: the buyer keeps it, so that it blocks no later purchase, and stops.

use core::{ops::Range, slice};

use weft_core::{market::batch::Reading, time::Time};
use weft_formats::{
    offer::Sensor,
    signed::{Demand, Mark, SignatureFault},
};

use crate::purchase::measured_times;

/// Chunks in a row whose readings a demand can all leave out as undated before the buyer stops.
/// A sensor without a clock would otherwise use up the budget and deliver nothing.
const UNDATED_CHUNKS_MAX: u32 = 3;

/// The rules for the marks of a chunk. The signatures that it has are verified in any case.
#[derive(Clone, Debug, Default)]
pub struct SignatureTerms {
    promised: Option<Demand>,
    demanded: Option<Demand>,
    /// The times of the readings that the user has asked for. `None` stands for all.
    period: Option<Range<Time>>,
    undated_chunks: u32,
}

impl SignatureTerms {
    /// Fails if an offer with the sensor `named` cannot meet `demanded`.
    pub fn new(
        named: Option<&Sensor>,
        demanded: Option<Demand>,
        period: Option<Range<Time>>,
    ) -> Result<Self, SignatureFault> {
        let promised = Demand::of_purchase(named, demanded)?;
        Ok(Self { promised, demanded, period, undated_chunks: 0 })
    }

    pub(super) fn check_promise(&self, marks: &[Mark]) -> Result<(), SignatureFault> {
        let Some(promised) = self.promised else { return Ok(()) };
        marks.iter().try_for_each(|mark| promised.check(*mark))
    }

    /// Whether the demand ends the purchase after this chunk, which is the next one.
    pub(super) fn fails_demand(&mut self, readings: &[Reading], marks: &[Mark]) -> bool {
        let Some(demanded) = self.demanded else { return false };
        if marks.iter().all(|mark| matches!(mark, Mark::Undated(_))) {
            self.undated_chunks = self.undated_chunks.saturating_add(1);
        } else {
            self.undated_chunks = 0;
        }
        let mut marked = readings.iter().zip(marks);
        marked.any(|(reading, mark)| demanded.ends_purchase(*mark) && self.is_asked_for(reading))
            || self.undated_chunks >= UNDATED_CHUNKS_MAX
    }

    fn is_asked_for(&self, reading: &Reading) -> bool {
        let Some(period) = &self.period else { return true };
        measured_times(slice::from_ref(reading))
            .is_some_and(|times| *times.start() < period.end && *times.end() >= period.start)
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::{Address, NetworkKind},
        digest::KeyId,
        tx::ContentType,
    };

    use super::*;

    #[test]
    fn a_promise_covers_the_chunk_and_a_demand_only_the_period() {
        let sensor = Address::of(KeyId([7; 32]));
        let at = Time::from_millis;
        let reading =
            |ms| Reading { time: at(ms), content_type: ContentType::TEXT, bytes: "1".into() };
        let readings = [10, 20, 30].map(reading);
        let marks = [Mark::Signed(sensor), Mark::Undated(sensor), Mark::Unsigned];
        let terms = |is_partial, period| {
            let named = Sensor::new(sensor.text(NetworkKind::Test), is_partial);
            SignatureTerms::new(Some(&named), Some(Demand::signed_by(None)), period).unwrap()
        };
        for (period, fails) in [
            (None, true),
            (Some(at(0)..at(30)), false),
            (Some(at(30)..at(31)), true),
            (Some(at(31)..at(99)), false),
        ] {
            let mut some = terms(true, period.clone());
            assert_eq!(some.fails_demand(&readings, &marks), fails, "{period:?}");
            assert_eq!(some.check_promise(&marks), Ok(()));
            let all = terms(false, period);
            assert_eq!(all.check_promise(&marks), Err(SignatureFault::Unsigned));
            assert_eq!(all.check_promise(&marks[..2]), Ok(()));
        }
    }

    #[test]
    fn a_demand_stops_paying_for_a_sensor_without_a_clock() {
        let sensor = Address::of(KeyId([7; 32]));
        let named = Sensor::new(sensor.text(NetworkKind::Test), false);
        let demand = Some(Demand::signed_by(None));
        let mut terms = SignatureTerms::new(Some(&named), demand, None).unwrap();
        let chunk =
            [Reading { time: Time::ZERO, content_type: ContentType::TEXT, bytes: "1".into() }];
        let undated = Mark::Undated(sensor);
        let marks = [undated, undated, Mark::Signed(sensor), undated, undated, undated];
        let stops = marks.map(|mark| terms.fails_demand(&chunk, &[mark]));
        assert_eq!(stops, [false, false, false, false, false, true]);
    }
}
