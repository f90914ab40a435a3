//! Carries out the outbox of one step: writes, messages and events, with faults in between.

use std::{collections::BTreeSet, vec::Drain};

use weft_core::{
    digest::TxId,
    ingest::OutboxHandler,
    machine::{Batch, Event, ToNet},
    time::Time,
};

use super::{Down, Effects};
use crate::world::{Node, disk::Boundary};

/// Carries out the outbox of one step of a node.
pub(super) struct Handler<'a> {
    pub(super) node: &'a mut Node,
    pub(super) now: Time,
    /// Whether a later batch of the same write counts the sync.
    pub(super) shares_sync: bool,
    /// Where the node loses power.
    pub(super) trap: Option<Boundary>,
    /// Transactions that the batch drops and messages still name.
    pub(super) dropped: BTreeSet<TxId>,
    pub(super) effects: Effects,
}

impl OutboxHandler for Handler<'_> {
    type Error = Down;

    fn write(&mut self, batch: &Batch, durable: bool) -> Result<(), Down> {
        if self.trap == Some(Boundary::BeforeWrite) {
            return Err(Down::Power);
        }
        let node = &mut *self.node;
        node.attached_last = batch.attached.len() as u64;
        if durable || !batch.is_empty() {
            node.disk.commit(self.now, batch, durable).map_err(Down::Store)?;
            let [commits, syncs] = node.disk.commits;
            node.disk.commits = [commits + 1, syncs + u64::from(durable && !self.shares_sync)];
            node.epochs.update(node.disk.store());
        }

        if self.trap == Some(Boundary::AfterWrite) { Err(Down::Power) } else { Ok(()) }
    }

    fn send(&mut self, messages: Drain<'_, ToNet>) -> Result<(), Down> {
        let (sent, end) = match self.trap {
            Some(Boundary::AfterMessages(count)) => (count, Err(Down::Power)),
            _ => (usize::MAX, Ok(())),
        };
        self.effects.messages = self.node.send(messages.take(sent).collect(), &self.dropped);
        end
    }

    fn report(&mut self, events: Drain<'_, Event>, _: &Batch, durable: bool) {
        self.effects.outcomes = self.node.handle_events(self.now, durable, events);
    }
}
