//! Order of effects: writes, then messages, then events.

use alloc::vec::Drain;
use core::mem;

use crate::machine::{Batch, Event, Outbox, ToNet};

/// Carries out what the machine decided.
pub trait OutboxHandler {
    /// Why the node stops.
    type Error;

    /// Commits a batch. Syncs it to disk before it returns if `durable` is set. Called for empty
    /// batches too.
    fn write(&mut self, batch: &Batch, durable: bool) -> Result<(), Self::Error>;

    /// Sends messages to peers.
    fn send(&mut self, messages: Drain<'_, ToNet>) -> Result<(), Self::Error>;

    /// Reports events to clients. `batch` and `durable` are those of [`Self::write`].
    fn report(&mut self, events: Drain<'_, Event>, batch: &Batch, durable: bool);
}

/// Empties the outbox after a group of inputs.
///
/// Invariant: no message leaves and no event is reported before the batch that it depends on is
/// written. After an error nothing more leaves.
pub fn drain<H: OutboxHandler>(out: &mut Outbox, handler: &mut H) -> Result<(), H::Error> {
    let batch = mem::take(&mut out.writes);
    let durable = mem::take(&mut out.durable);
    handler.write(&batch, durable)?;
    handler.send(out.messages.drain(..))?;
    handler.report(out.events.drain(..), &batch, durable);
    Ok(())
}
