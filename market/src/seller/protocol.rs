//! Protocol of the seller: the handshake with a buyer, the delivery of chunks, and their payments.
//!
//! Chunks leave within the limits of window, deposit and expiry. A payment is verified and written,
//! and its key follows that write.

use weft_core::{
    digest::BodyId,
    market::{
        chain::{self, leaf_count},
        objects::Channel,
    },
    time::{Span, Time},
    units::Amount,
};

use super::{
    ChannelLeaves, Code, Connection, LedgerRequest, ListedChunk, Out, OutboundFrame, RETRY,
    Refusal, SampleRoom, Seller, ServedChannel, Session, Stage, Ticket, Timer, ToBuyer,
    session::Serving,
};
use crate::{
    frame::{Ask, Hello, Key, Quote, Tick, Welcome},
    hello::{Exporter, hello_digest},
    ledger::{OpenChannel, covers},
    paid_chunk::PaidChunk,
    window::WINDOW_MAX,
};

/// Number of unpaid chunks with which a buyer is busy until the write of its payment ends.
const CHUNKS_IN_STOCK: usize = WINDOW_MAX / 2;

impl Seller {
    /// Sends the terms, and free samples before them on the first request.
    pub(super) fn handle_ask(&mut self, from: Connection, ask: Ask, out: &mut Out) {
        let Some(session) = self.sessions.get_mut(&from) else { return };
        session.questions += 1;
        let limit = self.settings.limits.questions;
        if session.questions > limit {
            return self.close(from, Refusal::until(Code::Busy, limit.into(), RETRY), out);
        }
        let listing = &self.settings.listing;
        let is_over = self.commit.is_some_and(|(time, _)| listing.is_over(time));
        if ask.offer != listing.id || is_over {
            return self.record_flaw(from, Some(Refusal::new(Code::NoSuchOffer, 0)), out);
        }
        let quote = Quote {
            offer: listing.id,
            price: listing.offer.price,
            unit: listing.offer.unit,
            first: self.catalogue.first(),
            next: self.catalogue.next(),
            lasting: self.settings.limits.lasting,
            grace: self.settings.limits.grace(),
        };
        if ask.sample && !core::mem::replace(&mut session.is_sampled, true) {
            self.send_samples(from, out);
        }
        out.send(from, ToBuyer::Quote(quote));
    }

    /// Sends the chunks of the sample that are old enough.
    fn send_samples(&self, to: Connection, out: &mut Out) {
        let policy = self.settings.listing.offer.sample;
        let delay = Span::from_secs(policy.delay_s.into());
        let mut room = SampleRoom::new(policy);
        let sample =
            self.catalogue.earliest().iter().take_while(|chunk| room.admit(chunk.readings));
        let kept = sample.filter(|chunk| !self.catalogue.is_erased(chunk.sequence));
        let old = kept.filter(|chunk| chunk.last + delay <= self.system_time());
        out.frames.extend(old.map(|chunk| OutboundFrame::Sample {
            to,
            sequence: chunk.sequence,
            batch: chunk.batch,
            key: self.settings.secret.key(chunk.sequence),
        }));
    }

    /// Stores a hello, and looks up its channel.
    pub(super) fn handle_hello(&mut self, from: Connection, hello: Hello, out: &mut Out) {
        let is_waiting = |session: &&Session| matches!(session.stage, Stage::AwaitingChannel(_));
        let waiting = self.sessions.values().filter(is_waiting).count();
        let Some(session) = self.sessions.get_mut(&from) else { return };
        match &session.stage {
            // A duplicate of the same hello is ignored.
            Stage::AwaitingChannel(before) if before.channel == hello.channel => {}
            Stage::Serving(serving) if serving.channel == hello.channel => {}
            Stage::AwaitingChannel(_) | Stage::Serving(_) => {
                self.record_flaw(from, Some(Refusal::new(Code::OutOfOrder, 0)), out);
            }
            Stage::New if waiting >= self.settings.limits.greeting => {
                let limit = self.settings.limits.greeting as u64;
                self.close(from, Refusal::until(Code::Busy, limit, RETRY), out);
            }
            Stage::New => {
                out.asks.push(LedgerRequest::Channel(hello.channel));
                session.stage = Stage::AwaitingChannel(Box::new(hello));
            }
        }
    }

