//! Seller state machine: sells one stream to many buyers, without I/O.
//!
//! ```text
//!  Up, Hello -> look up the channel -> check the hello -> Welcome
//!  Published -> check window, deposit and expiry -> Chunk
//!  Tick      -> verify the payment, add it to the counter -> write -> Synced -> Key
//!  time, channel updates -> claims
//! ```
//!
//! All inputs are [`Input`], all outputs are [`Out`]. `protocol` has the first three lines.
//!
//! A claim is due when the buyer has left, when a share of the deposit is unclaimed, when a payment
//! reaches a maximum age, and well before the channel expires. The seller repeats a claim until the
//! ledger shows it. A stale claim costs only its submission.
//!
//! Invariants:
//! - A key is sent after its payment is on disk.
//! - A chunk is sent only while the deposit covers its price and can still be claimed.
//! - At most one connection per channel is served.
//! - The highest payment of a channel is kept until the ledger has settled the channel.
//!
//! Left out on purpose: ciphertexts (the driver adds them, one for all buyers), and all waiting.

mod catalogue;
mod channel;
mod input;
mod out;
mod protocol;
mod records;
mod sample;
mod session;
mod settings;
mod timers;
mod write_batcher;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use weft_core::{
    digest::BodyId,
    keys::Verify,
    market::objects::Listing,
    time::{Span, Time},
    tx::ChannelClose,
    units::Amount,
};

use self::{
    catalogue::Catalogue,
    channel::ServedChannel,
    session::{Session, Stage},
    timers::{Timer, Timers},
    write_batcher::WriteBatcher,
};
use crate::{
    bill::{Entry, Month, Side, Trade},
    frame::{Code, PeriodQuote, PeriodRequest, Refusal, ToBuyer, ToSeller},
    ledger::OpenChannel,
};

pub use self::{channel::Collected, sample::SampleRoom};
pub use self::{
    input::{Connection, Input, ListedChunk, Ticket},
    out::{Close, LedgerRequest, Out, OutboundFrame, Write, Writes},
    records::{ChannelLeaves, Counter},
    settings::{Limits, Settings},
};

/// Retry delay in a refusal that reports a reached limit.
pub const RETRY: Span = Span::from_secs(5);

/// State machine that sells one stream.
pub struct Seller {
    settings: Settings,
    verify: Arc<dyn Verify>,
    catalogue: Catalogue,
    sessions: BTreeMap<Connection, Session>,
    channels: BTreeMap<BodyId, ServedChannel>,
    /// Channels whose close is due.
    closing: BTreeSet<BodyId>,
    writer: WriteBatcher,
    timers: Timers,
    /// Ledger time of the newest commit, and local time of its arrival.
    commit: Option<(Time, Time)>,
    is_stopping: bool,
    now: Time,
    /// How far the system clock is ahead of `now`, in milliseconds.
    clock_offset_ms: i64,
}

/// Revenue of one channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revenue {
    /// Id of the channel.
    pub channel: BodyId,
    /// Number of ticks paid.
    pub paid: u32,
    /// Value of these ticks; `None` until the channel was looked up.
    pub worth: Option<Amount>,
    /// Amount claimed on the ledger; `None` until the channel was looked up.
    pub claimed: Option<Amount>,
    /// Whether the buyer is connected.
    pub is_connected: bool,
}

