//! Audit of a buyer, from its payments on the wire, its reports, and the ledger.
//!
//! A batch identifies the readings of a chunk, under any offer and number.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
};

use weft_core::{
    digest::BodyId,
    market::{
        batch::Reading,
        objects::{Channel, Listing},
    },
    time::Time,
};
use weft_market::{
    PaidChunk,
    buyer::{Counter, EndReason, Event, Exposure},
    purchase::{End, Order, Selection},
};

use super::{READINGS_MAX, ledger::Ledger};

#[derive(Default)]
pub(super) struct Audit {
    exposure: Exposure,
    runs: Vec<Run>,
    payments: Vec<Payment>,
    /// Highest index that has left the buyer, by channel.
    sent: BTreeMap<BodyId, u32>,
    pub(super) delivered: BTreeSet<BodyId>,
    /// Delivered batches that no stored counter shows as such.
    unconfirmed: BTreeSet<BodyId>,
    /// Batches that were unconfirmed at a crash.
    repeatable: BTreeSet<BodyId>,
    /// Offer and sequence of each chunk that was reported as missing.
    reported: BTreeSet<(BodyId, u64)>,
    /// The number of the last run that has decided to pay, by offer and sequence.
    ordered: BTreeMap<(BodyId, u64), usize>,
    /// The offers that a live run has paid for.
    pub(super) followed: BTreeSet<BodyId>,
    /// Only for a subscription, whose reports also count for later offers: the numbering of each.
    pub(super) numberings: BTreeMap<BodyId, u32>,
    /// The content of each delivered reading, with the batch and the instant of its first delivery.
    contents: BTreeMap<Vec<u8>, (BodyId, usize)>,
    /// The times of all deliveries, without consecutive equal ones.
    instants: Vec<Time>,
    /// Ticks that this run has paid for readings of other batches.
    repeated_ticks: u64,
    pub(super) log: Vec<String>,
}

#[derive(Clone, Copy)]
struct Run {
    offer: BodyId,
    price: u64,
    limit: u64,
    is_live: bool,
    /// Number of instants before the run.
    start: usize,
}

#[derive(Debug)]
struct Payment {
    run: usize,
    time: Time,
    offer: BodyId,
    channel: BodyId,
    chunk: PaidChunk,
    /// Whether the buyer had the readings before this payment.
    was_delivered: bool,
}

impl Payment {
    /// Whether the seller has claimed the payment, or still can.
    fn counts(&self, ledger: &Ledger) -> bool {
        ledger.settled.get(&self.channel).is_none_or(|it| it.claimed >= self.chunk.index)
    }
}

impl Audit {
    pub(super) fn new(exposure: Exposure) -> Self {
        Self { exposure, ..Self::default() }
    }

    pub(super) fn trace(&mut self, line: fmt::Arguments<'_>) {
        self.log.push(line.to_string());
    }

    pub(super) fn begin_run(&mut self, listing: &Listing, order: &Order) {
        self.trace(format_args!("{order:?} at a price of {}", listing.offer.price));
        let limit = match order.selection {
            Selection::Period { quoted, .. } => quoted.min(order.limit).0,
            Selection::Live { .. } => order.limit.0,
        };
        let is_live = matches!(order.selection, Selection::Live { .. });
        let start = self.instants.len();
        self.repeated_ticks = 0;
        self.runs.push(Run {
            start,
            offer: listing.id,
            price: listing.offer.price.0,
            limit,
            is_live,
        });
    }

    pub(super) fn record_crash(&mut self) {
        self.repeatable.append(&mut self.unconfirmed);
        self.repeated_ticks = 0;
    }

    pub(super) fn record_write(&mut self, counter: &Counter) {
        self.unconfirmed.retain(|batch| counter.unkeyed.iter().any(|paid| paid.batch == *batch));
    }

    pub(super) fn record_gaps(&mut self, offer: BodyId, gaps: &[Range<u64>]) {
        self.reported.extend(gaps.iter().cloned().flatten().map(|chunk| (offer, chunk)));
    }

