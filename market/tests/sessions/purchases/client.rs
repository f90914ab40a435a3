//! The buyer's side: drives the real machine and the real [`Buyer`] over real records.
//!
//! Each turn performs one step or one write, so a crash can fall between any two of them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use weft_core::{
    digest::{BodyId, Salt},
    keys::Sign as _,
    market::{
        batch::Reading,
        chain::PayChain,
        objects::{Channel, Listing},
    },
    time::{Span, Time},
    tx::{Body, ChannelOpen, CommitRef, Payload, Seal, SealedBody},
    units::{Amount, Sequence},
};
use weft_market::{
    buyer::{Buyer, Counter, Event, Exposure, Input, Out, PurchaseOptions, Settings, Ticket},
    frame::ToSeller,
    purchase::{
        Answer, ChunkMark, End, Goal, Held, Holdings, PurchaseMachine, SessionPlan, Step,
        Subscribed,
    },
    store::{BuyerRecords, MemoryStore, Purchase, SubscriptionRecords},
};

use super::{
    KEY,
    audit::Audit,
    ledger::{DEPOSIT_MIN, Ledger},
    sale::{EXPORTER, Sale},
};
use crate::world::NETWORK;

const LIFETIME: Span = Span::from_secs(24 * 3_600);
const SECRET: [u8; 32] = [3; 32];

/// A chunk in the file of an offer.
pub(super) struct KeptChunk {
    pub(super) sequence: u64,
    pub(super) batch: BodyId,
    pub(super) readings: Vec<Reading>,
}

pub(super) struct Client {
    pub(super) store: SubscriptionRecords,
    /// The result of the last search.
    pub(super) held: Held,
    pub(super) files: BTreeMap<BodyId, Vec<KeptChunk>>,
    pub(super) audit: Audit,
    /// Whether the next request to the node takes effect, but loses its answer.
    pub(super) loses_answer: bool,
    /// The start of a subscription.
    pub(super) since: Time,
    exposure: Exposure,
    process: Option<Process>,
}

/// The state that a crash loses.
struct Process {
    machine: PurchaseMachine,
    listing: Listing,
    open: Vec<Channel>,
    pause_end: Option<Time>,
    session: Option<Session>,
}

struct Session {
    buyer: Buyer,
    channel: BodyId,
    start: Time,
    write: Option<(Ticket, Counter)>,
    /// Time of the next connection; `None` during one.
    redial: Option<Time>,
    has_ended: bool,
}

impl Client {
    pub(super) fn new(exposure: Exposure) -> Self {
        Self {
            store: SubscriptionRecords::new(Arc::new(MemoryStore::default())),
            held: Held::default(),
            files: BTreeMap::new(),
            audit: Audit::new(exposure),
            loses_answer: false,
            since: Time::ZERO,
            exposure,
            process: None,
        }
    }

    pub(super) fn start(&mut self, listing: &Listing, goal: Goal) {
        if let Goal::Buy(order) = &goal {
            self.audit.begin_run(listing, order);
        }
        self.process = Some(Process {
            machine: PurchaseMachine::new(goal),
            listing: listing.clone(),
            open: Vec::new(),
            pause_end: None,
            session: None,
        });
    }

    /// Starts the search for held chunks, with which each command begins.
    pub(super) fn start_hold(&mut self, listing: &Listing, subscribed: Option<Subscribed>) {
        let since = subscribed.as_ref().map(|_| self.since);
        let mut holdings = since.map_or_else(Holdings::default, Holdings::of_subscription);
        holdings.subscribed = subscribed;
        for (offer, file) in self.other_files(listing.id).enumerate() {
            file.iter()
                .for_each(|it| holdings.add_other(offer, it.sequence, it.batch, &it.readings));
        }
        for chunk in self.files.get(&listing.id).into_iter().flatten() {
            holdings.add_own(chunk.batch, &chunk.readings);
        }
        self.start(listing, Goal::Hold(holdings));
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.process.is_none()
    }

