//! A subscription: the real planner starts the purchases and refunds, over several months.

use std::{collections::BTreeMap, slice};

use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    market::{objects::Listing, terms::Unit},
    time::{Span, Time},
    units::Amount,
};
use weft_market::{
    purchase::{
        ChunkSet, End, Goal, Held, Omission, OmissionCause, Order, Predecessor, RepeatGuard,
        Selection, Subscribed,
    },
    subscription::{
        Action, Backlog, BudgetMonth, Funds, OfferTerms, Planner, SubscriptionTerms, TaskEnd,
    },
};

use super::{
    TURNS,
    history::{History, PRICE_MAX},
    ledger::DEPOSIT_MIN,
    run_seeds,
    sale::{EPOCH, Fraud, minute},
};

struct Subscriber {
    history: History,
    terms: SubscriptionTerms,
    planner: Planner,
    /// The stored month, and the time at which the planner began it.
    month: BudgetMonth,
    month_start: Time,
    /// The stored offers.
    bought: BTreeMap<BodyId, Listing>,
    /// The offer of the running task, and the limit if that task is a purchase.
    task: Option<(BodyId, Option<Amount>)>,
}

/// Parts of the log that the default seeds must reach.
const SITUATIONS: &[&str] = &[
    "BudgetUsed",
    "PriceTooHigh",
    "Readings of chunk 40",
    "OfferChanged",
    "NotNewer",
    "Repeated(",
];

#[test]
fn a_subscription_misses_no_reading_silently_and_stays_within_its_monthly_budget() {
    run_seeds(60, SITUATIONS, |history| {
        let mut subscriber = Subscriber::new(history);
        for _ in 0..TURNS {
            if subscriber.history.dice.one_in(100) {
                subscriber.history.wait(Span::from_secs(15 * 24 * 3_600));
            }
            subscriber.take_turn();
        }
        // Only the latest purchase can still wait for keys, or have gaps to report.
        let latest = subscriber.latest_with_position();
        let History { sale, client, .. } = &mut subscriber.history;
        latest.into_iter().for_each(|offer| client.report_missing(offer));
        let repaid = client.audit.check_payments(&sale.ledger);
        assert!(repaid == 0 || !subscriber.history.is_ordinary(), "a lost chunk is paid again");
        subscriber.check_selection();
        subscriber.history
    });
}

#[test]
fn a_seller_that_ends_each_offer_instead_of_sending_a_key_is_paid_twice_per_month() {
    for seed in 0..4 {
        let mut subscriber =
            Subscriber::with_ample_terms(History::with_fraud(seed, Fraud::TakesAndUnlists));
        for month in 1..=2 {
            (0..TURNS).for_each(|_| subscriber.take_turn());
            let History { sale, client, .. } = &subscriber.history;
            assert_eq!(sale.ledger.settled.values().filter(|it| it.claimed > 0).count(), 2 * month);
            assert_eq!(
                client.audit.log.iter().filter(|it| it.contains("Suspended")).count(),
                month
            );
            subscriber.history.wait(Span::from_secs(31 * 24 * 3_600));
        }
    }
}

#[test]
fn a_restored_subscription_buys_nothing_that_its_newer_copy_can_have_bought() {
    let mut history = History::new(0);
    let History { sale, client, .. } = &mut history;
    (0..5).for_each(|_| sale.publish(1));
    let predecessor = Predecessor {
        since: Time::ZERO,
        next: 0,
        is_outdated: true,
        missing: ChunkSet::default(),
        index: None,
        kept: Vec::new(),
    };
    client.start_hold(sale.ledger.listed.as_ref().unwrap(), Some(Subscribed::After(predecessor)));
    while client.take_turn(sale).is_none() {}
    assert_eq!(client.held.start, 5);
    assert_eq!(
        client.held.omissions(5),
        [Omission { chunks: 0..5, cause: OmissionCause::NewerCopy }]
    );
}

#[test]
fn a_history_that_is_sealed_again_from_chunk_0_costs_nothing_and_newer_readings_arrive() {
    let mut subscriber = Subscriber::with_ample_terms(History::new(0));
    let mut run_after = |change: fn(&mut History)| {
        change(&mut subscriber.history);
        (0..TURNS).for_each(|_| subscriber.take_calm_turn());
        subscriber.history.client.audit.delivered.len()
    };
    assert_eq!(run_after(|it| (0..6).for_each(|_| it.sale.publish(3))), 6);
    // The last bought chunk is not the one with the latest time.
    assert_eq!(run_after(|it| it.sale.publish_at(EPOCH + Span::from_secs(1), 3)), 7);
    assert_eq!(run_after(History::renumber), 7);
    for _ in 0..2 {
        assert_eq!(run_after(|it| it.sale.seal_again(7)), 7);
    }
    assert_eq!(run_after(|it| (0..2).for_each(|_| it.sale.publish(3))), 9);
}

