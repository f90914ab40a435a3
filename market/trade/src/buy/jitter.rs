//! Random jitter for pauses, so that disconnected clients do not reconnect at the same time.

use std::{
    hash::{BuildHasher as _, Hasher as _, RandomState},
    time::Duration,
};

/// Returns a random duration between half of `pause` and `pause`.
pub(crate) fn jittered(pause: Duration) -> Duration {
    // Each `RandomState` has other keys, which is random enough for this purpose.
    let random = RandomState::new().build_hasher().finish() % 1_024;
    let half = pause / 2;
    half + half.mul_f64(f64::from(u16::try_from(random).unwrap_or(0)) / 1_023.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_is_between_half_and_all_of_the_pause() {
        let pause = Duration::from_secs(8);
        let pauses: Vec<_> = (0..64).map(|_| jittered(pause)).collect();
        assert!(pauses.iter().all(|jittered| (pause / 2..=pause).contains(jittered)));
        assert!(pauses.windows(2).any(|pair| pair[0] != pair[1]), "they differ");
        assert_eq!(jittered(Duration::ZERO), Duration::ZERO);
    }
}
