//! Checks of outgoing messages: stored transactions only, and one own checkpoint per round, across
//! restarts.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    checkpoint::CheckpointCore,
    codec::{Decode as _, Reader},
    digest::{CheckpointId, NodeId, TxId},
    machine::{Reads as _, ToNet},
    message::Message,
    units::Round,
};
use weft_storage::MemoryStore;

use super::{epochs::KnownEpochs, shared::SharedValues};

/// Own checkpoints that left a validator.
#[derive(Clone, Debug, Default)]
pub struct SignedCheckpoints {
    rounds: BTreeMap<Round, CheckpointId>,
    /// The first round with two own checkpoints.
    pub twice: Option<Round>,
}

impl SignedCheckpoints {
    /// The highest round.
    pub fn last(&self) -> Round {
        self.rounds.last_key_value().map_or(Round::ZERO, |(round, _)| *round)
    }

    /// Number of rounds.
    pub fn rounds(&self) -> usize {
        self.rounds.len()
    }

    pub(crate) fn record(&mut self, own: NodeId, epochs: &KnownEpochs, messages: &[ToNet]) {
        for message in messages.iter().flat_map(parts) {
            let Message::Checkpoint(bytes) = message else { continue };
            let made = CheckpointCore::decode(&mut Reader::new(bytes));
            let made = made.expect("a node sends valid messages only");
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

/// Transactions that messages present as the node's own. A message to several peers counts once.
fn named(messages: &[ToNet], shared: &SharedValues) -> Vec<(TxId, &'static str)> {
    let mut messages: Vec<&Message> = messages.iter().flat_map(parts).collect();
    messages.dedup();
    let mut named = Vec::new();
    for message in messages {
        let mut add = |id: TxId| named.push((id, message.name()));
        match message {
            Message::Transaction(bytes) => {
                add(shared.transaction_id(bytes).expect("a node sends valid messages only"));
            }
            Message::Attachment { attachment, body } => add(attachment.id(body)),
            Message::Have(ids) | Message::Frontier(ids) => ids.iter().copied().for_each(add),
            _ => {}
        }
    }
    named
}

/// The presented transactions that the store holds.
pub(crate) fn stored(
    messages: &[ToNet],
    store: &MemoryStore,
    shared: &SharedValues,
) -> BTreeSet<TxId> {
    let ids = named(messages, shared).into_iter().map(|(id, _)| id);
    ids.filter(|id| store.entry(id).is_some()).collect()
}

/// Asserts that all presented transactions are stored, or were stored before the batch that dropped
/// them.
pub(crate) fn assert_written(
    messages: &[ToNet],
    store: &MemoryStore,
    dropped: &BTreeSet<TxId>,
    shared: &SharedValues,
) {
    for (id, name) in named(messages, shared) {
        let written = store.entry(&id).is_some() || dropped.contains(&id);
        assert!(written, "{name} of {id} before it is written");
    }
}
