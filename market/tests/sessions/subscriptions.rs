//! The planner of a subscription in virtual time, with kills, lost answers and new prices.

use std::{assert_matches, collections::BTreeMap, sync::Arc};

use proptest::{collection::vec, prelude::*};
use weft_core::{codec::Reader, digest::BodyId, market::terms::Unit, time::Time, units::Amount};
use weft_market::{
    store::{MemoryStore, Store as _, SubscriptionRecords, Table, WriteBatch},
    subscription::{
        Action, Backlog, BudgetMonth, Funds, Notice, OfferTerms, Planner, STREAMS_MAX,
        SubscriptionTerms, TaskEnd,
    },
};

const DEPOSIT_MIN: u64 = 100;
const MAX_PRICE: u64 = 3;
const STREAMS: usize = 4;

/// The first seconds of the months from December 2027 to April 2028.
const MONTHS_S: [u64; 5] =
    [1_827_619_200, 1_830_297_600, 1_832_976_000, 1_835_481_600, 1_838_160_000];

#[derive(Clone, Debug)]
enum Step {
    Publish {
        stream: usize,
        ticks: u64,
    },
    List {
        stream: usize,
        price: u64,
    },
    Unlist(usize),
    /// Seconds, each with the bits that decide which tasks advance.
    Run(Vec<u8>),
    /// While it is set, answers are lost and the seller returns no deposit.
    Outage(bool),
    Kill,
    NearMonthEnd,
}

#[derive(Default)]
struct Stream {
    offer: Option<OfferTerms>,
    /// The ticks of each chunk.
    chunks: Vec<u64>,
    bought: usize,
}

/// A seller, a ledger, and the disk and the tasks of a subscriber.
struct World {
    budget: u64,
    now_s: u64,
    streams: [Stream; STREAMS],
    offers: BTreeMap<BodyId, (OfferTerms, Funds)>,
    month: BudgetMonth,
    paid_by_month: [u64; MONTHS_S.len()],
    has_outage: bool,
    planner: Planner,
    tasks: BTreeMap<BodyId, Action>,
    notices: Vec<Notice>,
    channels: usize,
}

fn terms(budget: u64) -> SubscriptionTerms {
    SubscriptionTerms { budget: Amount(budget), max_price: Amount(MAX_PRICE), unit: Unit::Reading }
}

fn offer(number: usize, stream: usize, price: u64) -> OfferTerms {
    let mut id = BodyId::ZERO;
    id.0[..8].copy_from_slice(&(number as u64).to_le_bytes());
    let unit = Some(Unit::Reading);
    OfferTerms { id, stream: stream.to_string(), source: String::new(), price: Amount(price), unit }
}

impl World {
    fn new(budget: u64) -> Self {
        Self {
            budget,
            now_s: MONTHS_S[0],
            streams: Default::default(),
            offers: BTreeMap::new(),
            month: BudgetMonth::default(),
            paid_by_month: Default::default(),
            has_outage: false,
            planner: Planner::new(terms(budget), BudgetMonth::default(), []),
            tasks: BTreeMap::new(),
            notices: Vec::new(),
            channels: 0,
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Publish { stream, ticks } => self.streams[stream].chunks.push(ticks),
            Step::List { stream, price } => {
                let offer = offer(self.offers.len(), stream, price);
                self.offers.insert(offer.id, (offer.clone(), Funds::default()));
                self.streams[stream].offer = Some(offer);
            }
            Step::Unlist(stream) => self.streams[stream].offer = None,
            Step::Run(seconds) => seconds.into_iter().for_each(|bits| self.run_second(bits)),
            Step::Outage(has_outage) => self.has_outage = has_outage,
            Step::Kill => {
                self.tasks.clear();
                self.notices.clear();
                let bought = self.offers.values().cloned();
                self.planner = Planner::new(terms(self.budget), self.month, bought);
            }
            Step::NearMonthEnd => {
                let next = MONTHS_S[(self.month_index() + 1).min(MONTHS_S.len() - 2)];
                self.now_s = self.now_s.max(next - 3);
            }
        }
    }

    fn run(&mut self, seconds: usize) {
        self.apply(Step::Run(vec![u8::MAX; seconds]));
    }

    fn run_second(&mut self, bits: u8) {
        self.now_s += 1;
        let now = Time::from_millis(self.now_s * 1_000);
        if self.now_s.is_multiple_of(5) {
            let listed = Vec::from_iter(self.streams.iter().filter_map(|it| it.offer.clone()));
            self.planner.handle_offers(&listed, Amount(DEPOSIT_MIN));
        }
        self.planner.plan(now).into_iter().for_each(|action| self.start(action));
        for (id, task) in self.tasks.clone() {
            if bits & (1 << self.stream_of(id)) == 0 {
                continue;
            }
            let before = self.locked() + self.paid();
            let end = self.advance(id, &task);
            assert!(self.locked() + self.paid() <= self.budget.max(before));
            let funds = self.offers[&id].1;
            if let Some(end) = end {
                self.tasks.remove(&id);
                self.planner.handle_end(now, id, funds, end);
            } else if bits >= 128 {
                self.planner.handle_funds(now, id, funds);
            }
        }
    }