#[test]
fn a_time_in_the_future_neither_buys_the_history_nor_stops_the_stream_after_a_repeat() {
    let mut subscriber = Subscriber::with_ample_terms(History::new(0));
    let mut run_after = |change: fn(&mut History)| {
        change(&mut subscriber.history);
        (0..TURNS).for_each(|_| subscriber.take_calm_turn());
        subscriber.history.client.audit.delivered.len()
    };
    let history_after_a_wrong_time = |it: &mut History| {
        it.sale.publish_at(minute(120), 1);
        (1..30)
            .for_each(|hours| it.sale.publish_at(EPOCH.before(Span::from_secs(3_600 * hours)), 1));
    };
    assert_eq!(run_after(history_after_a_wrong_time), 1);
    assert_eq!(run_after(|it| (0..2).for_each(|_| it.sale.publish(1))), 3);
    // The buyer pays for the first repeat, and passes the second one.
    assert_eq!(run_after(|it| it.sale.seal_again(2)), 4);
    assert_eq!(run_after(|it| it.sale.publish_at(minute(5), 1)), 5);
    assert_eq!(run_after(|it| it.sale.publish(1)), 6);
}

impl Subscriber {
    fn new(mut history: History) -> Self {
        history.client.since = EPOCH;
        let budget = Amount(DEPOSIT_MIN.0 + history.dice.below(120));
        let terms =
            SubscriptionTerms { budget, max_price: Amount(PRICE_MAX - 1), unit: Unit::Reading };
        let month = BudgetMonth::default();
        Self {
            history,
            terms,
            planner: Planner::new(terms, month, []),
            month,
            month_start: Time::ZERO,
            bought: BTreeMap::new(),
            task: None,
        }
    }

    fn with_ample_terms(history: History) -> Self {
        let mut subscriber = Self::new(history);
        subscriber.terms.budget = Amount(10_000);
        subscriber.terms.max_price = Amount(PRICE_MAX);
        subscriber.restart();
        subscriber
    }

    /// An ordinary history buys each chunk since the start up to its position, and no earlier one.
    fn check_selection(&self) {
        if !self.history.is_ordinary() {
            return;
        }
        let History { sale, client, .. } = &self.history;
        let paid = Vec::from_iter(sale.ledger.stream.iter().map(|it| client.audit.is_paid(*it)));
        let end = paid.iter().rposition(|is_paid| *is_paid).unwrap_or(0);
        for (sequence, (chunk, is_paid)) in sale.sealed.iter().zip(paid).enumerate() {
            let time = chunk.readings()[0].time;
            let is_early = time + Span::from_secs(60) < EPOCH;
            assert!(!is_paid || !is_early, "chunk {sequence} is older than the subscription");
            assert!(is_paid || time < EPOCH || sequence >= end, "chunk {sequence} is passed");
        }
    }

    fn restart(&mut self) {
        let bought = self.bought.values().map(|it| (terms_of(it), self.funds(it.id)));
        self.planner = Planner::new(self.terms, self.month, bought);
        self.task = None;
    }

    fn take_turn(&mut self) {
        if self.history.disturb() {
            self.restart();
        }
        self.take_calm_turn();
    }

    fn take_calm_turn(&mut self) {
        self.history.advance();
        let ledger = &self.history.sale.ledger;
        self.planner.handle_offers(ledger.listed.as_ref().map(terms_of).as_slice(), DEPOSIT_MIN);
        for action in self.planner.plan(ledger.now) {
            self.perform(action);
        }
        self.run_task();
        let History { sale, client, .. } = &self.history;
        let charged = client.audit.charged_since(self.month_start, &sale.ledger);
        assert!(charged <= self.terms.budget.0, "the month has paid and locked {charged}");
    }

    fn perform(&mut self, action: Action) {
        let History { sale, client, .. } = &mut self.history;
        client.audit.trace(format_args!("{action:?}"));
        match action {
            Action::Store(month) => {
                assert!(sale.ledger.now >= self.month.end, "a month ends early");
                self.month = month;
                self.month_start = sale.ledger.now;
            }
            Action::Probe(offer) => self.end_task(offer, self.probe(offer)),
            Action::Buy { offer, limit } => {
                let listing = sale.ledger.listing(offer).unwrap();
                assert!(listing.offer.price <= self.terms.max_price);
                self.bought.insert(offer, listing.clone());
                self.task = Some((offer, Some(limit)));
                client.audit.numberings.insert(offer, sale.ledger.renumberings);
                let subscribed = self.progress(offer);
                self.history.client.start_hold(&self.bought[&offer], Some(subscribed));
            }
            Action::Stop(_) => client.stop(sale),
            Action::Refund(offer) => {
                self.task = Some((offer, None));
                client.start(&self.bought[&offer], Goal::Refund { only: None });
            }
            Action::Report(_) => {}
        }
    }

