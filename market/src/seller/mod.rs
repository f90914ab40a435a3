//! Seller state machine: sells one stream to many buyers, without I/O.
//!
//! ```text
//!  Up, Hello -> look up the channel -> check the hello -> Welcome
//!  Published -> check window, deposit and expiry -> Chunk
//!  Tick      -> verify the payment, add it to the counter -> write -> Synced -> Key
//!  time, channel updates -> claims
//! ```
//!
//! All inputs are [`Input`], all outputs are [`Out`].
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
mod claims;
mod handshake;
mod input;
mod out;
mod pay;
mod records;
mod sample;
mod serve;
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
};

pub(crate) use self::{channel::Collected, sample::SampleRoom};
pub use self::{
    input::{Connection, Input, ListedChunk, Ticket},
    out::{Close, LedgerRequest, Out, OutboundFrame, Write, Writes},
    records::{ChannelLeaves, Counter},
    settings::{Limits, Settings},
};

// Names of earlier versions.
#[doc(hidden)]
pub use self::{
    input::ListedChunk as Listed,
    out::{LedgerRequest as Ask, OutboundFrame as Send},
    records::ChannelLeaves as Opened,
};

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

/// Retry delay in a refusal that reports a reached limit.
pub(crate) const RETRY: Span = Span::from_secs(5);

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
    #[doc(hidden)]
    pub fn erase(&mut self, sequence: u64) {
        self.catalogue.erase(sequence);
    }

    /// States the times of the measurements in a chunk whose readings have other times.
    pub(crate) fn set_measured(&mut self, sequence: u64, times: RangeInclusive<Time>) {
        self.catalogue.set_measured(sequence, times);
    }

    /// The first run of chunks for sale with readings in a period.
    pub fn quote_period(&self, request: &PeriodRequest) -> PeriodQuote {
        self.catalogue.quote(request)
    }

    /// As [`Self::quote_period`], by the times of the measurements instead of those of the batches.
    pub(crate) fn quote_measured(&self, request: &PeriodRequest) -> PeriodQuote {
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
    pub(crate) fn earnings(&self, channel: &BodyId) -> Option<(u32, Option<Collected>)> {
        self.channels.get(channel).map(|served| (served.counter.index, served.collected()))
    }

    /// The entries of the bill that belong to the write of `counter`.
    pub(crate) fn bill_entries(&self, counter: &Counter, is_net: bool) -> Vec<Entry> {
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
    pub(crate) fn has_new_payment(&self, counter: &Counter) -> bool {
        self.channels.get(&counter.channel).is_none_or(|served| served.durable < counter.index)
    }

    /// Whether all changes are on disk.
    pub(crate) const fn is_written(&self) -> bool {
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
