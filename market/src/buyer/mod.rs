//! Buyer state machine: buys one stream through one payment channel, without I/O.
//!
//! ```text
//!  Up -> Hello -> Welcome
//!  Chunk -> look up its batch -> check seal and price -> check budget and exposure -> write
//!        -> Synced -> Tick -> Key -> check commitment and readings -> Event::Readings
//! ```
//!
//! All inputs are [`Input`], all outputs are [`Out`].
//!
//! Invariants:
//! - A payment is sent after it is on disk, so no chunk is paid twice.
//! - The exposure limits the value of chunks that are paid and whose keys are missing.
//! - A payment that was taken back and has bought no other chunk ends the purchase as a loss.
//! - A chunk is paid only if the ledger has its sealed batch.
//! - No payment follows a chunk whose readings differ from the signatures of their sensor.
//!
//! [`TermsRequest`] asks for terms and samples. Left out on purpose: opening a channel, which
//! `weft-trade` does.

mod counter;
mod counter_writer;
mod input;
mod out;
mod pay;
mod pending_chunk;
mod settings;
mod signature_terms;
mod terms_request;

use std::{collections::BTreeMap, sync::Arc};

use weft_core::{
    keys::Sign,
    market::chain::PayChain,
    time::{Span, Time},
    units::Amount,
};

use self::{counter_writer::CounterWriter, pending_chunk::PendingChunk};
use crate::{
    frame::{Again, Code, Hello, Refusal, Tick, ToBuyer, ToSeller, Welcome},
    hello::{Exporter, hello_digest},
    ledger::{covers, worth},
    paid_chunk::PaidChunk,
    purchase::RepeatGuard,
    window::{WINDOW_MAX, Window},
};

pub use self::signature_terms::SignatureTerms;
pub use self::{
    counter::Counter,
    input::{Input, Ticket},
    out::{ChunkFault, EndReason, Event, Out},
    settings::{Exposure, Limits, PurchaseOptions, Settings},
    terms_request::{TermsRequest, TermsResponse},
};

/// State machine that buys one stream through one payment channel.
pub struct Buyer {
    settings: Settings,
    chain: PayChain,
    sign: Arc<dyn Sign>,
    counter: Counter,
    writer: CounterWriter,
    connection: Connection,
    window: Window,
    /// Chunks received on this connection and not decrypted yet, by sequence; at most
    /// [`PENDING_CHUNKS_MAX`](pending_chunk::PENDING_CHUNKS_MAX).
    pending: BTreeMap<u64, PendingChunk>,
    /// Consecutive connections without a key for a paid chunk.
    silent_connections: u32,
    /// Consecutive connections without readings.
    failed_connections: u32,
    /// Last refusal of the seller that can pass.
    last_refusal: Option<Refusal>,
    /// Number of readings received since the start.
    readings_received: u64,
    /// The purchase stops before this chunk.
    chunks_end: u64,
    /// End of the last reported gap.
    reported_end: u64,
    /// The next chunk, as the last welcome has named it.
    stated_next: u64,
    /// Whether the offer is priced per net reading.
    is_net: bool,
    /// Highest payment that was taken back for a restored seller, which can still claim it.
    released: u32,
    /// `None` for a buyer without a purchase machine.
    guard: Option<RepeatGuard>,
    signatures: SignatureTerms,
    /// The first delivered chunk that has failed the demand of the user.
    unmet_demand: Option<u64>,
    is_stopping: bool,
    has_ended: bool,
    now: Time,
}

/// State of the connection to the seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connection {
    /// Not connected.
    Down,
    /// The hello is sent, and the welcome has not arrived.
    AwaitingWelcome {
        /// Deadline for the welcome.
        due: Time,
    },
    /// Chunks and payments are exchanged.
    Open {
        /// Highest index that the seller knows: sent on this connection, or named in its welcome.
        sent: u32,
        /// Deadline for the next key, if one is missing.
        key_due: Option<Time>,
        /// Whether keys were requested again since the last key arrived.
        has_retried: bool,
        /// Whether a key has arrived on this connection.
        has_key: bool,
    },
}