    fn run_task(&mut self) {
        let Some((offer, limit)) = self.task else { return };
        let History { sale, client, .. } = &mut self.history;
        let now = sale.ledger.now;
        match (client.take_turn(sale), limit) {
            (None, _) => self.planner.handle_funds(now, offer, self.funds(offer)),
            (Some(End::Held(held)), _) if held.is_waiting => self.end_task(offer, TaskEnd::Failed),
            (Some(End::Held(held)), Some(limit)) => self.buy(offer, *held, limit),
            (Some(End::Repeated(_)), _) => self.end_task(offer, TaskEnd::Repeated),
            (Some(End::Failed), _) => self.end_task(offer, TaskEnd::Failed),
            (Some(_), Some(_)) => self.end_task(offer, TaskEnd::Done),
            (Some(_), None) => {
                client.survey(offer, &sale.ledger);
                self.end_task(offer, TaskEnd::Done);
            }
        }
    }

    fn buy(&mut self, offer: BodyId, held: Held, limit: Amount) {
        let predecessor = self.latest_with_position();
        let is_ordinary = self.history.is_ordinary();
        let History { sale, client, .. } = &mut self.history;
        let is_early = |chunk: u64| sale.sealed[chunk as usize].readings()[0].time < EPOCH;
        for omission in held.omissions(held.start) {
            let is_earlier = omission.cause == OmissionCause::OfferChanged;
            let is_lost = is_earlier || omission.cause == OmissionCause::GivenUp;
            let is_needed = is_lost || !is_ordinary || omission.chunks.clone().all(is_early);
            assert!(is_needed, "a report without need: {omission}");
            let subject = if is_earlier { predecessor.unwrap() } else { offer };
            client.audit.record_gaps(subject, &[omission.chunks]);
        }
        if predecessor.is_none() {
            // The subscription begins with the chunks that are for sale.
            assert!(
                !is_ordinary || (0..held.start).all(is_early),
                "the subscription begins too late"
            );
            client.audit.record_gaps(offer, slice::from_ref(&(0..held.start)));
        }
        // A stream that begins by time owes no report of what was measured before its start.
        let passed = sale.directory.chunks.range(..held.start);
        for (sequence, _) in passed.filter(|(_, (listed, _))| listed.last < EPOCH) {
            client.audit.record_gaps(offer, slice::from_ref(&(*sequence..sequence + 1)));
        }
        client.store.put_offer(&self.bought[&offer]).unwrap();
        let selection =
            Selection::Live { from: client.store.first_chunk(offer, held.start).unwrap() };
        // TypeScript carries the guard as bytes.
        let guard = RepeatGuard::from_bytes(&held.guard.to_bytes()).unwrap();
        let order = Order { selection, limit, readings: None, has_one_channel: false, guard };
        client.start(&self.bought[&offer], Goal::Buy(order));
    }

    fn progress(&self, offer: BodyId) -> Subscribed {
        let client = &self.history.client;
        let others = || client.files.keys().filter(|id| **id != offer);
        let index_of = |listing: &Listing| others().position(|id| *id == listing.id);
        client
            .store
            .progress(self.history.sale.ledger.listing(offer).unwrap(), EPOCH, index_of)
            .unwrap()
    }

    fn latest_with_position(&self) -> Option<BodyId> {
        let store = &self.history.client.store;
        self.bought.keys().copied().rfind(|id| store.of_offer(*id).position(id).unwrap().is_some())
    }

    fn end_task(&mut self, offer: BodyId, end: TaskEnd) {
        self.task = None;
        self.planner.handle_end(self.history.sale.ledger.now, offer, self.funds(offer), end);
    }

    fn probe(&self, offer: BodyId) -> TaskEnd {
        let next = match self.progress(offer) {
            Subscribed::At(next) => next,
            Subscribed::Since(_) | Subscribed::After(_) => 0,
        };
        let chunks = self.history.sale.directory.chunks.range(next..);
        let ticks = chunks.map(|(_, (listed, _))| u64::from(listed.ticks));
        let Some(first_ticks) = ticks.clone().next() else { return TaskEnd::Done };
        TaskEnd::Backlog(Backlog { first_ticks, ticks: ticks.sum() })
    }

    fn funds(&self, offer: BodyId) -> Funds {
        self.history.client.store.funds(offer).unwrap()
    }
}

fn terms_of(listing: &Listing) -> OfferTerms {
    OfferTerms {
        id: listing.id,
        stream: listing.offer.stream.as_str().to_owned(),
        source: String::new(),
        price: listing.offer.price,
        unit: Some(listing.offer.unit),
    }
}
