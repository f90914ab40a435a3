//! Batches the writes of the seller, so that one sync serves many payments.
//!
//! Invariant: at most one batch is in flight. The batch grows until the driver takes it. Later
//! changes go into the next batch.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::digest::BodyId;

use super::{ChannelLeaves, Out, ServedChannel, Ticket, Write, Writes};

/// Changes that are not written yet, and the batch in flight.
#[derive(Debug, Default)]
pub(super) struct WriteBatcher {
    last: u64,
    in_flight: Option<BatchInFlight>,
    leaves: Vec<ChannelLeaves>,
    /// Channels with a changed counter.
    changed: BTreeSet<BodyId>,
    forgotten: Vec<BodyId>,
}

/// Batch of writes in flight.
#[derive(Debug)]
struct BatchInFlight {
    ticket: Ticket,
    /// The index that the batch makes durable, by channel.
    indexes: BTreeMap<BodyId, u32>,
}

impl WriteBatcher {
    pub(super) fn add_leaves(&mut self, leaves: ChannelLeaves) {
        self.leaves.push(leaves);
    }

    pub(super) fn mark_changed(&mut self, channel: BodyId) {
        self.changed.insert(channel);
    }

    pub(super) fn forget(&mut self, channel: BodyId) {
        self.changed.remove(&channel);
        self.leaves.retain(|leaves| leaves.channel != channel);
        self.forgotten.push(channel);
    }

    /// Whether no batch is in flight. After [`Self::flush`], no change waits then.
    pub(super) const fn is_idle(&self) -> bool {
        self.in_flight.is_none()
    }

    /// Emits all changes, if no other batch is in flight.
    pub(super) fn flush(&mut self, channels: &BTreeMap<BodyId, ServedChannel>, out: &mut Out) {
        if self.leaves.is_empty() && self.changed.is_empty() && self.forgotten.is_empty() {
            return;
        }
        let emitted = out.writes.as_ref().map(|writes| writes.ticket);
        if self.in_flight.as_ref().is_some_and(|batch| Some(batch.ticket) != emitted) {
            return;
        }
        let batch = self.in_flight.get_or_insert_with(|| {
            self.last += 1;
            BatchInFlight { ticket: Ticket(self.last), indexes: BTreeMap::new() }
        });
        let writes = Writes { ticket: batch.ticket, items: Vec::new() };
        let items = &mut out.writes.get_or_insert(writes).items;
        items.extend(self.leaves.drain(..).map(Write::Opened));
        for channel in core::mem::take(&mut self.changed) {
            if let Some(served) = channels.get(&channel) {
                batch.indexes.insert(channel, served.counter.index);
                items.push(Write::Counter(served.counter.clone()));
            }
        }
        items.extend(self.forgotten.drain(..).map(Write::Forget));
    }

    /// Completes the batch `ticket`. Returns the index that is now on disk, by channel.
    pub(super) fn handle_synced(&mut self, ticket: Ticket) -> BTreeMap<BodyId, u32> {
        let is_synced = self.in_flight.as_ref().is_some_and(|batch| batch.ticket <= ticket);
        let batch = is_synced.then(|| self.in_flight.take()).flatten();
        batch.map(|batch| batch.indexes).unwrap_or_default()
    }
}
