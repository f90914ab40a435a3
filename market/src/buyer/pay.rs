//! Payments of the buyer: verifies chunks against the ledger, pays for them, and decrypts them.

use weft_core::{
    digest::BodyId,
    keys::DeviceVerifier,
    market::{
        batch::{Chunk, SealedBatch},
        details::OfferDetails,
    },
    units::Amount,
};
use weft_formats::signed::{self, Mark, SignatureFault};

use super::{
    Buyer, ChunkFault, Code, Connection, Counter, EndReason, Event, Exposure, Out, ToSeller,
    pending_chunk::{BatchLookup, PENDING_CHUNKS_MAX, PendingChunk},
};
use crate::{
    frame::{Key, SealedChunk, Tick},
    ledger::{covers, worth},
    paid_chunk::PaidChunk,
    seal::{BatchMismatch, OpenError, check_chunk, check_ciphertext, check_price, open},
};

impl Buyer {
    /// Stores a received chunk, and looks up its batch on the ledger.
    pub(super) fn handle_chunk(&mut self, chunk: SealedChunk, out: &mut Out) {
        self.release_payments_of_lost_chunks(&chunk, out);
        let SealedChunk { sequence, end, ticks, batch, .. } = chunk;
        let paid = PaidChunk { index: end, sequence, batch, ticks };
        // A paid chunk comes again after a reconnection, and its key is useless without it.
        let is_paid = self.counter.unkeyed.contains(&paid);
        let is_wanted = is_paid || sequence >= self.counter.next;
        let is_known = self.pending.contains_key(&sequence);
        let has_room = self.pending.len() < PENDING_CHUNKS_MAX && !is_known;
        if !matches!(self.connection, Connection::Open { .. }) || !is_wanted || !has_room {
            return;
        }
        out.looks.push(batch);
        let lookups_max = self.settings.wanted.limits.looks;
        self.pending.insert(sequence, PendingChunk::new(chunk, lookups_max));
        // The chunk may be paid already, and the payment may have been lost in transit.
        self.send_payment(out);
    }

    /// Takes back the payments without a key if the seller offers a later chunk for the same
    /// indices. The seller has then lost both the payments and their chunks, as after a restore.
    /// The indices pay for the later chunks instead, so the exposure does not grow.
    fn release_payments_of_lost_chunks(&mut self, offered: &SealedChunk, out: &mut Out) {
        let Connection::Open { sent, key_due, .. } = &mut self.connection else { return };
        let keyed = self.counter.keyed();
        let lacking = self.counter.lacking();
        let is_replacement = keyed.checked_add(offered.ticks) == Some(offered.end)
            && offered.sequence > lacking
            && !self.pending.contains_key(&lacking);
        let exposed = self.counter.exposed();
        let are_all_unkeyed =
            exposed > 0 && u64::from(keyed) + exposed == u64::from(self.counter.paid);
        if is_replacement && are_all_unkeyed {
            *sent = keyed.min(*sent);
            *key_due = None;
            self.released = self.released.max(self.counter.paid);
            // The seller can still claim the payments, so the lost chunks are never bought again.
            let next = offered.sequence.min(self.counter.next);
            out.events.push(Event::Gap { from: lacking, to: next });
            self.counter = Counter { paid: keyed, next, unkeyed: Vec::new() };
            self.reported_end = next;
            self.writer.roll_back(keyed);
            self.end_if_complete(out);
        }
    }

    /// Verifies all chunks that wait for this batch.
    pub(super) fn handle_batch(
        &mut self,
        body: BodyId,
        found: Option<&SealedBatch>,
        out: &mut Out,
    ) {
        let unit = self.settings.wanted.listing.offer.unit;
        let level = self.settings.wanted.level;
        let is_net = self.is_net;
        let check = |batch, chunk: &SealedChunk| match is_net {
            true => check_price(chunk, OfferDetails::net_ticks(batch))
                .and_then(|()| check_ciphertext(batch, chunk.sequence, &chunk.ciphertext, level)),
            false => check_chunk(batch, chunk, unit, level),
        };
        let retry_at = self.now + self.settings.wanted.limits.patience;
        let waits = |pending: &&mut PendingChunk| {
            pending.chunk.batch == body && matches!(pending.batch, BatchLookup::Requested { .. })
        };
        let mut keys = Vec::new();
        let mut mismatch = None;
        for pending in self.pending.values_mut().filter(waits) {
            let BatchLookup::Requested { left } = pending.batch else { continue };
            let checked = match found {
                Some(batch) => check(batch, &pending.chunk).map(|()| {
                    pending.batch = BatchLookup::Found(Box::new(batch.clone()));
                    let index = pending.chunk.end;
                    keys.extend(pending.key.take().map(|key| Key { index, key }));
                }),
                None if left > 0 => {
                    pending.batch = BatchLookup::Missing { left, at: retry_at };
                    Ok(())
                }
                None => Err(BatchMismatch::NoBatch),
            };
            if let Err(reason) = checked {
                mismatch.get_or_insert((pending.chunk.sequence, reason));
            }
        }
        if let Some((sequence, reason)) = mismatch {
            let reason = EndReason::NotAsSealed { sequence, reason };
            return self.end(reason, Code::NotAsSealed, sequence, out);
        }
        for key in keys {
            self.handle_key(key, out);
        }
        self.pay(out);
    }