impl Buyer {
    /// Creates a buyer from the counter on disk, or from [`Counter::starting_at`] for a channel
    /// without payments.
    pub fn new(settings: Settings, chain: PayChain, sign: Arc<dyn Sign>, counter: Counter) -> Self {
        let writer = CounterWriter::new(counter.paid);
        Self {
            settings,
            chain,
            sign,
            counter,
            writer,
            connection: Connection::Down,
            window: Window::new(),
            pending: BTreeMap::new(),
            silent_connections: 0,
            failed_connections: 0,
            last_refusal: None,
            readings_received: 0,
            chunks_end: u64::MAX,
            reported_end: 0,
            stated_next: 0,
            is_net: false,
            released: 0,
            guard: None,
            signatures: SignatureTerms::default(),
            unmet_demand: None,
            is_stopping: false,
            has_ended: false,
            now: Time::ZERO,
        }
    }

    /// States that the offer is priced per net reading, so that the blinding of a chunk is free.
    pub const fn count_net_readings(&mut self) {
        self.is_net = true;
    }

    /// Pays for no chunk from `sequence` on. Such a chunk, or the key of the one before, ends the
    /// purchase with [`EndReason::Stopped`].
    pub const fn stop_before(&mut self, sequence: u64) {
        self.chunks_end = sequence;
    }

    /// Highest payment that was taken back for a restored seller, which can still claim it. The
    /// driver stores it with each write of the counter.
    pub const fn released(&self) -> u32 {
        self.released
    }

    /// States the stored value of [`Self::released`]. Without it, a seller that uses such a payment
    /// looks like one that another copy of this buyer has paid.
    pub const fn restore_released(&mut self, index: u32) {
        self.released = index;
    }

    /// Ends the purchase with [`EndReason::Cheated`] at the first chunk that fails `terms`.
    pub const fn require_signatures(&mut self, terms: SignatureTerms) {
        self.signatures = terms;
    }

    /// Stops before a batch that `guard` knows, and after a chunk that only repeats readings.
    pub fn set_guard(&mut self, guard: RepeatGuard) {
        self.guard = Some(guard);
    }

    /// Removes the guard, with its findings.
    pub fn take_guard(&mut self) -> RepeatGuard {
        self.guard.take().unwrap_or_default()
    }

    /// Handles one input and appends its outputs to `out`. Several inputs can share one `out`.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Out) {
        self.now = self.now.max(now);
        match input {
            Input::Synced { ticket } => {
                self.writer.handle_synced(ticket);
                self.send_payment(out);
            }
            Input::Down => self.handle_down(out),
            _ if self.has_ended => {}
            Input::Up { exporter } => self.handle_up(&exporter, out),
            Input::Frame(frame) => self.handle_frame(frame, out),
            Input::Malformed => {
                self.end(EndReason::Broken("malformed frame"), Code::Malformed, 0, out);
            }
            Input::Batch { body, found } => self.handle_batch(body, found.as_deref(), out),
            Input::Channel(Some(channel)) => {
                self.settings.channel = *channel;
                // A top-up may have removed the cause of the refusal. The seller reports an
                // exhausted channel only once, so that report stays for as long as it is true.
                if !self.is_reported_exhausted() {
                    self.last_refusal = None;
                }
                self.writer.require_write_of_keys();
                self.pay(out);
            }
            Input::Channel(None) => self.end(EndReason::Settled, Code::Closed, 0, out),
            Input::Stop => {
                self.is_stopping = true;
                self.end_if_complete(out);
            }
            Input::Tick => {}
        }
        self.check_deadlines(out);
        self.writer.flush(&self.counter, out);
    }

    /// Time at which [`Input::Tick`] is due.
    pub fn deadline(&self) -> Option<Time> {
        let connection = match &self.connection {
            Connection::Down => None,
            Connection::AwaitingWelcome { due } => Some(*due),
            Connection::Open { key_due, .. } => *key_due,
        };
        let lookups = self.pending.values().filter_map(PendingChunk::retry_at);
        connection.into_iter().chain(lookups).min().filter(|_| !self.has_ended)
    }

    /// Payments and received keys, including changes that are not on disk yet.
    pub const fn counter(&self) -> &Counter {
        &self.counter
    }

    /// Value of all chunks that are paid and whose keys are missing.
    pub fn exposed(&self) -> Amount {
        Amount(self.settings.channel.terms.price.0.saturating_mul(self.counter.exposed()))
    }
}

impl Buyer {
    fn handle_frame(&mut self, frame: ToBuyer, out: &mut Out) {
        match frame {
            ToBuyer::Welcome(welcome) => self.handle_welcome(welcome, out),
            ToBuyer::Chunk(chunk) => self.handle_chunk(chunk, out),
            ToBuyer::Key(key) => self.handle_key(key, out),
            ToBuyer::Error(refusal) => self.handle_refusal(refusal, out),
            // Responses to `Ask`, which a buyer with a channel does not send.
            ToBuyer::Quote(_) | ToBuyer::Sample(_) => {}
        }
    }