    /// Checks all hellos that wait for the lookup of this channel.
    pub(super) fn complete_hellos(
        &mut self,
        id: BodyId,
        found: Option<&OpenChannel>,
        out: &mut Out,
    ) {
        for connection in self.waiting_for(id) {
            let Some(session) = self.sessions.get_mut(&connection) else { continue };
            let stage = core::mem::replace(&mut session.stage, Stage::New);
            let (Stage::AwaitingChannel(hello), exporter) = (stage, session.exporter) else {
                continue;
            };
            let checked = found
                .ok_or(Refusal::until(Code::NoSuchChannel, 0, RETRY))
                .and_then(|found| self.check_hello(&hello, &exporter, found).map(|()| found));
            match checked {
                Ok(found) => self.start_serving(connection, *hello, found, out),
                Err(refusal) => self.close(connection, refusal, out),
            }
        }
    }

    /// Whether this seller has served the channel, and has not seen its settlement.
    pub fn knows(&self, channel: &BodyId) -> bool {
        self.channels.contains_key(channel)
    }

    /// Refuses the hellos for `channel` with `Busy`, because the driver has `limit` open lookups.
    pub fn refuse_hellos(&mut self, channel: BodyId, limit: u64, out: &mut Out) {
        for connection in self.waiting_for(channel) {
            self.close(connection, Refusal::until(Code::Busy, limit, RETRY), out);
        }
    }

    /// The connections whose hellos wait for the lookup of this channel.
    fn waiting_for(&self, id: BodyId) -> Vec<Connection> {
        let waits =
            |stage: &Stage| matches!(stage, Stage::AwaitingChannel(hello) if hello.channel == id);
        let waiting = self.sessions.iter().filter(|(_, session)| waits(&session.stage));
        waiting.map(|(connection, _)| *connection).collect()
    }

    /// Checks a hello against the channel on the ledger. The cheapest check comes first.
    fn check_hello(
        &self,
        hello: &Hello,
        exporter: &Exporter,
        found: &OpenChannel,
    ) -> Result<(), Refusal> {
        let terms = &found.channel.terms;
        let listing = &self.settings.listing;
        let limits = &self.settings.limits;
        if terms.offer != listing.id || terms.payee != listing.seller {
            return Err(Refusal::new(Code::OtherTerms, 0));
        }
        let Amount(price) = listing.offer.price;
        if terms.price != Amount(price) {
            return Err(Refusal::new(Code::WrongPrice, price));
        }
        // The buyer gets back all that is unclaimed at the end of the grace.
        if terms.grace < limits.grace() {
            return Err(Refusal::new(Code::Expiring, limits.grace().as_millis()));
        }
        let expiry_min = self.clock() + limits.lasting;
        if terms.expiry < expiry_min {
            if self.is_stalled(&found.channel) {
                return Err(Refusal::until(Code::Paused, 0, RETRY));
            }
            return Err(Refusal::new(Code::Expiring, expiry_min.as_millis()));
        }
        let known = self.channels.get(&hello.channel);
        // The close claims the payments so far, and refunds each later one.
        if known.is_some_and(|served| served.is_closing) {
            return Err(Refusal::new(Code::Closed, 0));
        }
        if known.is_none() && self.channels.len() >= limits.channels {
            return Err(Refusal::until(Code::Busy, limits.channels as u64, RETRY));
        }
        // A claim needs a path from one of these leaves, so wrong ones would void each payment.
        let leaves = hello.leaves.len() as u64;
        if leaves != u64::from(leaf_count(terms.length)) || chain::root(&hello.leaves) != terms.root
        {
            return Err(Refusal::new(Code::BadLeaves, leaf_count(terms.length).into()));
        }
        // The signature covers this connection, so a recorded hello fetches no paid chunks.
        let digest = hello_digest(self.settings.network, &hello.channel, exporter);
        self.verify
            .verify(&found.payer_key, &digest, &hello.signature)
            .map_err(|_| Refusal::new(Code::BadSignature, 0))
    }

