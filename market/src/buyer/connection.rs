//! Connection handling of the buyer: handshake, resumption, refusals and overdue keys.

use super::{Buyer, Code, Connection, Counter, EndReason, Event, Out, Refusal, ToSeller};
use crate::{
    frame::{Again, Hello, Tick, Welcome},
    hello::{Exporter, hello_digest},
    paid_chunk::PaidChunk,
    window::WINDOW_MAX,
};

impl Buyer {
    /// Sends the hello on a new connection.
    pub(super) fn handle_up(&mut self, exporter: &Exporter, out: &mut Out) {
        let id = self.settings.channel.id;
        let digest = hello_digest(self.settings.network, &id, exporter);
        self.pending.clear();
        let due = self.now + self.settings.wanted.limits.welcome_within;
        self.connection = Connection::AwaitingWelcome { due };
        let signature = match self.sign.sign(&digest) {
            Ok(signature) => signature,
            Err(error) => return self.end(EndReason::Unsigned(error), Code::Stopping, 0, out),
        };
        out.frames.push(ToSeller::Hello(Hello {
            channel: id,
            next: self.counter.lacking(),
            paid: self.counter.paid,
            keyed: self.counter.keyed(),
            leaves: self.chain.leaves(),
            signature,
        }));
    }

    /// Drops all chunks that are not decrypted, because the next connection sends them again, and
    /// schedules that connection.
    pub(super) fn handle_down(&mut self, out: &mut Out) {
        let connection = core::mem::replace(&mut self.connection, Connection::Down);
        self.pending.clear();
        self.window.reset();
        if self.has_ended {
            return;
        }
        let awaits_key = !self.counter.unkeyed.is_empty();
        if awaits_key && matches!(connection, Connection::Open { has_key: false, .. }) {
            self.silent_connections += 1;
            if self.silent_connections >= self.settings.wanted.limits.silences {
                return self.end(EndReason::Silent { lost: self.exposed() }, Code::Silent, 0, out);
            }
        }
        // Received keys need no write of their own, but the counter must reach the disk at last.
        self.writer.require_write();
        out.redial = Some(self.backoff());
        self.failed_connections = self.failed_connections.saturating_add(1);
        self.last_refusal = None;
    }

    /// Compares the counters of both sides, and opens the session.
    pub(super) fn handle_welcome(&mut self, welcome: Welcome, out: &mut Out) {
        match self.connection {
            Connection::AwaitingWelcome { .. } => {}
            Connection::Open { .. } => {
                self.stated_next = welcome.next;
                return self.report_gap_at_end(out);
            }
            Connection::Down => return,
        }
        if welcome.paid > self.counter.paid {
            // Only this buyer can reveal an element of its chain, so the element proves the
            // payment.
            if self.chain.word(welcome.paid) != Some(welcome.word) {
                let reason = EndReason::Broken("the welcome claims a payment that was not made");
                return self.end(reason, Code::BadTick, self.counter.paid.into(), out);
            }
            // The seller has kept a payment after it had offered other chunks for the same ticks.
            if welcome.paid <= self.released {
                return self.end(self.loss_of_released(), Code::Silent, 0, out);
            }
            self.adopt_newer_counter(&welcome, out);
        }
        let sent = self.prove_payments(&welcome, out);
        let awaits_key = !self.counter.unkeyed.is_empty();
        self.connection = Connection::Open {
            sent,
            key_due: awaits_key.then(|| self.now + self.settings.wanted.limits.key_within),
            has_retried: false,
            has_key: false,
        };
        let paid = self.counter.paid;
        out.events.push(Event::Began { paid, next: welcome.next });
        self.stated_next = welcome.next;
        self.report_gap_at_end(out);
    }

    /// Reports the chunks before the one that the last welcome has named, once all others are here.
    /// The counter stays, because a false welcome must not give up chunks that do not exist yet.
    pub(super) fn report_gap_at_end(&mut self, out: &mut Out) {
        if self.counter.unkeyed.is_empty() && self.pending.is_empty() {
            self.report_gap_before(self.stated_next.min(self.chunks_end), out);
        }
    }

