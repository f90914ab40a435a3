//! Driver of the purchase machine in a trade: answers its steps from the buyer's node and disk.
//!
//! A step that the node cannot answer yet stays pending, and is tried again with each step of time.

use std::{sync::Arc, time::Duration};

use weft_core::{
    digest::BodyId,
    market::{
        chain::{PayChain, Salt},
        objects::Channel,
    },
    outcome::Outcome,
    time::Time,
    units::Amount,
};
use weft_market::{
    buyer::{self, Buyer, Counter, Event, PurchaseOptions},
    frame::PeriodRequest,
    purchase::{Answer, Goal, Order, PurchaseMachine, RepeatGuard, Selection, SessionPlan, Step},
    store::Purchase,
};

use super::{
    Trade,
    trade::{BUYER, LENGTH, SECRET, open},
};

pub(super) const IN_MEMORY: &str = "a store in memory does not fail";

/// The state of a running purchase, which a crash loses.
pub(super) struct RunningPurchase {
    pub(super) machine: PurchaseMachine,
    open: Vec<Channel>,
    /// Start of the pending step.
    since: Option<Time>,
    pub(super) has_ended: bool,
}

impl RunningPurchase {
    pub(super) fn new(limit: Amount) -> Self {
        let selection = Selection::Live { from: None };
        // A trade has one offer, whose seller seals each reading once.
        let guard = RepeatGuard::default();
        let order = Order { selection, limit, guard, readings: None, has_one_channel: false };
        let machine = PurchaseMachine::new(Goal::Buy(order));
        Self { machine, open: Vec::new(), since: None, has_ended: false }
    }
}

impl Trade {
    /// Performs steps until one has to wait.
    pub(super) fn drive_purchase(&mut self) {
        if self.buyer.is_some() && self.exchange.view(BUYER).settlement(&self.channel).is_some() {
            self.tell_buyer(buyer::Input::Channel(None));
        }
        let Some(mut purchase) = self.purchase.take() else { return };
        while let Some(answer) = self.perform(&mut purchase) {
            purchase.since = None;
            purchase.machine.handle(answer);
        }
        self.purchase = Some(purchase);
    }

    /// Stores a channel whose opening is posted.
    pub(super) fn store_channel(&self, id: &BodyId, first: u64) {
        let sealed = self.exchange.sealed(id).expect("the opening is posted").clone();
        let purchase = Purchase { secret: SECRET, sealed };
        self.records.put(&purchase, &Counter::starting_at(first)).expect(IN_MEMORY);
    }

    fn perform(&mut self, purchase: &mut RunningPurchase) -> Option<Answer> {
        let now = self.exchange.world.now();
        let is_new = purchase.since.is_none();
        let lasted =
            Duration::from_millis(now.since(*purchase.since.get_or_insert(now)).as_millis());
        let offer = self.listing.id;
        match purchase.machine.next_step() {
            Step::Open { .. } if !self.renews => {
                let cause = "the trade has one channel".to_owned();
                return Some(Answer::Failed { cause, is_transient: false });
            }
            Step::Open { deposit, first } if is_new => {
                self.open_channel(deposit, first);
                return None;
            }
            Step::Open { .. } | Step::Survey => purchase.open = self.survey()?,
            Step::Read => {}
            Step::Write(change) => self.records.apply(&offer, change).expect(IN_MEMORY),
            Step::Report(gaps) => {
                self.events.extend(gaps.iter().map(|it| Event::Gap { from: it.start, to: it.end }));
                self.records.forget_gaps(&offer).expect(IN_MEMORY);
            }
            Step::Session(plan) if is_new => {
                let channel = purchase.open.iter().find(|channel| channel.id == plan.channel)?;
                self.start_session(channel.clone(), *plan);
                return None;
            }
            Step::Session(_) if self.is_session_over && self.buyer_writes.is_empty() => {
                self.drop_session();
                return Some(Answer::SessionOver { lasted });
            }
            Step::Session(_) => return None,
            Step::Pause { time, .. } => return (lasted >= time).then_some(Answer::Resumed),
            Step::End(_) => {
                purchase.has_ended = true;
                return None;
            }
            step => return self.inquire(step),
        }
        Some(Answer::Records(self.records.view(&offer, &purchase.open).expect(IN_MEMORY)))
    }

