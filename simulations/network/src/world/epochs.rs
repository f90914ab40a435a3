//! Epochs that a node has stored at some time: the meaning of places in rounds of each epoch.

use std::collections::BTreeMap;

use weft_core::{
    checkpoint::CheckpointCore,
    codec::{Decode as _, Reader},
    committee::{Author, Committee},
    digest::NodeId,
    genesis::Genesis,
    machine::{Archive, Epoch, Reads},
    message::Message,
};

/// Epochs by number. A lost disk does not remove any.
#[derive(Debug)]
pub(crate) struct KnownEpochs(BTreeMap<u32, Epoch>);

impl KnownEpochs {
    pub(crate) fn new(genesis: &Genesis) -> Self {
        Self([(0, genesis.into())].into())
    }

    /// Adds the epochs of new handovers in `store`.
    pub(crate) fn update(&mut self, store: &dyn Reads) {
        let newest = self.0.keys().next_back().copied().unwrap_or_default();
        for handover in Archive::new(store).handovers_after(newest) {
            self.0.insert(handover.config.number, Epoch::from(&handover));
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Epoch> {
        self.0.values()
    }

    pub(crate) fn epoch(&self, number: u32) -> Option<&Epoch> {
        self.0.get(&number)
    }

    pub(crate) fn committee(&self, epoch: u32) -> Option<&Committee> {
        self.epoch(epoch).map(|epoch| &epoch.config.committee)
    }

    /// The validator at a place of an epoch.
    pub(crate) fn validator(&self, epoch: u32, place: Author) -> Option<NodeId> {
        self.committee(epoch)?.node(place)
    }

    /// The core of the checkpoint in `message`, if `signer` is its author.
    pub(crate) fn signed_by(&self, signer: NodeId, message: &Message) -> Option<CheckpointCore> {
        let Message::Checkpoint(bytes) = message else { return None };
        let core = CheckpointCore::decode(&mut Reader::new(bytes)).ok()?;
        (self.validator(core.round.epoch(), core.author) == Some(signer)).then_some(core)
    }
}