impl Seller {
    /// Restores a seller from the records on disk. `chunks` are the chunks for sale. A channel
    /// without a counter has not paid yet.
    pub fn new(
        settings: Settings,
        verify: Arc<dyn Verify>,
        opened: Vec<ChannelLeaves>,
        counters: Vec<Counter>,
        chunks: Vec<ListedChunk>,
    ) -> Self {
        let mut channels: BTreeMap<_, _> = opened
            .into_iter()
            .map(|opened| (opened.channel, ServedChannel::new(opened.channel, opened.leaves)))
            .collect();
        for counter in counters {
            if let Some(served) = channels.get_mut(&counter.channel) {
                served.restore(counter);
            }
        }
        let mut timers = Timers::default();
        for channel in channels.keys() {
            timers.set(Timer::Channel(*channel), Time::ZERO);
        }
        let mut catalogue = Catalogue::new(settings.limits.listed);
        chunks.into_iter().for_each(|chunk| catalogue.add(chunk));
        Self {
            settings,
            verify,
            catalogue,
            sessions: BTreeMap::new(),
            channels,
            closing: BTreeSet::new(),
            writer: WriteBatcher::default(),
            timers,
            commit: None,
            is_stopping: false,
            now: Time::ZERO,
            clock_offset_ms: 0,
        }
    }

    /// Sets how far the system clock is ahead of the time of [`Self::handle`], which must never go
    /// back. Comparisons with the ledger use the system clock, and timers do not.
    pub const fn set_clock_offset(&mut self, offset_ms: i64) {
        self.clock_offset_ms = offset_ms;
    }

    const fn system_time(&self) -> Time {
        Time::from_millis(self.now.as_millis().saturating_add_signed(self.clock_offset_ms))
    }

    /// States the sequence of the next chunk, after sequences that this seller has skipped.
    pub fn continue_at(&mut self, sequence: u64) {
        self.catalogue.continue_at(sequence);
    }

    /// States the time of the earliest reading of a listed chunk. The default is its latest one.
    pub fn set_first_time(&mut self, sequence: u64, time: Time) {
        self.catalogue.set_first_time(sequence, time);
    }

    /// Takes a chunk out of the sale and the sample, also before it is published.
    pub fn erase(&mut self, sequence: u64) {
        self.catalogue.erase(sequence);
    }

    /// States the times of the measurements in a chunk whose readings have other times.
    pub fn set_measured(&mut self, sequence: u64, times: RangeInclusive<Time>) {
        self.catalogue.set_measured(sequence, times);
    }

    /// The first run of chunks for sale with readings in a period.
    pub fn quote_period(&self, request: &PeriodRequest) -> PeriodQuote {
        self.catalogue.quote(request)
    }

    /// As [`Self::quote_period`], by the times of the measurements instead of those of the batches.
    pub fn quote_measured(&self, request: &PeriodRequest) -> PeriodQuote {
        self.catalogue.quote_measured(request)
    }

    /// Replaces the offer by its new state on the ledger, after an update or a halt.
    pub fn update_listing(&mut self, listing: Listing) {
        self.settings.listing = listing;
    }