    pub(super) fn crash(&mut self, sale: &mut Sale) {
        self.process = None;
        self.audit.record_crash();
        sale.cut();
    }

    pub(super) fn stop(&mut self, sale: &mut Sale) {
        let Some(mut process) = self.process.take() else { return };
        process.machine.stop();
        self.handle(&mut process, Input::Stop, sale);
        self.process = Some(process);
    }

    /// Returns the end of the machine, in the turn in which it ends.
    pub(super) fn take_turn(&mut self, sale: &mut Sale) -> Option<End> {
        let mut process = self.process.take()?;
        let now = sale.ledger.now;
        let answer = match process.machine.next_step() {
            Step::End(end) => {
                self.audit.trace(format_args!("{end:?}"));
                self.audit.check_end(&end);
                if let End::Held(held) = &end {
                    self.held.clone_from(held);
                }
                return Some(end);
            }
            Step::Session(plan) => self.run_session(&mut process, *plan, sale),
            Step::Pause { time, .. } => {
                process.pause_end.get_or_insert(now + Span::from_millis(time.as_millis() as u64));
                process.pause_end.take_if(|end| *end <= now).map(|_| Answer::Resumed)
            }
            step => {
                self.audit.trace(format_args!("{step:?}"));
                let is_for_node = matches!(step, Step::Offer | Step::Survey | Step::Open { .. });
                let answer = self.perform(&mut process, step, sale);
                let is_lost = is_for_node && std::mem::take(&mut self.loses_answer);
                Some(if is_lost { no_answer() } else { answer })
            }
        };
        if let Some(answer) = answer {
            process.machine.handle(answer);
        }
        self.process = Some(process);
        None
    }

    /// Settles the stored channels of `offer` that have ended, and returns the other ones.
    pub(super) fn survey(&self, offer: BodyId, ledger: &Ledger) -> Vec<Channel> {
        let mut stored = self.records(offer).purchases().unwrap();
        stored.sort_by_key(|purchase| purchase.terms().unwrap().expiry);
        let mut open = Vec::new();
        for purchase in stored {
            let id = purchase.channel();
            match ledger.open.get(&id) {
                Some(channel) => open.push(channel.clone()),
                None => {
                    self.records(offer).forget_claimed(&purchase, ledger.settled_ticks(id)).unwrap()
                }
            }
        }
        open.sort_by_key(|channel| channel.terms.expiry);
        open
    }

    /// Reports the chunks that an ended offer leaves missing.
    pub(super) fn report_missing(&mut self, offer: BodyId) {
        self.audit.record_gaps(offer, self.records(offer).missing(&offer).unwrap().ranges());
    }

    fn records(&self, offer: BodyId) -> BuyerRecords {
        self.store.of_offer(offer).holding(self.held.chunks.ranges().to_vec())
    }

    fn other_files(&self, offer: BodyId) -> impl Iterator<Item = &Vec<KeptChunk>> {
        self.files.iter().filter(move |(id, _)| **id != offer).map(|(_, file)| file)
    }

    fn perform(&mut self, process: &mut Process, step: Step, sale: &mut Sale) -> Answer {
        let offer = process.listing.id;
        match step {
            Step::Survey => process.open = self.survey(offer, &sale.ledger),
            Step::Read => {}
            Step::Write(change) => self.records(offer).apply(&offer, change).unwrap(),
            Step::Report(gaps) => {
                self.audit.record_gaps(offer, &gaps);
                self.records(offer).forget_gaps(&offer).unwrap();
            }
            Step::Open { .. } if sale.ledger.listing(offer).is_none() => return no_answer(),
            Step::Open { deposit, first } => {
                process.open.push(self.open_channel(deposit, first, &mut sale.ledger));
            }
            step => return self.inquire(&mut process.listing, step, sale),
        }
        Answer::Records(self.records(offer).view(&offer, &process.open).unwrap())
    }

