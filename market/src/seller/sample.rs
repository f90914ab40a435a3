//! Free sample: the first chunks of a stream, as far as the policy of the offer allows.
//!
//! Invariant: the sample never moves, so repeated requests give away no further reading.

use weft_core::market::terms::Sample;

use crate::window::WINDOW_MAX;

/// The room that a sample has for the next chunks of its stream.
#[derive(Clone, Copy, Debug)]
pub struct SampleRoom {
    readings: u16,
    chunks: usize,
}

impl SampleRoom {
    /// The room of an empty sample.
    pub const fn new(policy: Sample) -> Self {
        Self { readings: policy.readings, chunks: WINDOW_MAX }
    }

    /// Number of readings that still fit, if any does.
    pub fn readings(self) -> Option<u16> {
        (self.readings > 0 && self.chunks > 0).then_some(self.readings)
    }

    /// Whether the next chunk belongs to the sample. The first one that does not fit ends it.
    pub fn admit(&mut self, readings: u16) -> bool {
        let rest = self.readings().and_then(|room| room.checked_sub(readings));
        *self = Self { readings: rest.unwrap_or(0), chunks: self.chunks.saturating_sub(1) };
        rest.is_some()
    }
}
