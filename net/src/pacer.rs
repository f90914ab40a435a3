//! Token bucket that spreads gated writes over the round trip.
//!
//! quinn's pacer sends ten packets at once, which overflows a short queue on a slow link.

use std::time::{Duration, Instant};

/// Unit in which the bucket hands out bytes: the data of one full packet.
const UNIT_BYTES: u64 = 1_380;

/// The bucket holds two units, or the bytes of this time, which covers a late timer.
const BURST_TIME: Duration = Duration::from_millis(4);

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// Time at which the bucket was empty, or will be after a debt.
    empty_at: Option<Instant>,
}

impl Pacer {
    /// Returns the bytes that may leave now at `rate` bytes per second, or the time to ask again.
    /// The `unsent` bytes, which [`Self::spend`] has not seen yet, go first.
    pub(crate) fn allowance(
        &mut self,
        now: Instant,
        rate: u64,
        unsent: u64,
    ) -> Result<u64, Instant> {
        let unit = duration(UNIT_BYTES, rate);
        let full = now.checked_sub(BURST_TIME.max(2 * unit)).unwrap_or(now);
        let empty_at = *self.empty_at.insert(self.empty_at.map_or(full, |at| at.max(full)));
        let empty_at = empty_at + duration(unsent, rate);
        let units = now.saturating_duration_since(empty_at).as_nanos() / unit.as_nanos().max(1);
        match u64::try_from(units).unwrap_or(u64::MAX).saturating_mul(UNIT_BYTES) {
            0 => Err(empty_at + unit),
            bytes => Ok(bytes),
        }
    }

    /// Takes `bytes` out of the bucket.
    pub(crate) fn spend(&mut self, bytes: u64, rate: u64) {
        if let Some(empty_at) = &mut self.empty_at {
            *empty_at += duration(bytes, rate);
        }
    }
}

fn duration(bytes: u64, rate: u64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64)
}