    /// Pays for verified chunks within the limits of budget, exposure and window.
    pub(super) fn pay(&mut self, out: &mut Out) {
        while self.pay_next(out) {}
        self.send_payment(out);
    }

    /// Pays for the next chunk, if it is verified and the limits allow it.
    fn pay_next(&mut self, out: &mut Out) -> bool {
        let is_open = matches!(self.connection, Connection::Open { .. });
        if self.has_ended || self.is_stopping || !is_open || self.has_paid_enough() {
            return false;
        }
        let paid = self.counter.paid;
        // The ticks of a chunk must directly follow the paid ones. Otherwise the payment would
        // include ticks for which nothing has arrived.
        let is_next =
            |next: &&PendingChunk| paid.checked_add(next.chunk.ticks) == Some(next.chunk.end);
        let mut unpaid = self.pending.range(self.counter.next..).map(|(_, pending)| pending);
        let next = unpaid.find(is_next).filter(|pending| pending.is_verified());
        let Some(next) = next else { return false };
        let SealedChunk { sequence, ticks, end, batch, .. } = next.chunk;
        if let Some(guard) = &mut self.guard
            && sequence < self.chunks_end
            && guard.has_batch(batch)
        {
            guard.refused = Some(sequence);
            self.chunks_end = sequence;
        }
        // A payment that was taken back is lost unless it buys a chunk, even an unwanted one.
        if let (Some(guard), BatchLookup::Found(found)) = (&mut self.guard, &next.batch)
            && sequence < self.chunks_end
            && self.released <= paid
            && guard.start.stops_before(sequence, found.last)
        {
            self.chunks_end = sequence;
        }
        match self.check_payment(sequence, ticks, end) {
            PaymentDecision::Pay => {}
            PaymentDecision::Wait => return false,
            PaymentDecision::End(reason, code) => {
                self.end(reason, code, end.into(), out);
                return false;
            }
        }
        self.report_gap_before(sequence, out);
        self.counter.paid = end;
        self.counter.next = sequence.saturating_add(1);
        self.counter.unkeyed.push(PaidChunk { index: end, sequence, batch, ticks });
        self.writer.require_write();
        out.events.push(Event::Paid { sequence, index: end, spent: self.amount_spent() });
        true
    }

    /// Reports the unpaid chunks below `end` as missing, unless the seller's welcome has done so.
    pub(super) fn report_gap_before(&mut self, end: u64, out: &mut Out) {
        let from = self.counter.next.max(self.reported_end);
        if from < end {
            out.events.push(Event::Gap { from, to: end });
            self.reported_end = end;
        }
    }

    /// Whether the received readings and those of paid chunks reach the wanted number. The size of
    /// a paid chunk is unknown until the chunk arrives again; until then the answer is yes.
    fn has_paid_enough(&self) -> bool {
        let Some(max) = self.settings.wanted.readings_max else { return false };
        let paid = self.counter.unkeyed.iter();
        let expected = paid.map(|paid| self.pending.get(&paid.sequence)?.readings());
        let received = self.readings_received;
        expected.sum::<Option<u64>>().is_none_or(|sum| received.saturating_add(sum) >= max)
    }

    /// Checks whether chunk `sequence` of `ticks` with the end index `end` may be paid now. The
    /// cheapest check comes first.
    fn check_payment(&self, sequence: u64, ticks: u32, end: u32) -> PaymentDecision {
        let channel = &self.settings.channel;
        let unkeyed = &self.counter.unkeyed;
        let price = Amount(channel.terms.price.0.saturating_mul(ticks.into()));
        if unkeyed.len() >= self.window.size() {
            return PaymentDecision::Wait;
        }
        if sequence >= self.chunks_end {
            return PaymentDecision::end(EndReason::Stopped, Code::Stopping, unkeyed);
        }
        match self.settings.wanted.exposure {
            Exposure::OneChunk if !unkeyed.is_empty() => return PaymentDecision::Wait,
            Exposure::OneChunk => {}
            // No key makes room for this chunk, so a wait would never end.
            Exposure::AtMost(cap) if price > cap => {
                let reason = EndReason::TooDear { ticks, price, cap };
                return PaymentDecision::end(reason, Code::TooDear, unkeyed);
            }
            Exposure::AtMost(cap)
                if self.exposed().checked_add(price.0).is_none_or(|all| all > cap) =>
            {
                return PaymentDecision::Wait;
            }
            Exposure::AtMost(_) => {}
        }
        if end > channel.terms.length {
            return PaymentDecision::end(EndReason::ChainUsed, Code::ChainUsed, unkeyed);
        }
        if !covers(channel, end) {
            return PaymentDecision::end(EndReason::DepositUsed, Code::DepositUsed, unkeyed);
        }
        let limit = self.settings.wanted.spend_max.unwrap_or(channel.terms.deposit);
        if worth(channel, end) > limit {
            let reason = EndReason::SpendCap { spent: self.amount_spent(), limit };
            return PaymentDecision::end(reason, Code::Stopping, unkeyed);
        }
        PaymentDecision::Pay
    }

