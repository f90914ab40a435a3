//! Handshake of the seller: answers requests for terms, and checks the hello of a buyer.

use weft_core::{
    digest::BodyId,
    market::chain::{self, leaf_count},
    time::Span,
    units::Amount,
};

use super::{
    ChannelLeaves, Code, Connection, LedgerRequest, Out, OutboundFrame, RETRY, Refusal, SampleRoom,
    Seller, ServedChannel, Session, Stage, Timer, ToBuyer, session::Serving,
};
use crate::{
    frame::{Ask, Hello, Quote, Welcome},
    hello::{Exporter, hello_digest},
    ledger::OpenChannel,
};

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