    /// Continues after payments that this buyer does not know: another copy of its folder made
    /// them, or its disk lost them. The welcome contains the chain's element, so only the owner of
    /// the chain can have paid. The seller sends the last [`WINDOW_MAX`] paid chunks again, and the
    /// buyer gives up older ones.
    fn adopt_newer_counter(&mut self, welcome: &Welcome, out: &mut Out) {
        let Counter { paid, next, unkeyed } = &mut self.counter;
        let from = *next;
        *paid = welcome.paid;
        *next = from.max(welcome.next);
        let is_resent = |paid: &PaidChunk| paid.sequence.saturating_add(WINDOW_MAX as u64) >= *next;
        let lost = unkeyed.iter().find(|paid| !is_resent(paid)).map(|paid| paid.sequence);
        unkeyed.retain(is_resent);
        let from = lost.unwrap_or(from);
        let to = *next;
        if from < to {
            out.events.push(Event::Gap { from, to });
        }
        self.writer.require_write();
    }

    /// Proves earlier payments to a seller that was restored from an older copy. Returns the
    /// highest index that the seller knows afterwards.
    fn prove_payments(&mut self, welcome: &Welcome, out: &mut Out) -> u32 {
        let index = self.counter.keyed();
        let word = self.chain.word(index).filter(|_| index > welcome.paid);
        let Some(word) = word else { return welcome.paid };
        out.frames.push(ToSeller::Tick(Tick { index, word }));
        index
    }

    /// Handles an error frame of the seller.
    pub(super) fn handle_refusal(&mut self, refusal: Refusal, out: &mut Out) {
        self.window.reset();
        match refusal.code {
            // Caused by frames that crossed or were reordered. The counters resolve it.
            Code::OutOfOrder | Code::BadTick => {}
            Code::DepositUsed | Code::ChainUsed => {
                self.last_refusal = Some(refusal);
                self.end_if_exhausted(out);
            }
            Code::Silent | Code::Stopping => self.report_waiting(refusal, out),
            _ if refusal.retry_after.as_millis() > 0 => self.report_waiting(refusal, out),
            code => self.end(EndReason::Refused(refusal), code, refusal.expected, out),
        }
    }

    fn report_waiting(&mut self, refusal: Refusal, out: &mut Out) {
        self.last_refusal = Some(refusal);
        out.events.push(Event::Waiting(refusal));
    }

    /// Ends the purchase if the seller reported an exhausted channel, and if all chunks received
    /// before that report are paid and decrypted.
    pub(super) fn end_if_exhausted(&mut self, out: &mut Out) {
        let is_done = self.counter.unkeyed.is_empty() && self.pending.is_empty();
        let Some(refusal) = self.last_refusal.filter(|_| is_done) else { return };
        let reason = match refusal.code {
            Code::DepositUsed => EndReason::DepositUsed,
            Code::ChainUsed => EndReason::ChainUsed,
            _ => return,
        };
        self.end(reason, refusal.code, refusal.expected, out);
    }

    /// Requests overdue keys once more. Closes the connection the second time.
    pub(super) fn handle_overdue_key(&mut self, has_retried: bool, out: &mut Out) {
        self.window.reset();
        if has_retried {
            if let Connection::Open { key_due, .. } = &mut self.connection {
                *key_due = None;
            }
            return self.close(Refusal::new(Code::Silent, 0), out);
        }
        let keyed = self.counter.keyed();
        if let Connection::Open { sent, key_due, has_retried, .. } = &mut self.connection {
            *sent = keyed;
            *has_retried = true;
            *key_due = Some(self.now + self.settings.wanted.limits.key_within);
        }
        out.frames.push(ToSeller::Again(Again { keyed }));
        self.send_payment(out);
    }
}
