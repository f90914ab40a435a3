//! Rules by epoch: the checks read them from the stored handovers, and keep the newest in memory.

use alloc::{collections::BTreeMap, sync::Arc};

use super::NodeState;
use crate::{
    admit::Rules, committee::Committee, machine::Archive, params::RoundTime, units::Round,
};

/// Number of cached epochs. The oldest epoch is evicted.
const CACHED_MAX: usize = 16;

/// The parts of a config that the checks need.
#[derive(Debug)]
pub struct EpochRules {
    /// The rules for transactions with an anchor in the epoch.
    pub rules: Rules,
    pub(super) committee: Committee,
    /// The round before the first round.
    pub(super) start: Round,
    pub(super) round_time: RoundTime,
}

/// Cached rules of epochs after the first.
pub(super) type EpochCache = BTreeMap<u32, Arc<EpochRules>>;

impl EpochRules {
    /// The rules of a later epoch of the same network, if the store has its handover.
    pub(super) fn later(&self, epoch: u32, state: &impl NodeState) -> Option<Arc<Self>> {
        if let Some(cached) = state.memory(|memory| memory.epochs.get(&epoch).cloned()) {
            return Some(cached);
        }
        let handover = Archive::new(state.reads()).handover(epoch)?;
        let rules = self.rules.under(&handover.config);
        let start = handover.start();
        let round_time = handover.config.round_time();
        let committee = handover.config.committee;
        let found = Arc::new(Self { rules, committee, start, round_time });
        state.memory(|memory| {
            if memory.epochs.len() >= CACHED_MAX {
                memory.epochs.pop_first();
            }
            memory.epochs.insert(epoch, found.clone());
        });
        Some(found)
    }
}