    /// Answers a question to the node or the seller.
    fn inquire(&self, step: Step) -> Option<Answer> {
        let is_reachable = self.seller_home.is_awake && self.is_link_open();
        let seller = if is_reachable { self.seller.as_ref() } else { None };
        let mut request = PeriodRequest::all(self.listing.id);
        Some(match step {
            // The offer outlasts each trade, and the exchange prunes no batch.
            Step::Offer => Answer::Offer(Some(self.listing.offer.price)),
            Step::Provable(from) => Answer::Provable(from),
            Step::DepositMin => Answer::DepositMin(self.exchange.world.genesis().params.dust),
            // Without extensions, short channels end within a simulation.
            Step::Extend(_) => Answer::Whether(true),
            Step::Stock => Answer::Stock(seller?.quote_period(&request).chunks),
            Step::Run { times, chunks } => {
                request.times = times;
                request.chunks = chunks;
                Answer::Run(seller?.quote_period(&request))
            }
            step => unreachable!("a live purchase has the step {step:?}"),
        })
    }

    /// Settles the ended channels, and returns the open ones once the node knows all of them.
    fn survey(&self) -> Option<Vec<Channel>> {
        let view = self.exchange.view(BUYER);
        let mut stored = self.records.purchases().expect(IN_MEMORY);
        stored.sort_by_key(|purchase| purchase.sealed.body.sequence);
        let mut open = Vec::new();
        for purchase in stored {
            let id = purchase.channel();
            let claimed = view.settlement(&id).map(|settlement| settlement.channel.claimed);
            let is_refused = self.exchange.outcome(&id).is_some_and(|it| it != Outcome::Applied);
            if claimed.is_some() || is_refused {
                self.records.forget_claimed(&purchase, claimed).expect(IN_MEMORY);
            } else {
                open.push(view.channel(&id)?);
            }
        }
        Some(open)
    }

    fn open_channel(&mut self, deposit: Amount, first: u64) {
        let mut salt = Salt([0; 28]);
        salt.0[..8].copy_from_slice(&self.exchange.world.now().as_millis().to_le_bytes());
        let chain = PayChain::new(salt, SECRET, LENGTH).expect("a valid chain length");
        let expiry = self.exchange.view(BUYER).time() + self.lasting;
        let id = self.exchange.post(BUYER, open(&self.listing, &chain, deposit, expiry));
        self.store_channel(&id, first);
    }

    fn start_session(&mut self, channel: Channel, plan: SessionPlan) {
        if channel.id != self.channel {
            // The stakes are those of the channel in use.
            self.channel = channel.id;
            self.chain = PayChain::new(channel.terms.salt, SECRET, LENGTH).expect("a valid length");
            self.kept = plan.counter.clone();
            self.sent = 0;
            self.opened_before = self.opened_ticks.values().sum();
            self.is_settled = false;
        }
        let wanted = PurchaseOptions {
            spend_max: Some(plan.spend_max),
            ..PurchaseOptions::new(self.listing.clone())
        };
        let network = self.exchange.world.genesis().network();
        let settings = buyer::Settings { network, channel, wanted };
        let key = Arc::new(self.exchange.key(BUYER).clone());
        let buyer = self.buyer.insert(Buyer::new(settings, self.chain.clone(), key, plan.counter));
        buyer.restore_released(plan.released);
        buyer.stop_before(plan.stop_before.unwrap_or(u64::MAX));
        self.is_session_over = false;
        self.redial = Some(self.exchange.world.now());
    }
}