    /// Performs a step that changes no records.
    fn inquire(&self, listing: &mut Listing, step: Step, sale: &mut Sale) -> Answer {
        let answers = sale.answers(listing);
        let ledger = &mut sale.ledger;
        match step {
            Step::Offer => {
                let Some(listed) = ledger.listing(listing.id) else { return Answer::Offer(None) };
                listing.clone_from(listed);
                Answer::Offer(Some(listed.offer.price))
            }
            Step::DepositMin => Answer::DepositMin(DEPOSIT_MIN),
            Step::Deposits => {
                Answer::Deposits(ledger.channels_for(listing.id).map(|it| it.id).collect())
            }
            Step::Stock | Step::Run { .. } | Step::Provable(_) | Step::BatchOf(_) if !answers => {
                no_answer()
            }
            Step::IsRecorded(chunk) => Answer::Whether(sale.erased.contains(&chunk)),
            Step::BatchOf(chunk) => {
                Answer::Batch(sale.directory.chunks.get(&chunk).map(|(listed, _)| listed.batch))
            }
            Step::Stock => Answer::Stock(sale.stated_stock()),
            Step::Run { times, chunks } => Answer::Run(sale.quote(times, chunks)),
            Step::Provable(from) => Answer::Provable(ledger.first_provable(from)),
            Step::Kept { offer, sequence } => {
                let file = self.other_files(listing.id).nth(offer).unwrap();
                let chunk = file.iter().find(|chunk| chunk.sequence == sequence).unwrap();
                Answer::Kept(ChunkMark::of(chunk.batch, &chunk.readings))
            }
            Step::Extend(id) => {
                let Some(channel) = ledger.open.get_mut(&id) else { return Answer::Whether(false) };
                if channel.terms.expiry.since(ledger.now).as_millis() < LIFETIME.as_millis() / 2 {
                    channel.terms.expiry = ledger.now + LIFETIME;
                }
                Answer::Whether(true)
            }
            Step::Close(id) | Step::AwaitClose(id) => {
                sale.close(&[id]);
                Answer::Whether(!sale.ledger.open.contains_key(&id))
            }
            step => unreachable!("{step:?}"),
        }
    }

    fn open_channel(&mut self, deposit: Amount, first: u64, ledger: &mut Ledger) -> Channel {
        assert!(deposit >= DEPOSIT_MIN, "the ledger refuses a deposit of {deposit}");
        let listing = ledger.listed.as_ref().unwrap();
        let mut salt = Salt([0; 28]);
        salt.0[..8].copy_from_slice(&ledger.now.as_millis().to_le_bytes());
        let length = (deposit.0 / listing.offer.price.0) as u32;
        let terms = ChannelOpen {
            offer: listing.id,
            payee: listing.seller,
            salt,
            deposit,
            price: listing.offer.price,
            length,
            root: PayChain::new(salt, SECRET, length).unwrap().root(),
            expiry: ledger.now + LIFETIME,
            grace: Span::from_secs(3_600),
        };
        let body = Body {
            network: NETWORK,
            issuer: KEY.signs_for(),
            signer: None,
            sequence: Sequence(1),
            time: ledger.now,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::ChannelOpen(terms.clone()),
        };
        let channel = Channel { id: body.id(), payer: body.issuer, terms, claimed: 0 };
        let sealed = SealedBody { seal: Seal::new(&body, &**KEY).unwrap(), body };
        self.records(listing.id)
            .put(&Purchase { secret: SECRET, sealed }, &Counter::starting_at(first))
            .unwrap();
        ledger.open.insert(channel.id, channel.clone());
        self.audit.check_deposits(ledger);
        channel
    }