    /// Starts to serve an authenticated buyer. Closes an earlier connection of the same channel.
    fn start_serving(
        &mut self,
        connection: Connection,
        hello: Hello,
        found: &OpenChannel,
        out: &mut Out,
    ) {
        let id = hello.channel;
        if let Some(other) = self.channels.get(&id).and_then(|served| served.connection) {
            self.close(other, Refusal::new(Code::Superseded, 0), out);
        }
        let served = self.channels.entry(id).or_insert_with(|| {
            self.writer.add_leaves(ChannelLeaves { channel: id, leaves: hello.leaves.clone() });
            ServedChannel::new(id, hello.leaves)
        });
        served.channel = Some(found.channel.clone());
        served.connection = Some(connection);
        let counter = &served.counter;
        let last = counter.paid.last().filter(|paid| paid.index > hello.keyed);
        let after_last = last.map_or(0, |paid| paid.sequence.saturating_add(1));
        let next = hello.next.max(after_last);
        // No later chunk shows the buyer a gap at the end of the stream, so the welcome does.
        let is_at_end = last.is_none() && self.catalogue.at_or_after(next).is_none();
        let next = if is_at_end { next.max(self.catalogue.next()) } else { next };
        let welcome = Welcome { paid: counter.index, word: counter.word, next };
        // The buyer has keys for more than this seller knows, so the seller is restored. It sends
        // no chunk until the buyer has repeated that payment.
        let missing = Some(hello.keyed).filter(|keyed| *keyed > counter.index);
        let Some(session) = self.sessions.get_mut(&connection) else { return };
        session.stage = Stage::Serving(Serving::new(id, next, missing));
        self.timers.clear(Timer::Session(connection));
        if missing.is_some() {
            let pay_by = self.now + self.settings.limits.pay_within;
            self.timers.set(Timer::Session(connection), pay_by);
        }
        self.timers.set(Timer::Channel(id), self.now);
        out.send(connection, ToBuyer::Welcome(welcome));
        self.resend(connection, hello.keyed, out);
        self.serve(connection, out);
    }
}

impl Seller {
    /// Sends the next chunks to all buyers.
    pub(super) fn serve_all(&mut self, out: &mut Out) {
        let all: Vec<Connection> = self.sessions.keys().copied().collect();
        for connection in all {
            self.serve(connection, out);
        }
    }

    /// Sends the next chunks to one buyer, within the limits of window, deposit and expiry.
    pub(super) fn serve(&mut self, connection: Connection, out: &mut Out) {
        loop {
            let Some(session) = self.sessions.get(&connection) else { return };
            let Stage::Serving(serving) = &session.stage else { return };
            let is_window_full = serving.unpaid.len() >= serving.window.size();
            if serving.missing_payment.is_some() || is_window_full {
                return;
            }
            let Some(chunk) = self.catalogue.at_or_after(serving.next) else {
                return self.announce_gap_at_end(connection, out);
            };
            let refusal = match self.end_of_next_chunk(serving, chunk.ticks) {
                Ok(end) => {
                    let ListedChunk { sequence, batch, ticks, .. } = chunk;
                    let sent = PaidChunk { index: end, sequence, batch, ticks };
                    self.record_sent_chunk(connection, sent);
                    let to = connection;
                    out.frames.push(OutboundFrame::Chunk { to, sequence, ticks, end, batch });
                    continue;
                }
                Err(refusal) => refusal,
            };
            if refusal.code == Code::Expiring {
                // The end of a write sends the keys of its payments, and then comes here again.
                if serving.unsynced.is_empty() {
                    self.close(connection, refusal, out);
                }
                return;
            }
            let Some(serving) = self.serving_mut(connection) else { return };
            if serving.reported.replace(refusal.code) != Some(refusal.code) {
                out.send(connection, ToBuyer::Error(refusal));
            }
            return;
        }
    }

    /// No later chunk shows a buyer that the last ones are missing, so a further welcome does.
    /// Earlier buyers ignore it.
    fn announce_gap_at_end(&mut self, connection: Connection, out: &mut Out) {
        let next = self.catalogue.next();
        let Some(serving) = self.serving_mut(connection) else { return };
        // A welcome confirms payments, so all of them must be on disk.
        if serving.next >= next || !serving.unpaid.is_empty() || !serving.unsynced.is_empty() {
            return;
        }
        serving.next = next;
        let channel = serving.channel;
        let Some(served) = self.channels.get(&channel) else { return };
        let welcome = Welcome { paid: served.counter.index, word: served.counter.word, next };
        out.send(connection, ToBuyer::Welcome(welcome));
    }

