//! Payments of the seller: verifies them, writes them, and sends the keys afterwards.

use super::{Code, Connection, Out, Refusal, Seller, Stage, Ticket, Timer, ToBuyer};
use crate::{
    frame::{Key, Tick},
    window::WINDOW_MAX,
};

/// Number of unpaid chunks with which a buyer is busy until the write of its payment ends.
const CHUNKS_IN_STOCK: usize = WINDOW_MAX / 2;

impl Seller {
    /// Handles a payment, and sends further chunks.
    pub(super) fn handle_tick(&mut self, from: Connection, tick: Tick, out: &mut Out) {
        match self.accept_payment(from, tick, out) {
            Ok(()) if self.can_serve_with_key(from) => {}
            Ok(()) => self.serve(from, out),
            Err(refusal) => self.record_flaw(from, Some(refusal), out),
        }
    }

    /// Whether further chunks can wait for the next key, and so need no packet of their own.
    fn can_serve_with_key(&mut self, connection: Connection) -> bool {
        self.serving_mut(connection).is_some_and(|serving| {
            !serving.unsynced.is_empty() && serving.unpaid.len() >= CHUNKS_IN_STOCK
        })
    }

    /// Verifies a payment and adds it to the counter.
    fn accept_payment(
        &mut self,
        from: Connection,
        tick: Tick,
        out: &mut Out,
    ) -> Result<(), Refusal> {
        let now = self.now;
        let Self { sessions, channels, settings, .. } = self;
        let out_of_order = Refusal::new(Code::OutOfOrder, 0);
        let session = sessions.get_mut(&from).ok_or(out_of_order)?;
        let Stage::Serving(serving) = &mut session.stage else { return Err(out_of_order) };
        let served = channels.get_mut(&serving.channel).ok_or(out_of_order)?;
        if tick.index <= served.counter.index {
            // A duplicate or delayed payment: the key may have been lost in transit.
            let repeated = served.counter.paid.iter().find(|paid| paid.index == tick.index);
            // A key before the write would give the chunk away if this seller crashed.
            if let Some(paid) = repeated.filter(|paid| paid.index <= served.durable) {
                let key = Key { index: paid.index, key: settings.secret.key(paid.sequence) };
                out.send(from, ToBuyer::Key(key));
            }
            return Ok(());
        }
        let first = serving.unpaid.front().map(|chunk| chunk.index);
        let expected = serving.missing_payment.or(first).unwrap_or(served.counter.index);
        let bad_tick = Refusal::new(Code::BadTick, expected.into());
        let count = match serving.unpaid.iter().position(|chunk| chunk.index == tick.index) {
            Some(at) => at + 1,
            // Pays for chunks that were sent before this seller was restored from a copy.
            None if serving.missing_payment == Some(tick.index) => 0,
            None => return Err(bad_tick),
        };
        let channel = served.channel.as_ref().ok_or(out_of_order)?;
        if !served.holds(channel, tick.index, &tick.word) {
            return Err(bad_tick);
        }
        serving.missing_payment = None;
        let paid: Vec<_> = serving.unpaid.drain(..count).collect();
        for chunk in &paid {
            serving.window.record_success();
            serving.unsynced.push_back(*chunk);
        }
        session.flaws = session.flaws.saturating_sub(1);
        served.counter.add(tick.index, tick.word, paid.into_iter());
        served.unclaimed_since.get_or_insert(now);
        let channel = serving.channel;
        match serving.unpaid.is_empty() {
            true => self.timers.clear(Timer::Session(from)),
            false => {
                let pay_by = now + self.settings.limits.pay_within;
                self.timers.set(Timer::Session(from), pay_by);
            }
        }
        self.writer.mark_changed(channel);
        self.claim_if_due(channel, out);
        Ok(())
    }

    /// Sends the keys of all payments that are on disk with this batch of writes, and the chunks
    /// that have waited for those keys.
    pub(super) fn handle_synced(&mut self, ticket: Ticket, out: &mut Out) {
        for (channel, index) in self.writer.handle_synced(ticket) {
            let Self { sessions, channels, settings, .. } = self;
            let Some(served) = channels.get_mut(&channel) else { continue };
            served.durable = served.durable.max(index);
            let Some(to) = served.connection else { continue };
            let Some(Stage::Serving(serving)) = sessions.get_mut(&to).map(|s| &mut s.stage) else {
                continue;
            };
            let durable = served.durable;
            while let Some(paid) = serving.unsynced.pop_front_if(|paid| paid.index <= durable) {
                let key = Key { index: paid.index, key: settings.secret.key(paid.sequence) };
                out.send(to, ToBuyer::Key(key));
            }
            self.serve(to, out);
        }
    }
}
