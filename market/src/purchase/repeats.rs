//! Repeats: recognises the batches and readings that a buyer has, whatever their seller states.
//!
//! A kept batch shows before its payment. Readings that are sealed again show only after it,
//! because each batch has a new blinding, and different readings can have the same times.
//!
//! A reading is a repeat if an earlier one has the same [`digest_of`] and lies in another of the
//! [`Instants`]. A seller applies this rule too, and leaves such readings out.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::BodyId,
    market::batch::Reading,
    time::Time,
    units::Amount,
};

use super::{PERIOD_READINGS_MAX, wanted::StartFilter};

/// Number of readings that a purchase remembers. Of more readings it has an even sample, so it
/// notices a second sale after about a thousandth of them.
const SAMPLE_MAX: u64 = 1_024;

/// The knowledge with which a buyer avoids second payments, and those for unwanted readings.
#[derive(Clone, PartialEq, Eq)]
pub struct RepeatGuard {
    /// The kept batches whose numbers do not count as bought, by [`short_id`].
    pub(super) batches: Arc<BTreeSet<u64>>,
    pub(super) readings: SeenReadings,
    /// The kept chunk before which the session has stopped.
    pub(crate) refused: Option<u64>,
    pub(super) repeat: Option<Repeat>,
    pub(crate) start: StartFilter,
}

/// Paid chunks whose readings the buyer had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the seller has sold readings a second time, from chunk {first} on; lost {lost} base units"
)]
pub struct Repeat {
    pub first: u64,
    pub lost: Amount,
}

impl Repeat {
    /// Code of the error in each client.
    pub const CODE: &str = "repeated_readings";
}

/// Digests of readings. Beyond its limit, the set keeps the lowest digests.
#[derive(Clone, PartialEq, Eq)]
pub struct SeenReadings {
    origins: BTreeMap<u64, Origin>,
    limit: u64,
    /// Whether further readings are compared, but not added.
    pub(super) is_frozen: bool,
    refused: u64,
    instants: Instants,
}

/// Numbers the runs of consecutive readings with one time. A sensor can send equal readings at
/// once, as for two bottles in one second, so the readings of one instant are no repeats.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Instants {
    last_time: Time,
    number: u64,
}

/// The place of a reading. A batch that is delivered again is not paid again, so it has no repeats.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Origin {
    batch: u64,
    instant: u64,
}

impl Instants {
    /// The state before the first reading.
    pub const START: Self = Self { last_time: Time::ZERO, number: 0 };

    /// Returns the instant of the next reading, which has this `time`.
    pub fn advance(&mut self, time: Time) -> u64 {
        self.number += u64::from(time != self.last_time);
        self.last_time = time;
        self.number
    }
}

impl RepeatGuard {
    /// For a purchase that keeps no readings, and leaves their comparison to its caller.
    pub fn inactive() -> Self {
        let mut guard = Self::default();
        guard.readings.is_frozen = true;
        guard
    }

    pub(crate) fn has_batch(&self, batch: BodyId) -> bool {
        self.batches.contains(&short_id(batch))
    }

    /// Notes a paid chunk. Returns whether it only repeats readings.
    pub(crate) fn note_chunk(
        &mut self,
        sequence: u64,
        batch: BodyId,
        readings: &[Reading],
        price: Amount,
    ) -> bool {
        let is_repeat = self.readings.add_chunk(batch, readings);
        if is_repeat {
            let repeat = self.repeat.get_or_insert(Repeat { first: sequence, lost: Amount::ZERO });
            repeat.lost = Amount(repeat.lost.0.saturating_add(price.0));
        }
        is_repeat
    }
}

impl Default for RepeatGuard {
    fn default() -> Self {
        let readings = SeenReadings::with_limit(SAMPLE_MAX);
        let start = StartFilter::default();
        Self { batches: Arc::default(), readings, refused: None, repeat: None, start }
    }
}

/// For a driver that carries a guard between two machines of one process.
impl Encode for RepeatGuard {
    fn encode(&self, out: &mut Vec<u8>) {
        let SeenReadings { origins, instants, .. } = &self.readings;
        let mut words = Vec::from_iter(self.start.since.map(Time::as_millis));
        words.insert(0, words.len() as u64);
        words.extend([instants.last_time.as_millis(), instants.number, origins.len() as u64]);
        words.extend(origins.iter().flat_map(|(digest, it)| [*digest, it.batch, it.instant]));
        words.push(self.batches.len() as u64);
        out.extend(words.iter().chain(&*self.batches).flat_map(|word| word.to_le_bytes()));
    }
}

