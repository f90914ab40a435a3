//! Horizon: the age in rounds up to which an anchor counts, across changes of the round time.
//!
//! A shorter round time lengthens the limits. The longer limits must not reach transactions that
//! are stale already, or that nodes have deleted. So a limit grows by one round per round.
//!
//! Invariant: the oldest anchor that can be ordered never falls, and neither does the oldest anchor
//! that nodes keep.

use alloc::vec::Vec;

use crate::{
    params::{ANCHOR_LAG, KEEP_ROUNDS, ORDER_LAG, RoundTime},
    units::Round,
};

const _: () = assert!(ANCHOR_LAG == ORDER_LAG, "`Horizon::anchor_lag` serves both rules");

/// The limits of one epoch. The default is that of the genesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon {
    /// The round time of the epoch.
    pub round_time: RoundTime,
    /// The shortest round time of this epoch and all earlier ones. Transactions of an earlier epoch
    /// can have parents within the limit of that epoch.
    shortest: RoundTime,
    /// Count of the oldest anchor that could be ordered when the epoch began.
    oldest_ordered: u64,
    /// Count of the oldest anchor that nodes kept when the epoch began.
    oldest_kept: u64,
}

impl Default for Horizon {
    fn default() -> Self {
        let round_time = RoundTime::MAX;
        Self { round_time, shortest: round_time, oldest_ordered: 0, oldest_kept: 0 }
    }
}

impl Horizon {
    /// The limits of the next epoch, whose rounds follow `start`.
    #[must_use]
    pub fn followed_by(self, start: Round, round_time: RoundTime) -> Self {
        Self {
            round_time,
            shortest: self.shortest.min(round_time),
            oldest_ordered: start.count().saturating_sub(self.anchor_lag(start)),
            oldest_kept: start.count().saturating_sub(self.keep_rounds(start)),
        }
    }

    /// Maximum distance in rounds from an anchor to the leader or checkpoint of `round`, or to the
    /// anchor of a child in `round`. At least [`ORDER_LAG`].
    pub fn anchor_lag(self, round: Round) -> u64 {
        let limit = self.round_time.scale(ORDER_LAG);
        round.count().saturating_sub(self.oldest_ordered).clamp(ORDER_LAG, limit)
    }

    /// Whether no leader from `round` on can order a transaction with this anchor.
    pub fn is_stale(self, anchor: Round, round: Round) -> bool {
        anchor.is_older(self.anchor_lag(round), round)
    }

    /// Retention horizon: rounds below the leader of `round` whose transactions can still affect
    /// the order. At least [`KEEP_ROUNDS`].
    pub fn keep_rounds(self, round: Round) -> u64 {
        let limit = self.shortest.gc_depth() + 2 * self.shortest.scale(ORDER_LAG);
        round.count().saturating_sub(self.oldest_kept).clamp(KEEP_ROUNDS, limit)
    }
}

/// The horizons of all epochs, by the first epoch of each round time.
#[derive(Clone, Debug, Default)]
pub struct Horizons(Vec<(u32, Horizon)>);

impl Horizons {
    /// The horizon of the epoch of `round`.
    pub fn at(&self, round: Round) -> Horizon {
        let begun = self.0.iter().rfind(|(first, _)| *first <= round.epoch());
        begun.map(|(_, horizon)| *horizon).unwrap_or_default()
    }
}

/// Collects the start and the round time of each epoch after the genesis, ascending.
impl FromIterator<(Round, RoundTime)> for Horizons {
    fn from_iter<I: IntoIterator<Item = (Round, RoundTime)>>(epochs: I) -> Self {
        let mut horizons = Self::default();
        for (start, round_time) in epochs {
            let before = horizons.at(start);
            if before.round_time != round_time {
                horizons.0.push((start.epoch(), before.followed_by(start, round_time)));
            }
        }
        horizons
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    #[test]
    fn limits_grow_by_one_round_per_round_and_fall_at_once() {
        let epochs = [(1, 20_000, RoundTime::MIN), (2, 50_000, RoundTime::MAX)];
        let horizons = Horizons::from_iter(epochs.map(|(e, at, time)| (Round::new(e, at), time)));
        let limits = |epoch, count| {
            let round = Round::new(epoch, count);
            (horizons.at(round).anchor_lag(round), horizons.at(round).keep_rounds(round))
        };
        assert_eq!(limits(0, 20_000), (600, 1_264));
        assert_eq!(limits(1, 20_100), (700, 1_364));
        assert_eq!(limits(1, 40_000), (6_000, 12_640));
        assert_eq!(limits(2, 50_001), (600, 12_640));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn stale_stays_stale_and_needed_parents_are_kept(
            epochs in vec((1..3_000_u64, prop_oneof![Just(5), Just(50), 5..=50_u8]), 1..8),
        ) {
            let (mut rounds, mut starts) = (Vec::from_iter((0..2_000).map(Round)), Vec::new());
            for (epoch, (length, millis)) in (1..).zip(epochs) {
                let start = rounds.len() as u64 - 1;
                starts.push((Round::new(epoch, start), RoundTime::from_millis(millis).unwrap()));
                rounds.extend((1..=length).map(|at| Round::new(epoch, start + at)));
            }
            let horizons = Horizons::from_iter(starts);
            let back = |round: Round, by: u64| {
                rounds[usize::try_from(round.count().saturating_sub(by)).unwrap()]
            };
            let oldest = |round| back(round, horizons.at(round).anchor_lag(round));
            let kept = |round| back(round, horizons.at(round).keep_rounds(round));
            for pair in rounds.windows(2) {
                let (before, leader) = (pair[0], pair[1]);
                prop_assert!(oldest(before) <= oldest(leader) && kept(before) <= kept(leader));
                let gc_round = back(leader, horizons.at(leader).round_time.gc_depth());
                if gc_round.epoch() == leader.epoch() {
                    prop_assert!(kept(leader) <= oldest(oldest(gc_round)));
                }
                prop_assert!(kept(leader) <= oldest(oldest(leader)));
            }
        }
    }
}