    fn start(&mut self, action: Action) {
        match action {
            Action::Store(month) => {
                assert_eq!(month.end.as_millis(), MONTHS_S[self.month_index() + 1] * 1_000);
                self.month = month;
                self.notices.retain(|notice| !matches!(notice, Notice::BudgetUsed { .. }));
            }
            Action::Report(notice) => self.notices.push(notice),
            Action::Stop(id) => {
                assert_matches!(self.tasks.insert(id, action), Some(Action::Buy { .. }));
            }
            Action::Probe(id) | Action::Refund(id) | Action::Buy { offer: id, .. } => {
                assert!(self.tasks.insert(id, action).is_none());
                // Two purchases of one stream would pay for the same chunks.
                let purchases = self.tasks.iter().filter(|(other, task)| {
                    self.stream_of(**other) == self.stream_of(id)
                        && matches!(task, Action::Buy { .. } | Action::Stop(_))
                });
                assert!(purchases.count() <= 1);
            }
        }
    }

    fn advance(&mut self, id: BodyId, task: &Action) -> Option<TaskEnd> {
        let month = self.month_index();
        let stream = &mut self.streams[self.stream_of(id)];
        let (offer, funds) = self.offers.get_mut(&id).unwrap();
        let lacking = &stream.chunks[stream.bought..];
        let is_listed = stream.offer.as_ref() == Some(offer);
        match *task {
            Action::Buy { limit, .. }
                if is_listed && funds.locked.0 == 0 && limit.0 - funds.spent.0 >= DEPOSIT_MIN =>
            {
                assert!(offer.price.0 <= MAX_PRICE);
                funds.locked.0 = limit.0 - funds.spent.0;
                self.channels += 1;
                return None;
            }
            _ if self.has_outage => return Some(TaskEnd::Failed),
            Action::Buy { .. } if is_listed && funds.locked.0 > 0 => {
                let cost = lacking.first()? * offer.price.0;
                if cost <= funds.locked.0 {
                    funds.locked.0 -= cost;
                    funds.spent.0 += cost;
                    stream.bought += 1;
                    self.paid_by_month[month] += cost;
                    return None;
                }
            }
            Action::Probe(_) if !lacking.is_empty() => {
                let ticks = lacking.iter().sum();
                return Some(TaskEnd::Backlog(Backlog { first_ticks: lacking[0], ticks }));
            }
            Action::Refund(_) => funds.locked = Amount::ZERO,
            _ => {}
        }
        Some(TaskEnd::Done)
    }

    fn stream_of(&self, id: BodyId) -> usize {
        self.offers[&id].0.stream.parse().unwrap()
    }

    fn month_index(&self) -> usize {
        MONTHS_S.iter().rposition(|start| *start <= self.now_s).unwrap()
    }

    fn paid(&self) -> u64 {
        self.paid_by_month[self.month_index()]
    }

    fn locked(&self) -> u64 {
        self.offers.values().map(|(_, funds)| funds.locked.0).sum()
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..STREAMS, 1..70_u64).prop_map(|(stream, ticks)| Step::Publish { stream, ticks }),
        3 => (0..STREAMS, 1..=MAX_PRICE + 1)
            .prop_map(|(stream, price)| Step::List { stream, price }),
        1 => (0..STREAMS).prop_map(Step::Unlist),
        6 => vec(any::<u8>(), 1..20).prop_map(Step::Run),
        2 => prop::bool::weighted(0.3).prop_map(Step::Outage),
        1 => Just(Step::Kill),
        1 => Just(Step::NearMonthEnd),
    ]
}

proptest! {
    #[test]
    fn the_budget_holds_and_each_chunk_arrives_unless_a_limit_is_reported(
        budget in DEPOSIT_MIN..2_000,
        steps in vec(step(), 0..100),
    ) {
        let mut world = World::new(budget);
        steps.into_iter().for_each(|step| world.apply(step));
        world.has_outage = false;
        world.run(600);
        let charged = world.planner.funds().spent.0;
        prop_assert!(world.paid() <= charged && charged <= budget);
        for Stream { offer, chunks, bought } in &world.streams {
            let Some((offer, ticks)) = offer.clone().zip(chunks.get(*bought)) else { continue };
            if offer.price.0 > MAX_PRICE {
                prop_assert!(world.notices.contains(&Notice::PriceTooHigh(offer)));
                continue;
            }
            prop_assert!(charged + DEPOSIT_MIN.max(ticks * offer.price.0) > budget);
            let is_budget = |notice| matches!(notice, &Notice::BudgetUsed { .. });
            prop_assert!(world.notices.iter().any(is_budget));
        }
        world.planner.close();
        world.run(5);
        prop_assert!(world.planner.has_ended() && world.locked() == 0);
    }
}

