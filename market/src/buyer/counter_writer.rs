//! Schedules writes of the payment counter, and tracks the highest index on disk.
//!
//! Invariant: at most one write is in flight.

use super::{Counter, Out, Ticket};

/// Write state of the payment counter.
#[derive(Debug)]
pub(super) struct CounterWriter {
    last: u64,
    /// The write in flight, and the index that it makes durable.
    in_flight: Option<(Ticket, u32)>,
    is_required: bool,
    /// Whether a key has arrived since the last write.
    has_new_key: bool,
    durable: u32,
}

impl CounterWriter {
    /// Starts with a counter of this index on disk.
    pub(super) const fn new(durable: u32) -> Self {
        Self { last: 0, in_flight: None, is_required: false, has_new_key: false, durable }
    }

    /// Highest index on disk: no higher payment may be sent.
    pub(super) const fn durable(&self) -> u32 {
        self.durable
    }

    /// Requests a write of the counter. Other changes wait for the next requested write.
    pub(super) const fn require_write(&mut self) {
        self.is_required = true;
    }

    /// Notes a received key, which the next write includes.
    pub(super) const fn note_key(&mut self) {
        self.has_new_key = true;
    }

    /// Requests a write if a received key is not on disk, as when no further chunk follows.
    pub(super) const fn require_write_of_keys(&mut self) {
        self.is_required |= self.has_new_key;
    }

    /// Takes back all payments above `index`. Another use of these indices needs a new write.
    pub(super) fn roll_back(&mut self, index: u32) {
        self.durable = self.durable.min(index);
        self.in_flight = self.in_flight.map(|(ticket, written)| (ticket, written.min(index)));
    }

    /// Emits the counter if a write is required and no other write is in flight.
    pub(super) fn flush(&mut self, counter: &Counter, out: &mut Out) {
        let emitted = out.write.as_ref().map(|(ticket, _)| *ticket);
        let is_busy = self.in_flight.is_some_and(|(ticket, _)| Some(ticket) != emitted);
        if !self.is_required || is_busy {
            return;
        }
        self.is_required = false;
        self.has_new_key = false;
        let ticket = self.in_flight.map_or_else(
            || {
                self.last += 1;
                Ticket(self.last)
            },
            |(ticket, _)| ticket,
        );
        self.in_flight = Some((ticket, counter.paid));
        out.write = Some((ticket, counter.clone()));
    }

    /// Records that the write `ticket`, and all before it, are on disk.
    pub(super) fn handle_synced(&mut self, ticket: Ticket) {
        if let Some((_, index)) = self.in_flight.take_if(|(in_flight, _)| *in_flight <= ticket) {
            self.durable = self.durable.max(index);
        }
    }
}