    pub(super) fn record_event(&mut self, event: &Event, ledger: &Ledger) {
        let Run { offer, is_live, .. } = self.run();
        if let Event::Readings { sequence, batch, chunk, .. } = event {
            self.trace(format_args!("Readings of chunk {sequence}"));
            let is_new = self.delivered.insert(*batch);
            assert!(is_new || self.repeatable.remove(batch), "chunk {sequence} is delivered twice");
            self.unconfirmed.insert(*batch);
            if is_new {
                self.record_contents(*batch, chunk.readings());
            }
            return;
        }
        self.trace(format_args!("{event:?}"));
        match *event {
            Event::Gap { from, to } => self.reported.extend((from..to).map(|it| (offer, it))),
            Event::Paid { sequence, .. } => {
                self.ordered.insert((offer, sequence), self.runs.len());
                if is_live {
                    self.followed.insert(offer);
                    let passed =
                        (0..sequence).filter(|it| !self.ordered.contains_key(&(offer, *it)));
                    self.check_accounted(passed, ledger);
                }
            }
            _ => {}
        }
    }

    pub(super) fn record_payment(&mut self, channel: BodyId, chunk: PaidChunk, ledger: &Ledger) {
        if self.payments.iter().any(|known| known.channel == channel && known.chunk == chunk) {
            return;
        }
        // The ticks of a payment that was taken back pay for this chunk instead.
        let first = chunk.index - chunk.ticks;
        self.payments.retain(|known| known.channel != channel || known.chunk.index <= first);
        let offer = self.run().offer;
        // A run also sends the payments that an earlier one has stored.
        let run = self.ordered[&(offer, chunk.sequence)];
        let limit = self.runs[run - 1].limit;
        let was_delivered = self.delivered.contains(&chunk.batch);
        self.payments.push(Payment { time: ledger.now, run, offer, channel, chunk, was_delivered });
        let before = self.cost(offer, ledger);
        let sent = self.sent.entry(channel).or_default();
        *sent = chunk.index.max(*sent);
        let cost = self.cost(offer, ledger);
        assert!(cost <= limit.max(before), "the payments of {cost} exceed the limit of {limit}");
        self.check_exposure(ledger);
    }

    /// Live runs with one limit never lock more than the rest of that limit.
    pub(super) fn check_deposits(&self, ledger: &Ledger) {
        let Run { offer, limit, .. } = self.run();
        if self.runs.iter().all(|run| run.offer != offer || (run.is_live && run.limit == limit)) {
            let settled = ledger.settled.values().filter(|it| it.terms.offer == offer);
            let deposits = ledger.channels_for(offer).map(|it| it.terms.deposit.0);
            let total: u64 = settled.map(|it| it.paid().0).chain(deposits).sum();
            assert!(total <= limit, "payments and deposits of {total} exceed the limit of {limit}");
        }
    }

    /// Each of these chunks of the listed offer is delivered, or reported as missing.
    pub(super) fn check_accounted(&self, chunks: impl Iterator<Item = u64>, ledger: &Ledger) {
        let Some(listing) = ledger.listing(self.run().offer) else { return };
        for chunk in chunks {
            let is_delivered = self.delivered.contains(&ledger.stream[chunk as usize]);
            let alike = self.numberings.iter().filter(|(_, it)| **it == ledger.renumberings);
            let mut offers = alike.map(|(offer, _)| *offer).chain([listing.id]);
            let is_reported = offers.any(|offer| self.reported.contains(&(offer, chunk)));
            assert!(is_delivered || is_reported, "chunk {chunk} is missing without a report");
        }
    }

