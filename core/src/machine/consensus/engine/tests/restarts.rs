//! Restarts do not change decisions.

use alloc::vec;

use super::{super::*, draw::*};
use crate::codec::{Decode as _, Encode as _};

fn restarted(node: &Engine) -> Engine {
    let state = ConsensusState::from_bytes(&node.state().to_bytes()).unwrap();
    let mut all: Vec<_> = node.accepted().cloned().collect();
    all.reverse();
    let own = node.dag.own();
    let limits = RoundLimits::default();
    Engine::restore(committee(4), own, NETWORK, limits, Horizon::default(), state, all)
}

/// Runs four validators over two changes of the schedule. One validator is offline for a while, and
/// one is slow. Each checkpoint goes at once to two observers, of which one restarts at random.
#[test]
fn restart_at_any_point_changes_no_decision() {
    for seed in 0..4 {
        let mut rng = Rng(seed);
        let own = Some(Author(0));
        let (mut steady, mut restarting) = (fresh(&committee(4), own), fresh(&committee(4), own));
        let (mut log, mut other_log) = (Log::default(), Log::default());
        let mut before: Vec<CheckpointRef> = Vec::new();
        for round in 1..200 {
            let is_away = (50..120).contains(&round);
            let mut now = Vec::new();
            for author in 0..if is_away { 3 } else { 4 } {
                let mut refs = before.clone();
                let left_out = u16::try_from(rng.below(4)).unwrap();
                if refs.len() == 4 && left_out != author {
                    refs.retain(|one| one.author.0 != left_out);
                }
                now.push(make((round, author), round, refs, vec![]));
            }
            before = now.iter().map(|one| one.reference()).collect();
            rng.shuffle(&mut now);
            for one in &now {
                add(&mut steady, one);
                add(&mut restarting, one);
                if rng.below(4) == 0 {
                    restarting = restarted(&restarting);
                }
                log.drain(&mut steady);
                other_log.drain(&mut restarting);
                assert_eq!(log, other_log);
                assert_eq!(steady.state(), restarting.state());
                let next = Round(round + 1);
                assert_eq!(steady.references(next), restarting.references(next));
            }
        }
        assert!(log.leaders.len() > 128 && steady.gc_round() > Round(100));
    }
}