fn with_streams(budget: u64) -> World {
    let mut world = World::new(budget);
    (0..STREAMS).for_each(|stream| world.apply(Step::List { stream, price: 1 }));
    world.run(10);
    world
}

#[test]
fn a_busy_stream_gets_the_deposits_of_idle_ones_and_continues_in_the_next_month() {
    let mut world = with_streams(400);
    assert_eq!(world.locked(), 400);
    world.streams[2].chunks = vec![20; 30];
    world.run(100);
    world.apply(Step::Kill);
    world.run(100);
    assert_eq!(world.paid(), 400);
    world.apply(Step::NearMonthEnd);
    world.run(100);
    assert_eq!((world.paid(), world.streams[2].bought), (200, 30));
}

#[test]
fn a_large_budget_needs_few_channels_and_a_lower_one_returns_the_deposits() {
    let mut world = with_streams(1_000_000);
    for _ in 0..1_000 {
        world.apply(Step::Publish { stream: 0, ticks: 10 });
        world.run(2);
    }
    world.apply(Step::Kill);
    world.run(10);
    assert_eq!((world.paid(), world.channels), (10_000, STREAMS + 5));
    world.budget = 10_400;
    world.apply(Step::Kill);
    world.run(10);
    assert_eq!(world.locked(), 400);
}

#[test]
fn the_least_deposits_count_each_stream_with_a_comparable_price_once() {
    let priced_per = |number, unit| OfferTerms { unit, ..offer(number, number, 1) };
    let offers = [
        offer(0, 0, 2),
        offer(1, 0, 3),
        offer(2, 2, MAX_PRICE + 1),
        priced_per(3, Some(Unit::Chunk)),
        priced_per(4, Some(Unit::Bytes24)),
        priced_per(5, None),
    ];
    let check = |budget| terms(budget).check(&offers, Amount(DEPOSIT_MIN));
    assert_eq!(check(199).unwrap_err().needed, Amount(200));
    assert_eq!(check(200), Ok(()));
}

#[test]
fn a_stream_beyond_the_limit_is_reported_and_replaces_none() {
    let offers = Vec::from_iter((0..=STREAMS_MAX).map(|number| offer(number, number, 1)));
    let mut planner = Planner::new(terms(u64::MAX), BudgetMonth::default(), []);
    planner.handle_offers(&offers[1..], Amount(DEPOSIT_MIN));
    planner.plan(Time::ZERO);
    planner.handle_offers(&offers, Amount(DEPOSIT_MIN));
    let notice = Notice::TooManyStreams(offers[0].clone());
    assert_eq!(planner.plan(Time::ZERO), [Action::Report(notice)]);
}

#[test]
fn lost_payments_under_ever_new_names_end_at_a_tenth_of_the_budget() {
    let mut planner = Planner::new(terms(1_000), BudgetMonth::default(), []);
    let mut purchases = 0;
    for number in 0..20 {
        planner.handle_offers(&[offer(number, number, 1)], Amount(DEPOSIT_MIN));
        for _ in 0..4 {
            for action in planner.plan(Time::ZERO) {
                let mut funds = Funds::default();
                let id = match action {
                    Action::Probe(id) => id,
                    Action::Buy { offer, limit } => {
                        purchases += 1;
                        funds.locked = limit;
                        funds.exposed = Amount(40);
                        offer
                    }
                    Action::Refund(id) => {
                        funds.spent = Amount(40);
                        id
                    }
                    _ => continue,
                };
                planner.handle_end(Time::ZERO, id, funds, TaskEnd::Done);
            }
        }
    }
    assert_eq!(purchases, 4);
}

/// The sample has the keys and values of a subscription whose stream has had two prices.
#[test]
fn the_sample_of_a_subscription_is_read() {
    let mut sample =
        Reader::new(include_bytes!("../../../testing/compat/files/subscription.records"));
    let mut batch = WriteBatch::default();
    while let Ok(key) = sample.blob("key", 128) {
        batch.put(Table::Single, key, sample.blob("value", 512).unwrap().to_vec());
    }
    let store = Arc::new(MemoryStore::default());
    store.write(&batch).unwrap();
    let records = SubscriptionRecords::new(store);
    let state = records.state().unwrap().unwrap();
    assert_eq!(state.since.as_millis(), MONTHS_S[0] * 1_000);
    assert_eq!(state.month.end.as_millis(), MONTHS_S[2] * 1_000);
    assert_eq!(state.month.spent_before, Amount(700));
    let first = records.offers().unwrap().remove(0);
    records.put_offer(&first).unwrap();
    records.put_offer(&first).unwrap();
    let offers = records.offers_of_stream(&first).unwrap();
    assert!(offers.iter().map(|listing| listing.offer.price.0).eq([2, 3, 2]));
}