impl Decode for RepeatGuard {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut guard = Self::default();
        if reader.u64()? > 0 {
            guard.start.since = Some(Time::from_millis(reader.u64()?));
        }
        guard.readings.instants.last_time = Time::from_millis(reader.u64()?);
        guard.readings.instants.number = reader.u64()?;
        for _ in 0..reader.u64()? {
            let digest = reader.u64()?;
            let origin = Origin { batch: reader.u64()?, instant: reader.u64()? };
            guard.readings.origins.insert(digest, origin);
        }
        guard.batches =
            Arc::new((0..reader.u64()?).map(|_| reader.u64()).collect::<Result<_, _>>()?);
        Ok(guard)
    }
}

impl fmt::Debug for RepeatGuard {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "RepeatGuard({} batches)", self.batches.len())
    }
}

impl SeenReadings {
    /// A set with room for each reading of a period.
    pub const fn for_export() -> Self {
        Self::with_limit(PERIOD_READINGS_MAX)
    }

    /// Adds a reading of `batch`. Returns false for a repeat, which must not be exported.
    pub fn admit(&mut self, batch: BodyId, reading: &Reading) -> bool {
        let is_repeat = self.add(batch, reading) == Some(true);
        self.refused += u64::from(is_repeat);
        !is_repeat
    }

    /// Number of readings that [`Self::admit`] has refused.
    pub const fn refused(&self) -> u64 {
        self.refused
    }

    /// Adds the readings of a chunk. Returns whether all of them in the sample are repeats.
    pub(super) fn add_chunk(&mut self, batch: BodyId, readings: &[Reading]) -> bool {
        let sampled = readings.iter().filter_map(|reading| self.add(batch, reading));
        sampled.reduce(|all, one| all && one).unwrap_or(false)
    }

    const fn with_limit(limit: u64) -> Self {
        Self {
            origins: BTreeMap::new(),
            limit,
            is_frozen: false,
            refused: 0,
            instants: Instants::START,
        }
    }

    /// Whether `reading` is a repeat; `None` if it lies outside of the sample.
    fn add(&mut self, batch: BodyId, reading: &Reading) -> Option<bool> {
        let instant = self.instants.advance(reading.time);
        let origin = Origin { batch: short_id(batch), instant };
        let digest = digest_of(reading);
        if let Some(first) = self.origins.get(&digest) {
            return Some(first.batch != origin.batch && first.instant != origin.instant);
        }
        let is_full = self.origins.len() as u64 >= self.limit;
        if is_full && self.origins.last_key_value().is_some_and(|(last, _)| *last < digest) {
            return None;
        }
        if !self.is_frozen {
            self.origins.insert(digest, origin);
            if is_full {
                self.origins.pop_last();
            }
        }
        Some(false)
    }
}

/// The identity of a reading: its time, its type and its content.
pub(crate) fn digest_of(Reading { time, content_type, bytes }: &Reading) -> u64 {
    short_digest((time.as_millis(), content_type.0, bytes))
}

pub(super) fn short_id(batch: BodyId) -> u64 {
    short_digest(batch.0)
}

/// No digest is stored, and a seller that makes two of them collide only sells less.
fn short_digest(value: impl std::hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

#[cfg(test)]
mod tests {
    use weft_core::tx::ContentType;

    use super::*;

    fn add(seen: &mut SeenReadings, batch: u8, time_ms: u64) -> bool {
        let time = Time::from_millis(time_ms);
        let reading = Reading { time, content_type: ContentType::TEXT, bytes: vec![b'1'] };
        seen.add_chunk(BodyId([batch; 32]), &[reading])
    }

    #[test]
    fn equal_readings_at_once_and_a_second_delivery_are_no_repeats() {
        let mut seen = SeenReadings::for_export();
        let chunks = [(0, 5), (1, 5), (2, 6), (0, 5), (3, 5)];
        let repeats = chunks.map(|(batch, time_ms)| add(&mut seen, batch, time_ms));
        assert_eq!(repeats, [false, false, false, false, true]);
    }

    #[test]
    fn the_sample_shows_a_second_sale_of_any_hundredth_of_a_long_history() {
        let mut seen = SeenReadings::with_limit(SAMPLE_MAX);
        assert!(!(0..100_000).any(|time_ms| add(&mut seen, 0, time_ms)));
        assert_eq!(seen.origins.len() as u64, SAMPLE_MAX);
        for start in (0..100_000).step_by(7_000) {
            assert!((start..start + 1_000).any(|time_ms| add(&mut seen, 1, time_ms)));
        }
    }
}