    /// Ends the purchase, and reports the reason to the user and to the seller.
    fn end(&mut self, reason: EndReason, code: Code, expected: u64, out: &mut Out) {
        if core::mem::replace(&mut self.has_ended, true) {
            return;
        }
        // Callers continue after many reasons, and a seller could take such a payment each time.
        let is_lost =
            self.released > self.counter.paid && !matches!(reason, EndReason::Cheated { .. });
        let reason = match self.unmet_demand {
            _ if is_lost => self.loss_of_released(),
            // A missing key is the graver news.
            Some(sequence) if self.counter.unkeyed.is_empty() => {
                EndReason::Cheated { sequence, reason: ChunkFault::UnmetDemand, lost: Amount::ZERO }
            }
            _ => reason,
        };
        out.events.push(Event::Ended(reason));
        self.writer.require_write();
        self.close(Refusal::new(code, expected), out);
    }

    fn loss_of_released(&self) -> EndReason {
        let ticks = self.released.saturating_sub(self.counter.keyed());
        EndReason::Silent { lost: worth(&self.settings.channel, ticks) }
    }

    fn close(&mut self, refusal: Refusal, out: &mut Out) {
        if self.connection != Connection::Down {
            out.frames.push(ToSeller::Error(refusal));
            out.close = Some(refusal);
        }
    }

    /// The sequence of the received chunk that names the batch in `body`.
    pub fn sequence_of(&self, body: weft_core::digest::BodyId) -> Option<u64> {
        self.pending.values().find(|it| it.chunk.batch == body).map(|it| it.chunk.sequence)
    }

    fn end_if_complete(&mut self, out: &mut Out) {
        let readings_max = self.settings.wanted.readings_max;
        let has_all = readings_max.is_some_and(|max| self.readings_received >= max);
        let has_all = has_all || self.counter.next >= self.chunks_end;
        if (self.is_stopping || has_all) && self.counter.unkeyed.is_empty() {
            self.end(EndReason::Stopped, Code::Stopping, 0, out);
        }
    }

    fn check_deadlines(&mut self, out: &mut Out) {
        if self.has_ended {
            return;
        }
        let now = self.now;
        let is_due = |chunk: &&mut PendingChunk| chunk.retry_at().is_some_and(|at| at <= now);
        let due = self.pending.values_mut().filter(is_due);
        out.looks.extend(due.map(PendingChunk::retry_lookup));
        match self.connection {
            Connection::AwaitingWelcome { due } if due <= now => {
                self.close(Refusal::new(Code::Silent, 0), out);
            }
            Connection::Open { key_due: Some(due), has_retried, .. } if due <= now => {
                self.handle_overdue_key(has_retried, out);
            }
            _ => {}
        }
    }

    fn amount_spent(&self) -> Amount {
        worth(&self.settings.channel, self.counter.paid)
    }

    /// Delay before the next connection.
    fn backoff(&self) -> Span {
        let patience = self.settings.wanted.limits.patience.as_millis();
        let doubled = patience.saturating_mul(1 << self.failed_connections.min(6));
        let requested = self.last_refusal.map_or(0, |refusal| refusal.retry_after.as_millis());
        Span::from_millis(doubled.max(requested))
    }
}

impl Buyer {
    /// Sends the hello on a new connection.
    fn handle_up(&mut self, exporter: &Exporter, out: &mut Out) {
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
    fn handle_down(&mut self, out: &mut Out) {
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
    fn handle_welcome(&mut self, welcome: Welcome, out: &mut Out) {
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
    fn report_gap_at_end(&mut self, out: &mut Out) {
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
    fn handle_refusal(&mut self, refusal: Refusal, out: &mut Out) {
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

    /// Whether the seller has reported an exhausted channel, and no top-up has changed that.
    fn is_reported_exhausted(&self) -> bool {
        match self.last_refusal {
            Some(Refusal { code: Code::ChainUsed, .. }) => true,
            Some(Refusal { code: Code::DepositUsed, expected, .. }) => {
                !u32::try_from(expected).is_ok_and(|end| covers(&self.settings.channel, end))
            }
            _ => false,
        }
    }

    /// Ends the purchase if the seller reported an exhausted channel, and if all chunks received
    /// before that report are paid and decrypted.
    fn end_if_exhausted(&mut self, out: &mut Out) {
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
    fn handle_overdue_key(&mut self, has_retried: bool, out: &mut Out) {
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
