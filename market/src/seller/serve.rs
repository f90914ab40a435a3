//! Delivery: sends chunks within the limits of window, deposit and expiry, and resends paid ones.

use weft_core::{market::objects::Channel, time::Time};

use super::{
    Code, Connection, ListedChunk, Out, OutboundFrame, RETRY, Refusal, Seller, Stage, Timer,
    ToBuyer, session::Serving,
};
use crate::{
    frame::{Key, Welcome},
    ledger::covers,
    paid_chunk::PaidChunk,
};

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
