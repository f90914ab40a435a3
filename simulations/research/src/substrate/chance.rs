//! Fast random numbers for models that draw hundreds of millions of them.
//!
//! The generator is xoshiro256++: about one nanosecond per draw, a fifth of the ChaCha of
//! [`Dice`](weft_sim_kernel::random::Dice). Cryptographic strength is not needed, as no adversary
//! predicts a simulation. The generator is chosen by its algorithm, so that no library update
//! changes a run. Logarithms come from `libm`, not from the platform, whose last bit depends on the
//! processor: a seed gives the same run everywhere.
//!
//! Invariant: streams with different labels share nothing but the root seed.

use rand::{
    rand_core::{Rng as _, SeedableRng as _},
    rngs::Xoshiro256PlusPlus,
};
use weft_sim_kernel::random::Seed;

/// One random stream.
#[derive(Clone, Debug)]
pub struct Chance(Xoshiro256PlusPlus);

impl Chance {
    /// The stream for `label` and `number`.
    pub fn new(seed: Seed, label: &str, number: u64) -> Self {
        Self(Xoshiro256PlusPlus::from_seed(seed.bytes(label, number)))
    }

    /// 64 random bits.
    #[inline]
    pub fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Uniform in [0, 1), with 53 random bits.
    #[inline]
    pub fn unit(&mut self) -> f64 {
        const STEP: f64 = 1.0 / (1_u64 << 53) as f64;
        (self.draw() >> 11) as f64 * STEP
    }

    /// Exponentially distributed, with this mean.
    #[inline]
    pub fn exponential(&mut self, mean: f64) -> f64 {
        // `1 - unit` is never 0.
        -mean * libm::log(1.0 - self.unit())
    }

    /// Uniform below `count`; 0 if `count` is 0. The bias is at most `count` / 2³².
    #[inline]
    pub fn below(&mut self, count: u32) -> u32 {
        scaled(self.draw() >> 32, count)
    }

    /// A uniform index below `count`; 0 if `count` is 0. For counts below 2³².
    #[inline]
    pub fn index(&mut self, count: usize) -> usize {
        self.below(u32::try_from(count).unwrap_or(u32::MAX)) as usize
    }

    /// Two independent values below `count`, from one draw.
    #[inline]
    pub fn two_below(&mut self, count: u32) -> [u32; 2] {
        let bits = self.draw();
        [scaled(bits >> 32, count), scaled(bits & 0xffff_ffff, count)]
    }

    /// True with this probability.
    #[inline]
    pub fn happens(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Poisson distributed, with this mean. Run time grows with the mean.
    pub fn poisson(&mut self, mean: f64) -> u32 {
        let mut count = 0;
        let mut at = self.exponential(1.0);
        while at < mean {
            count += 1;
            at += self.exponential(1.0);
        }
        count
    }
}

/// Scales 32 random bits to a value below `count`, without a division.
#[inline]
const fn scaled(bits: u64, count: u32) -> u32 {
    // The product of two values below 2³², shifted right by 32, fits into 32 bits.
    #[allow(clippy::cast_possible_truncation, reason = "a product of two 32 bit values, halved")]
    let value = ((bits * count as u64) >> 32) as u32;
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_label_and_number_select_the_stream() {
        let draws = |seed, label, number| {
            let mut chance = Chance::new(Seed::new(seed), label, number);
            [chance.draw(), chance.draw()]
        };
        assert_eq!(draws(1, "a", 0), draws(1, "a", 0));
        assert_ne!(draws(1, "a", 0), draws(1, "a", 1));
        assert_ne!(draws(1, "a", 0), draws(1, "b", 0));
        assert_ne!(draws(1, "a", 0), draws(2, "a", 0));
    }

    #[test]
    fn generator_output_is_pinned() {
        let mut chance = Chance(Xoshiro256PlusPlus::from_seed([7; 32]));
        let known = [0x0e0e_0e0e_0e0e_0e0e, 0x8a8a_8a8a_8a8a_8a8a];
        assert_eq!([chance.draw(), chance.draw()], known);
    }

    #[test]
    fn values_stay_within_their_bounds() {
        let mut chance = Chance::new(Seed::new(3), "test", 0);
        let mut seen = [0_u32; 3];
        for _ in 0..3_000 {
            seen[chance.below(3) as usize] += 1;
            let [a, b] = chance.two_below(3);
            assert!(a < 3 && b < 3);
            assert!((0.0..1.0).contains(&chance.unit()));
            assert!(chance.exponential(1.0) >= 0.0);
        }
        assert!(seen.iter().all(|count| (900..1_100).contains(count)), "{seen:?}");
        assert_eq!(chance.below(0), 0);
    }

    #[test]
    fn poisson_values_have_the_given_mean() {
        let mut chance = Chance::new(Seed::new(3), "test", 1);
        let total: u32 = (0..10_000).map(|_| chance.poisson(2.5)).sum();
        assert!((24_000..26_000).contains(&total), "{total}");
    }
}