    /// Sends the highest payment that is on disk and whose chunk has arrived on this connection.
    /// The payment includes all lower ones.
    pub(super) fn send_payment(&mut self, out: &mut Out) {
        let Connection::Open { sent, key_due, .. } = &mut self.connection else { return };
        if self.has_ended {
            return;
        }
        // After a crash, a payment that the disk lacks would be made again for another chunk.
        let durable = self.writer.durable();
        let is_sendable = |paid: &&PaidChunk| {
            let is_new = paid.index <= durable && paid.index > *sent;
            is_new && self.pending.contains_key(&paid.sequence)
        };
        let sendable = self.counter.unkeyed.iter().filter(is_sendable);
        let Some(index) = sendable.map(|paid| paid.index).max() else { return };
        let Some(word) = self.chain.word(index) else { return };
        *sent = index;
        key_due.get_or_insert(self.now + self.settings.wanted.limits.key_within);
        out.frames.push(ToSeller::Tick(Tick { index, word }));
    }

    /// Decrypts the chunk that this key belongs to. A key that arrives before the batch is stored.
    pub(super) fn handle_key(&mut self, key: Key, out: &mut Out) {
        let unkeyed = &self.counter.unkeyed;
        let Some(at) = unkeyed.iter().position(|paid| paid.index == key.index) else { return };
        let Some(paid) = unkeyed.get(at).copied() else { return };
        let Some(pending) = self.pending.get_mut(&paid.sequence) else { return };
        let BatchLookup::Found(batch) = &pending.batch else {
            pending.key = Some(key.key);
            return;
        };
        let opened = open(batch, &key.key, &pending.chunk.ciphertext);
        let opened = opened.map_err(ChunkFault::Unopened).and_then(|chunk| {
            let marks = self.check_signatures(&chunk).map_err(ChunkFault::Signature)?;
            Ok((chunk, marks))
        });
        match opened {
            Ok((chunk, marks)) => {
                if self.signatures.fails_demand(chunk.without_blinding(), &marks) {
                    self.unmet_demand.get_or_insert(paid.sequence);
                    self.is_stopping = true;
                }
                self.deliver_chunk(at, paid, chunk, out);
            }
            Err(reason) => {
                let sequence = paid.sequence;
                let lost = self.exposed();
                let (code, expected) = match reason {
                    ChunkFault::Unopened(OpenError::WrongKey) => {
                        (Code::WrongKey, paid.index.into())
                    }
                    _ => (Code::WrongReadings, sequence),
                };
                self.end(EndReason::Cheated { sequence, reason, lost }, code, expected, out);
            }
        }
    }

    fn check_signatures(&self, chunk: &Chunk) -> Result<Vec<Mark>, SignatureFault> {
        let stream = self.settings.wanted.listing.offer.stream.as_str();
        let marks = signed::check_chunk(stream, chunk, &DeviceVerifier)?;
        self.signatures.check_promise(&marks)?;
        Ok(marks)
    }

    /// Reports the readings of a decrypted chunk, and continues to pay.
    fn deliver_chunk(&mut self, at: usize, paid: PaidChunk, chunk: Chunk, out: &mut Out) {
        self.counter.unkeyed.remove(at);
        self.writer.note_key();
        self.pending.remove(&paid.sequence);
        self.window.record_success();
        let count = chunk.without_blinding().len() as u64;
        self.readings_received = self.readings_received.saturating_add(count);
        self.silent_connections = 0;
        self.failed_connections = 0;
        if let Connection::Open { key_due, has_retried, has_key, .. } = &mut self.connection {
            let awaits_key = !self.counter.unkeyed.is_empty();
            *key_due = awaits_key.then(|| self.now + self.settings.wanted.limits.key_within);
            *has_retried = false;
            *has_key = true;
        }
        let PaidChunk { index, sequence, batch, ticks } = paid;
        if let Some(guard) = &mut self.guard {
            let price = worth(&self.settings.channel, ticks);
            // A repeat shows only after its payment, so a stop limits the loss to the exposure.
            self.is_stopping |= guard.note_chunk(sequence, batch, chunk.without_blinding(), price);
            if self.released <= self.counter.paid {
                self.is_stopping |= guard.start.stops_after(sequence, chunk.without_blinding());
            }
        }
        out.events.push(Event::Readings { sequence, batch, index, chunk });
        self.report_gap_at_end(out);
        self.end_if_complete(out);
        self.end_if_exhausted(out);
        self.pay(out);
    }
}

/// Result of the payment checks for the next chunk.
enum PaymentDecision {
    /// Pay now.
    Pay,
    /// Wait for a key.
    Wait,
    /// End the purchase: the limit is permanent.
    End(EndReason, Code),
}

impl PaymentDecision {
    /// Ends the purchase once all keys have arrived.
    fn end(reason: EndReason, code: Code, unkeyed: &[PaidChunk]) -> Self {
        if unkeyed.is_empty() { Self::End(reason, code) } else { Self::Wait }
    }
}