    /// Handles one input and appends its outputs to `out`. Several inputs can share one `out`.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Out) {
        self.now = self.now.max(now);
        match input {
            Input::Up { connection, exporter } => self.handle_up(connection, exporter, out),
            Input::Down { connection } => self.handle_down(connection),
            Input::Frame { connection, frame } => self.handle_frame(connection, frame, out),
            Input::Malformed { connection } => {
                self.close(connection, Refusal::new(Code::Malformed, 0), out);
            }
            Input::Published(chunk) => {
                self.catalogue.add(chunk);
                self.serve_all(out);
            }
            Input::Dropped { below } => self.catalogue.drop_below(below),
            Input::Channel { id, found } => self.handle_channel(id, found, out),
            Input::Committed { time } => {
                let newest = self.commit.map_or(time, |(newest, _)| newest.max(time));
                if self.commit.is_none_or(|(last, _)| newest > last) {
                    self.commit = Some((newest, self.now));
                    self.serve_all(out);
                }
            }
            Input::Synced { ticket } => self.handle_synced(ticket, out),
            Input::Claim { channel } => self.claim_now(channel, out),
            Input::Stop => self.handle_stop(out),
            Input::Tick => {}
        }
        while let Some(timer) = self.timers.take_due(self.now) {
            match timer {
                Timer::Session(connection) => {
                    self.close(connection, Refusal::new(Code::Silent, 0), out);
                }
                Timer::Channel(id) => self.handle_channel_timer(id, out),
            }
        }
        self.writer.flush(&self.channels, out);
    }

    /// Time at which [`Input::Tick`] is due.
    pub fn deadline(&self) -> Option<Time> {
        self.timers.next()
    }

    /// Revenue of each channel, in the order of the ids.
    pub fn revenue(&self) -> impl Iterator<Item = Revenue> + '_ {
        self.channels.iter().map(|(id, served)| served.revenue(*id))
    }

    /// The paid ticks of a channel, and its claimed ones if it was looked up.
    pub fn earnings(&self, channel: &BodyId) -> Option<(u32, Option<Collected>)> {
        self.channels.get(channel).map(|served| (served.counter.index, served.collected()))
    }

    /// The entries of the bill that belong to the write of `counter`.
    pub fn bill_entries(&self, counter: &Counter, is_net: bool) -> Vec<Entry> {
        let Settings { network, listing, .. } = &self.settings;
        let month = Month::of(self.system_time());
        let mut entries = Vec::new();
        if let Some(served) = self.channels.get(&counter.channel)
            && let Some(channel) = &served.channel
        {
            // An earlier offer can have had another unit.
            if channel.terms.offer == listing.id {
                let trade = Trade::new(*network, Side::Seller, channel, &listing.offer);
                entries
                    .push(Entry::Opened { trade: Trade { is_net, ..trade }, paid: served.durable });
            }
            entries.push(Entry::Claimed(channel.claimed));
        }
        entries.push(Entry::Paid { index: counter.index, chunks: counter.paid.clone(), month });
        entries
    }

    /// Whether `counter` has a payment that is not on disk yet.
    pub fn has_new_payment(&self, counter: &Counter) -> bool {
        self.channels.get(&counter.channel).is_none_or(|served| served.durable < counter.index)
    }

    /// Whether all changes are on disk.
    pub const fn is_written(&self) -> bool {
        self.writer.is_idle()
    }

    /// Number of established connections.
    pub fn connections(&self) -> usize {
        self.sessions.len()
    }
}

impl Seller {
    fn handle_up(&mut self, connection: Connection, exporter: [u8; 32], out: &mut Out) {
        let limits = &self.settings.limits;
        self.timers.set(Timer::Session(connection), self.now + limits.greet_within);
        let is_full = self.sessions.len() >= limits.sessions;
        self.sessions.insert(connection, Session::new(exporter));
        if self.is_stopping {
            self.close(connection, Refusal::new(Code::Stopping, 0), out);
        } else if is_full {
            let limit = self.settings.limits.sessions as u64;
            self.close(connection, Refusal::until(Code::Busy, limit, RETRY), out);
        }
    }

    fn handle_down(&mut self, connection: Connection) {
        self.timers.clear(Timer::Session(connection));
        let Some(session) = self.sessions.remove(&connection) else { return };
        if let Stage::Serving(serving) = session.stage
            && let Some(served) = self.channels.get_mut(&serving.channel)
        {
            served.connection = None;
            self.schedule_claim(serving.channel);
        }
    }

    fn handle_frame(&mut self, from: Connection, frame: ToSeller, out: &mut Out) {
        match frame {
            ToSeller::Ask(ask) => self.handle_ask(from, ask, out),
            ToSeller::Hello(hello) => self.handle_hello(from, hello, out),
            ToSeller::Tick(tick) => self.handle_tick(from, tick, out),
            ToSeller::Again(again) => self.handle_again(from, again.keyed, out),
            ToSeller::Error(Refusal::REFUND) => self.handle_refund(from, out),
            // An error of the buyer needs no answer. The buyer closes the connection itself.
            ToSeller::Error(_) => self.record_flaw(from, None, out),
        }
    }