    fn run_session(
        &mut self,
        process: &mut Process,
        plan: SessionPlan,
        sale: &mut Sale,
    ) -> Option<Answer> {
        let now = sale.ledger.now;
        let Some(session) = &mut process.session else {
            self.audit.trace(format_args!("{plan:?}"));
            process.session = Some(self.create_session(process, plan, now));
            return None;
        };
        let input = if let Some((ticket, counter)) = session.write.take() {
            self.records(process.listing.id)
                .put_counter(&plan.channel, &counter, session.buyer.released())
                .unwrap();
            self.audit.record_write(&counter);
            Input::Synced { ticket }
        } else if session.has_ended {
            let lasted = Duration::from_millis(now.since(session.start).as_millis());
            process.machine.handle_guard(session.buyer.take_guard());
            process.session = None;
            sale.cut();
            return Some(Answer::SessionOver { lasted });
        } else {
            session.next_input(&process.listing, sale)
        };
        self.handle(process, input, sale);
        None
    }

    fn create_session(&self, process: &Process, plan: SessionPlan, now: Time) -> Session {
        let channel = process.open.iter().find(|it| it.id == plan.channel).unwrap().clone();
        let chain = PayChain::new(channel.terms.salt, SECRET, channel.terms.length).unwrap();
        let wanted = PurchaseOptions {
            exposure: self.exposure,
            spend_max: Some(plan.spend_max),
            readings_max: plan.readings_max,
            ..PurchaseOptions::new(process.listing.clone())
        };
        let settings = Settings { network: NETWORK, channel, wanted };
        let mut buyer = Buyer::new(settings, chain, KEY.clone(), plan.counter);
        buyer.set_guard(plan.guard);
        buyer.restore_released(plan.released);
        buyer.stop_before(plan.stop_before.unwrap_or(u64::MAX));
        Session {
            buyer,
            channel: plan.channel,
            start: now,
            write: None,
            redial: Some(now),
            has_ended: false,
        }
    }

    fn handle(&mut self, process: &mut Process, input: Input, sale: &mut Sale) {
        let Some(session) = &mut process.session else { return };
        let offer = process.listing.id;
        let mut out = Out::default();
        session.buyer.handle(sale.ledger.now, input, &mut out);
        session.write = out.write.or(session.write.take());
        session.redial = out.redial.map(|pause| sale.ledger.now + pause).or(session.redial);
        for event in out.events {
            process.machine.handle_event(&event);
            self.audit.record_event(&event, &sale.ledger);
            session.has_ended |= matches!(event, Event::Ended(_));
            if let Event::Readings { sequence, batch, chunk, .. } = event {
                let kept = KeptChunk { sequence, batch, readings: chunk.into_readings() };
                self.files.entry(offer).or_default().push(kept);
            }
        }
        for frame in out.frames {
            if let ToSeller::Tick(tick) = &frame {
                let stored = self.records(offer).counter(&session.channel).unwrap();
                for paid in stored.unkeyed.iter().filter(|paid| paid.index <= tick.index) {
                    self.audit.record_payment(session.channel, *paid, &sale.ledger);
                }
            }
            sale.to_seller.push_back(frame);
        }
        if out.close.is_some() {
            sale.cut();
        }
        for body in out.looks {
            let found = sale.ledger.batch(body).cloned().map(Box::new);
            self.handle(process, Input::Batch { body, found }, sale);
        }
    }
}

impl Session {
    fn next_input(&mut self, listing: &Listing, sale: &mut Sale) -> Input {
        let is_listed = sale.ledger.listed.as_ref() == Some(listing);
        match self.redial {
            None if sale.connection.is_none() => Input::Down,
            None => match sale.to_buyer.pop_front() {
                Some(Some(frame)) => Input::Frame(frame),
                Some(None) => {
                    sale.cut();
                    Input::Down
                }
                None => Input::Tick,
            },
            // A purchase that waits notices the end of its channel or offer, and a new address.
            Some(_) if !is_listed || !sale.ledger.open.contains_key(&self.channel) => {
                Input::Channel(None)
            }
            Some(due) if due <= sale.ledger.now && sale.answers(listing) => {
                self.redial = None;
                sale.cut();
                sale.connect();
                Input::Up { exporter: EXPORTER }
            }
            Some(_) => Input::Tick,
        }
    }
}

fn no_answer() -> Answer {
    Answer::Failed { cause: "no answer".to_owned(), is_transient: true }
}
