//! Stored epochs: the chain of handovers in [`Table::Handover`].
//!
//! Invariant: the table has all handovers from the genesis to its newest one. Each was verified,
//! or an operator supplied it. None is pruned.

use alloc::sync::Arc;
use core::iter;

use super::{Table, Tables};
use crate::{
    codec::Decode as _,
    epoch::{Handover, Horizons, NetworkConfig},
    genesis::Genesis,
    units::{CommitIndex, Round},
};

/// An epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// The config of the epoch.
    pub config: Arc<NetworkConfig>,
    /// The round before the first round.
    pub start: Round,
    /// The index of the first commit.
    pub first_commit: CommitIndex,
}

impl Epoch {
    /// The number of the epoch.
    pub const fn number(&self) -> u32 {
        self.start.epoch()
    }
}

impl From<&Genesis> for Epoch {
    fn from(genesis: &Genesis) -> Self {
        let config = Arc::new(NetworkConfig::genesis(genesis));
        Self { config, start: Round::ZERO, first_commit: CommitIndex(1) }
    }
}

impl From<&Handover> for Epoch {
    fn from(handover: &Handover) -> Self {
        let config = Arc::new(handover.config.clone());
        Self { config, start: handover.start(), first_commit: handover.first_commit() }
    }
}

impl Tables<'_> {
    /// The epoch with this number, if this node knows it.
    pub(crate) fn epoch(&self, number: u32, genesis: &Genesis) -> Option<Epoch> {
        if number == 0 {
            return Some(genesis.into());
        }
        self.handover(number).as_ref().map(Epoch::from)
    }

    /// The handover that starts an epoch.
    pub(crate) fn handover(&self, epoch: u32) -> Option<Handover> {
        self.read(Table::Handover, &epoch.to_be_bytes())
    }

    /// The handover that ends an epoch.
    pub(crate) fn handover_after(&self, epoch: u32) -> Option<Handover> {
        let (_, bytes) =
            self.range(Table::Handover, &epoch.checked_add(1)?.to_be_bytes(), 1).pop()?;
        Some(Handover::from_bytes(&bytes).expect("a stored handover decodes"))
    }

    /// The horizons of all known epochs. Reads each handover.
    pub(crate) fn horizons(&self) -> Horizons {
        iter::successors(self.handover_after(0), |last| self.handover_after(last.config.number))
            .map(|handover| (handover.start(), handover.config.round_time()))
            .collect()
    }

    pub(crate) fn write_handover(&mut self, handover: &Handover) {
        self.write(Table::Handover, &handover.config.number.to_be_bytes(), handover);
    }
}