    /// Sends the reason, closes the connection and removes its session.
    fn close(&mut self, connection: Connection, refusal: Refusal, out: &mut Out) {
        if self.sessions.contains_key(&connection) {
            self.handle_down(connection);
            out.send(connection, ToBuyer::Error(refusal));
            out.closes.push(Close { connection, refusal });
        }
    }

    /// Counts a protocol error of a buyer, reports it and resets the window. Closes the connection
    /// after too many errors.
    fn record_flaw(&mut self, connection: Connection, refusal: Option<Refusal>, out: &mut Out) {
        let Some(session) = self.sessions.get_mut(&connection) else { return };
        session.flaws += 1;
        if let Stage::Serving(serving) = &mut session.stage {
            serving.window.reset();
        }
        let is_over_limit = session.flaws > self.settings.limits.flaws;
        match refusal {
            _ if is_over_limit => {
                let limit = self.settings.limits.flaws.into();
                self.close(connection, Refusal::until(Code::Busy, limit, RETRY), out);
            }
            Some(refusal) => out.send(connection, ToBuyer::Error(refusal)),
            None => {}
        }
    }

    fn handle_stop(&mut self, out: &mut Out) {
        self.is_stopping = true;
        let all: Vec<Connection> = self.sessions.keys().copied().collect();
        for connection in all {
            self.close(connection, Refusal::new(Code::Stopping, 0), out);
        }
        self.claim_now(None, out);
    }
}

impl Seller {
    /// Handles the current state of a channel on the ledger.
    fn handle_channel(&mut self, id: BodyId, found: Option<Box<OpenChannel>>, out: &mut Out) {
        match (self.channels.get_mut(&id), &found) {
            (Some(served), Some(found)) => {
                let before = served.collected();
                served.update(found, self.now);
                // The driver stores the claimed ticks with the counter.
                if served.counter.index > 0 && served.collected() != before {
                    self.writer.mark_changed(id);
                }
            }
            (Some(_), None) => self.remove_settled(id, out),
            (None, _) => {}
        }
        self.complete_hellos(id, found.as_deref(), out);
        if let Some(connection) = self.channels.get(&id).and_then(|served| served.connection) {
            self.serve(connection, out);
        }
        self.claim_if_due(id, out);
    }

    /// Closes the channel of a buyer that asks for a refund.
    fn handle_refund(&mut self, from: Connection, out: &mut Out) {
        let Some(id) = self.serving_mut(from).map(|serving| serving.channel) else {
            return self.record_flaw(from, Some(Refusal::new(Code::OutOfOrder, 0)), out);
        };
        self.close(from, Refusal::new(Code::Closed, 0), out);
        if let Some(served) = self.channels.get_mut(&id) {
            served.is_closing = true;
            self.closing.insert(id);
            self.timers.set(Timer::Channel(id), self.now + self.settings.limits.look_every);
        }
    }

    /// Takes the channels whose buyers have asked for a refund, each with the claim of all its
    /// payments. The driver stores each id for [`Self::restore_closing`], and then submits the
    /// close. A close appears again until the ledger shows it.
    pub fn take_closes(&mut self) -> Vec<ChannelClose> {
        let close = |channel| {
            let claim = self.channels.get(&channel)?.claim().map(|claim| claim.claim);
            Some(ChannelClose { channel, claim })
        };
        core::mem::take(&mut self.closing).into_iter().filter_map(close).collect()
    }

    /// States that an earlier run may have submitted the close of a channel. That close would
    /// refund each later payment, so the seller refuses the channel, and repeats the close.
    pub fn restore_closing(&mut self, id: BodyId) {
        // The leaves of a channel without payments may not have reached the disk.
        let unpaid = || ServedChannel::new(id, Vec::new());
        self.channels.entry(id).or_insert_with(unpaid).is_closing = true;
        self.timers.set(Timer::Channel(id), Time::ZERO);
    }

