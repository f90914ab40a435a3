//! Token bucket that spreads gated writes over the round trip.
//!
//! quinn's pacer sends ten packets at once, which overflows a short queue on a slow link.

use std::time::{Duration, Instant};

/// Unit in which the bucket hands out bytes: the data of one full packet.
const UNIT_BYTES: u64 = 1_380;

/// The bucket holds two units, or the bytes of this time, which covers a late timer.
const BURST_TIME: Duration = Duration::from_millis(4);

/// Limit of the debt. Bytes charged at a low rate must not delay a link that has recovered.
const DEBT_MAX: Duration = Duration::from_secs(1);

/// Longest time until a writer asks again, because the rate may rise meanwhile.
const RECHECK_INTERVAL: Duration = Duration::from_millis(25);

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
        let empty_at = self.empty_at.map_or(full, |at| at.clamp(full, now + DEBT_MAX));
        let empty_at = *self.empty_at.insert(empty_at) + duration(unsent, rate);
        let units = now.saturating_duration_since(empty_at).as_nanos() / unit.as_nanos().max(1);
        match u64::try_from(units).unwrap_or(u64::MAX).saturating_mul(UNIT_BYTES) {
            0 => Err((empty_at + unit).min(now + RECHECK_INTERVAL)),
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_writer_continues_soon_after_the_rate_has_recovered(
            low in 1..50_000_u64,
            spent in 0..4_000_000_u64,
            unsent in UNIT_BYTES * 2..4_000_000,
        ) {
            let (mut pacer, start) = (Pacer::default(), Instant::now());
            let _ = pacer.allowance(start, low, 0);
            pacer.spend(spent, low);
            let mut now = pacer.allowance(start, low, unsent).unwrap_err();
            while let Err(due) = pacer.allowance(now, 1_000_000, 0) {
                now = due;
            }
            prop_assert!(now - start <= DEBT_MAX + 2 * RECHECK_INTERVAL);
        }
    }
}
