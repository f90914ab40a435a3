//! Checks of outgoing messages: stored transactions only, and one own checkpoint per round, across
//! restarts.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    checkpoint::Checkpoint,
    codec::Decode as _,
    digest::{CheckpointId, NodeId, TxId},
    machine::{Reads as _, ToNet},
    message::Message,
    tx::Transaction,
    units::Round,
};
use weft_storage::MemoryStore;

use super::epochs::KnownEpochs;

/// Own checkpoints that left a validator.
#[derive(Clone, Debug, Default)]
pub struct SignedCheckpoints {
    rounds: BTreeMap<Round, CheckpointId>,
    /// The first round with two own checkpoints.
    pub twice: Option<Round>,
}

impl SignedCheckpoints {
    /// The highest round.
    pub(crate) fn last(&self) -> Round {
        self.rounds.last_key_value().map_or(Round::ZERO, |(round, _)| *round)
    }

    /// Number of rounds.
    pub fn rounds(&self) -> usize {
        self.rounds.len()
    }

    pub(crate) fn record(&mut self, own: NodeId, epochs: &KnownEpochs, messages: &[ToNet]) {
        for message in messages.iter().flat_map(parts) {
            let Message::Checkpoint(bytes) = message else { continue };
            let made =
                Checkpoint::from_bytes(bytes).expect("a node sends valid messages only").core;
            if epochs.validator(made.round.epoch(), made.author) == Some(own)
                && *self.rounds.entry(made.round).or_insert(made.id()) != made.id()
            {
                self.twice.get_or_insert(made.round);
            }
        }
    }
}

/// Protocol messages within a network action.
pub(crate) fn parts(said: &ToNet) -> &[Message] {
    match said {
        ToNet::Send { message, .. } => std::slice::from_ref(message),
        ToNet::Answer { parts, .. } => parts,
        _ => &[],
    }
}

/// Transactions that a message presents as the node's own.
fn named(said: &ToNet) -> impl Iterator<Item = (TxId, &'static str)> {
    parts(said).iter().flat_map(|message| {
        let ids: Vec<TxId> = match message {
            Message::Transaction(bytes) => {
                let tx = Transaction::from_bytes(bytes).expect("a node sends valid messages only");
                vec![tx.id()]
            }
            Message::Attachment { attachment, body } => vec![attachment.id(body)],
            Message::Have(ids) | Message::Frontier(ids) => ids.clone(),
            _ => Vec::new(),
        };
        ids.into_iter().map(|id| (id, message.name()))
    })
}

/// The presented transactions that the store holds.
pub(crate) fn stored(messages: &[ToNet], store: &MemoryStore) -> BTreeSet<TxId> {
    let ids = messages.iter().flat_map(named).map(|(id, _)| id);
    ids.filter(|id| store.entry(id).is_some()).collect()
}

/// Asserts that all presented transactions are stored, or were stored before the batch that dropped
/// them.
pub(crate) fn assert_written(said: &ToNet, store: &MemoryStore, dropped: &BTreeSet<TxId>) {
    for (id, name) in named(said) {
        let written = store.entry(&id).is_some() || dropped.contains(&id);
        assert!(written, "{name} of {id} before it is written");
    }
}