    /// Removes a channel that the ledger has settled.
    fn remove_settled(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.remove(&id) else { return };
        if let Some(connection) = served.connection {
            self.close(connection, Refusal::new(Code::Closed, 0), out);
        }
        self.timers.clear(Timer::Channel(id));
        self.writer.forget(id);
    }

    /// Looks up a channel again, claims due payments, and ends service close to the expiry.
    fn handle_channel_timer(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.get(&id) else { return };
        out.asks.push(LedgerRequest::Channel(id));
        self.closing.extend(served.is_closing.then_some(id));
        self.timers.set(Timer::Channel(id), self.now + self.settings.limits.look_every);
        let is_ending = served.channel.as_ref().is_some_and(|channel| self.is_ending(channel));
        if let Some(connection) = served.connection.filter(|_| is_ending) {
            self.close(connection, Refusal::new(Code::Expiring, 0), out);
        }
        self.claim_if_due(id, out);
    }

    /// Claims payments that are due. Otherwise sets the timer for the next claim.
    fn claim_if_due(&mut self, id: BodyId, out: &mut Out) {
        let served = self.channels.get(&id);
        let Some(due) = served.and_then(|served| self.next_claim_at(served)) else { return };
        if due <= self.now {
            self.claim(id, out);
        } else {
            self.schedule_claim(id);
        }
    }

    /// Moves the timer of a channel to its next claim, if that is earlier.
    fn schedule_claim(&mut self, id: BodyId) {
        let served = self.channels.get(&id);
        let Some(due) = served.and_then(|served| self.next_claim_at(served)) else { return };
        if self.timers.due(Timer::Channel(id)).is_none_or(|set| set > due) {
            self.timers.set(Timer::Channel(id), due);
        }
    }

    /// Claims all payments of one channel or of all channels, due or not.
    fn claim_now(&mut self, channel: Option<BodyId>, out: &mut Out) {
        let unclaimed: Vec<BodyId> = match channel {
            Some(id) => Vec::from([id]),
            None => self.channels.keys().copied().collect(),
        };
        for id in unclaimed {
            self.claim(id, out);
        }
    }

    fn claim(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.get_mut(&id) else { return };
        // The unclaimed amount is unknown until the first lookup, so the claim is sent.
        if served.channel.is_some() && served.unclaimed() == Amount::ZERO {
            return;
        }
        if let Some(claim) = served.claim() {
            served.claiming = Some(claim.claim.index);
            served.last_claim = Some(self.now);
            out.asks.push(LedgerRequest::Claim(claim));
        }
    }

    /// Time at which the unclaimed payments are due; `None` if all payments are claimed.
    fn next_claim_at(&self, served: &ServedChannel) -> Option<Time> {
        let channel = served.channel.as_ref()?;
        let limits = &self.settings.limits;
        let Amount(unclaimed) = served.unclaimed();
        if unclaimed == 0 {
            return None;
        }
        let again = served.last_claim.map_or(self.now, |last| last + limits.claim_again);
        if served.claiming.is_some() {
            return Some(again);
        }
        let share = u128::from(channel.terms.deposit.0) * u128::from(limits.claim_percent);
        // Unclaimed payments return to the buyer if this seller loses its disk or stays away, so
        // their amount is limited as well as their age.
        if u128::from(unclaimed) * 100 >= share {
            return Some(self.now);
        }
        let since = served.unclaimed_since.unwrap_or(self.now);
        // The ledger time may be ahead of the local clock.
        let latest = if self.is_ending(channel) {
            self.now
        } else {
            self.now + channel.terms.expiry.before(limits.margin).since(self.system_time())
        };
        let due = (since + limits.claim_every).min(latest);
        // Nobody extends the channel of a buyer that has left, so an outage would cost its
        // payments. The pause limits the claims for a buyer that comes and goes.
        let has_left = served.connection.is_none() && !served.is_closing;
        Some(if has_left { due.min(again) } else { due })
    }
}
