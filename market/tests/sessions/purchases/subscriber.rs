//! A subscription: the real planner starts the purchases and refunds, over several months.

use std::collections::BTreeMap;

use weft_core::{
    digest::BodyId,
    market::{objects::Listing, terms::Unit},
    time::{Span, Time},
    units::Amount,
};
use weft_market::{
    purchase::{End, Goal, Order, Selection},
    subscription::{
        Action, Backlog, BudgetMonth, Funds, OfferTerms, Planner, SubscriptionTerms, TaskEnd,
    },
};

use super::{
    TURNS,
    history::{History, PRICE_MAX},
    ledger::DEPOSIT_MIN,
    run_seeds,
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

#[test]
fn a_subscription_stays_within_its_monthly_budget() {
    run_seeds(30, &["BudgetUsed", "PriceTooHigh", "Readings of chunk 40"], |history| {
        // New numbers concern the search for held chunks, which `commands` covers.
        if history.renumbers() {
            return history;
        }
        let mut subscriber = Subscriber::new(history);
        (0..TURNS).for_each(|_| subscriber.take_turn());
        let History { sale, client, .. } = &mut subscriber.history;
        subscriber.bought.keys().for_each(|offer| client.report_missing(*offer));
        client.audit.check_payments(&sale.ledger);
        subscriber.history
    });
}

impl Subscriber {
    fn new(mut history: History) -> Self {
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

    fn take_turn(&mut self) {
        if self.history.disturb() {
            let bought = self.bought.values().map(|it| (terms_of(it), self.funds(it.id)));
            self.planner = Planner::new(self.terms, self.month, bought);
            self.task = None;
        }
        if self.history.dice.one_in(100) {
            self.history.wait(Span::from_secs(15 * 24 * 3_600));
        }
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
                client.start_hold(listing);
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
            (Some(End::Held(_)), Some(limit)) => {
                let selection = Selection::Live { from: Some(0) };
                let order = Order { selection, limit, readings: None, has_one_channel: false };
                client.start(&self.bought[&offer], Goal::Buy(order));
            }
            (Some(End::Failed), _) => self.end_task(offer, TaskEnd::Failed),
            (Some(_), _) => {
                client.survey(offer, &sale.ledger);
                self.end_task(offer, TaskEnd::Done);
            }
        }
    }

    fn end_task(&mut self, offer: BodyId, end: TaskEnd) {
        self.task = None;
        self.planner.handle_end(self.history.sale.ledger.now, offer, self.funds(offer), end);
    }

    fn probe(&self, offer: BodyId) -> TaskEnd {
        let next = self.history.client.records.first_unbought(&offer, 0).unwrap();
        let chunks = self.history.sale.directory.chunks.range(next..);
        let ticks = chunks.map(|(_, (listed, _))| u64::from(listed.ticks));
        let Some(first_ticks) = ticks.clone().next() else { return TaskEnd::Done };
        TaskEnd::Backlog(Backlog { first_ticks, ticks: ticks.sum() })
    }

    fn funds(&self, offer: BodyId) -> Funds {
        let records = &self.history.client.records;
        let mut funds = Funds { spent: records.spent(&offer).unwrap(), locked: Amount::ZERO };
        for purchase in records.purchases().unwrap() {
            let Some(terms) = purchase.terms().filter(|it| it.offer == offer) else { continue };
            let ticks = records.counter(&purchase.channel()).unwrap().keyed();
            let paid = terms.price.0 * u64::from(ticks);
            funds.spent.0 += paid;
            funds.locked.0 += terms.deposit.0 - paid;
        }
        funds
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