    /// A chunk is paid once. Only a payment that was reported as lost with its offer can have a
    /// successor, because nothing else would deliver the chunk. Returns the number of those.
    pub(super) fn check_payments(&self, ledger: &Ledger) -> usize {
        let mut repaid = 0;
        let mut last: BTreeMap<BodyId, &Payment> = BTreeMap::new();
        let is_reported = |it: &Payment| self.reported.contains(&(it.offer, it.chunk.sequence));
        for payment in self.payments.iter().filter(|it| it.counts(ledger)) {
            let batch = payment.chunk.batch;
            if let Some(earlier) = last.insert(batch, payment) {
                let was_lost = !payment.was_delivered && is_reported(earlier);
                assert!(was_lost && earlier.offer != payment.offer, "paid twice: {payment:?}");
                repaid += 1;
            }
            let is_delivered = self.delivered.contains(&batch);
            assert!(is_delivered || is_reported(payment), "lost without a report: {payment:?}");
        }
        repaid
    }

    /// A run that has paid for repeated readings ends with a loss.
    pub(super) fn check_end(&mut self, end: &End) {
        let is_loss = matches!(
            end,
            End::Repeated(_) | End::Bought(EndReason::Cheated { .. } | EndReason::Silent { .. })
        );
        assert!(is_loss || self.repeated_ticks == 0, "a second payment is not reported");
        self.repeated_ticks = 0;
    }

    pub(super) fn is_paid(&self, batch: BodyId) -> bool {
        self.payments.iter().any(|payment| payment.chunk.batch == batch)
    }

    /// The payments since `start`, and the rests of all deposits.
    pub(super) fn charged_since(&self, start: Time, ledger: &Ledger) -> u64 {
        let recent = self.payments.iter().filter(|it| it.time >= start && it.counts(ledger));
        let paid = recent.map(|it| self.runs[it.run - 1].price * u64::from(it.chunk.ticks));
        let rests = ledger.open.values().map(|it| it.terms.deposit.0 - self.claimable(it));
        paid.chain(rests).sum()
    }

    /// No buyer can recognise readings in a new batch before it pays. A run loses its exposure.
    fn record_contents(&mut self, batch: BodyId, readings: &[Reading]) {
        self.instants.push(readings[0].time);
        self.instants.dedup();
        let now = self.instants.len();
        let Run { is_live, start, .. } = self.run();
        // A sensor can send equal readings at once, and a period has an accepted price.
        let is_earlier = |instant| instant < now && (is_live || instant < start);
        let mut is_repeat = true;
        for reading in readings {
            let (first, instant) =
                *self.contents.entry(reading.bytes.clone()).or_insert((batch, now));
            is_repeat &= first != batch && is_earlier(instant);
        }
        if is_repeat {
            self.repeated_ticks += readings.len() as u64;
            assert!(
                self.repeated_ticks <= self.exposure_ticks(),
                "a run pays twice again and again"
            );
        }
    }

    fn claimable(&self, channel: &Channel) -> u64 {
        channel.terms.price.0 * u64::from(self.sent.get(&channel.id).copied().unwrap_or(0))
    }

    /// The most that the seller has got or can get for `offer`.
    fn cost(&self, offer: BodyId, ledger: &Ledger) -> u64 {
        let settled = ledger.settled.values().filter(|it| it.terms.offer == offer);
        let open = ledger.channels_for(offer).map(|it| self.claimable(it));
        settled.map(|it| it.paid().0).chain(open).sum()
    }

    /// One run risks its exposure once, over all of its channels.
    fn check_exposure(&self, ledger: &Ledger) {
        let own = self.payments.iter().filter(|it| it.run == self.runs.len() && it.counts(ledger));
        let unanswered = own.filter(|it| !self.delivered.contains(&it.chunk.batch));
        let ticks: u64 = unanswered.map(|it| u64::from(it.chunk.ticks)).sum();
        assert!(ticks <= self.exposure_ticks(), "one run has paid {ticks} ticks without keys");
    }

    fn exposure_ticks(&self) -> u64 {
        match self.exposure {
            Exposure::OneChunk => READINGS_MAX,
            Exposure::AtMost(amount) => amount.0 / self.run().price,
        }
    }

    fn run(&self) -> Run {
        *self.runs.last().unwrap()
    }
}