    /// The payment index for the next chunk, or the reason not to send it.
    fn end_of_next_chunk(&self, serving: &Serving, ticks: u32) -> Result<u32, Refusal> {
        let served = self.channels.get(&serving.channel);
        let known = served.and_then(|served| Some((served, served.channel.as_ref()?)));
        let (served, channel) = known.ok_or(Refusal::until(Code::NoSuchChannel, 0, RETRY))?;
        // First, so that a system clock that is far ahead pauses a purchase and does not end it.
        if self.is_stalled(channel) {
            return Err(Refusal::until(Code::Paused, 0, RETRY));
        }
        if self.is_ending(channel) {
            return Err(Refusal::new(Code::Expiring, channel.terms.expiry.as_millis()));
        }
        let last = serving.unpaid.back().map_or(served.counter.index, |chunk| chunk.index);
        match last.checked_add(ticks).filter(|end| *end <= channel.terms.length) {
            None => Err(Refusal::new(Code::ChainUsed, channel.terms.length.into())),
            Some(end) if !covers(channel, end) => Err(Refusal::new(Code::DepositUsed, end.into())),
            Some(end) => Ok(end),
        }
    }

    /// The later of ledger time and local time: a channel expires by either.
    pub(super) fn clock(&self) -> Time {
        self.commit.map_or(Time::ZERO, |(time, _)| time).max(self.system_time())
    }

    /// Whether the channel expires too soon for a safe claim.
    pub(super) fn is_ending(&self, channel: &Channel) -> bool {
        self.clock() + self.settings.limits.margin >= channel.terms.expiry
    }

    /// Whether the ledger has made no commit for so long that a new payment might be claimed too
    /// late. The limit is the grace without the margin, by ledger time and by local time.
    pub(super) fn is_stalled(&self, channel: &Channel) -> bool {
        let patience = channel.terms.grace.as_millis();
        let patience = patience.saturating_sub(self.settings.limits.margin.as_millis());
        let age = |(time, seen)| self.system_time().since(time).max(self.now.since(seen));
        self.commit.is_none_or(|commit| age(commit).as_millis() > patience)
    }

    fn record_sent_chunk(&mut self, connection: Connection, chunk: PaidChunk) {
        let pay_by = self.now + self.settings.limits.pay_within;
        let Some(serving) = self.serving_mut(connection) else { return };
        serving.next = chunk.sequence.saturating_add(1);
        serving.reported = None;
        let is_first = serving.unpaid.is_empty();
        serving.unpaid.push_back(chunk);
        if is_first {
            self.timers.set(Timer::Session(connection), pay_by);
        }
    }

    /// Handles a request for the keys above `keyed`.
    pub(super) fn handle_again(&mut self, from: Connection, keyed: u32, out: &mut Out) {
        if self.serving_mut(from).is_none() {
            return self.record_flaw(from, Some(Refusal::new(Code::OutOfOrder, 0)), out);
        }
        self.resend(from, keyed, out);
        // Counts as a flaw, because the response costs much more than the request.
        self.record_flaw(from, None, out);
    }

    /// Resends all chunks that were paid above `keyed`, with the keys of payments on disk.
    pub(super) fn resend(&mut self, to: Connection, keyed: u32, out: &mut Out) {
        let Self { sessions, channels, catalogue, settings, .. } = self;
        let Some(session) = sessions.get_mut(&to) else { return };
        let Stage::Serving(serving) = &mut session.stage else { return };
        let Some(served) = channels.get(&serving.channel) else { return };
        for paid in served.counter.paid.iter().filter(|paid| paid.index > keyed) {
            let PaidChunk { index, sequence, batch, ticks } = *paid;
            if catalogue.has(sequence) {
                out.frames.push(OutboundFrame::Chunk { to, sequence, ticks, end: index, batch });
            }
            if index <= served.durable {
                let key = Key { index, key: settings.secret.key(sequence) };
                out.send(to, ToBuyer::Key(key));
            } else if !serving.unsynced.contains(paid) {
                serving.unsynced.push_back(*paid);
            }
        }
    }

    pub(super) fn serving_mut(&mut self, connection: Connection) -> Option<&mut Serving> {
        match &mut self.sessions.get_mut(&connection)?.stage {
            Stage::Serving(serving) => Some(serving),
            Stage::New | Stage::AwaitingChannel(_) => None,
        }
    }
}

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
