//! Clients with funds: they pay, trade, double spend, skip sequences, rotate keys and forge bodies.
//!
//! A client attaches a body again, at any node, until the body has an outcome: after a timeout,
//! after `compute_limit`, or when its attachments can no longer be ordered.

mod stream_load;

use std::collections::{BTreeMap, BTreeSet};

use weft_core::address::Address;
use weft_core::commit::Leaf;
use weft_core::digest::{BodyId, TxId};
use weft_core::epoch::PROTOCOL_EPOCHS;
use weft_core::keys::Sign as _;
use weft_core::machine::SubmitRefusal;
use weft_core::outcome::Outcome;
use weft_core::params::ATTACHMENTS_MAX;
use weft_core::time::{Span, Time};
use weft_core::tx::{KeyRotate, Output, Payload, SealedBody, Transaction, Transfer};
use weft_core::units::{Amount, Sequence};

use crate::kernel::random::{Dice, Seed};
use crate::world::device::{Device, attach, bytes_of, reading};
use crate::world::fleet::OWNER;
use crate::world::life::Outcome as Answer;
use crate::world::market_load::MarketLoad;
use crate::world::measure::Issuer;
use crate::world::signer::{Key, Scheme};
use crate::world::{Party, World, WorldEvent};

/// Initial balance of each client.
const FUNDS: Amount = Amount(1_000_000);

/// Maximum number of bodies of a client without an outcome.
const OPEN_MAX: usize = 8;

/// Time after an acknowledgement within which a body should be ordered.
const ORDER_TIMEOUT: Span = Span::from_secs(10);

/// Delay before a rejected or unanswered body is submitted again.
const RETRY_DELAY: Span = Span::from_secs(2);

#[derive(Debug)]
struct Open {
    sealed: SealedBody,
    attached: Vec<TxId>,
    again: Time,
}

/// A client with an account.
#[derive(Debug)]
pub struct Client {
    device: Device,
    scheme: Scheme,
    every: Span,
    until: Time,
    open: Vec<Open>,
    /// Skipped sequence numbers.
    gaps: Vec<Sequence>,
    /// Body of a pending key rotation, and the new key.
    rotation: Option<(BodyId, Key)>,
    others: Vec<Address>,
    has_stream_load: bool,
    dice: Dice,
}

fn device_seed(seed: Seed, number: u64) -> [u8; 32] {
    seed.bytes("client", number)
}

/// The key of a client with initial funds.
pub(crate) fn key(scheme: Scheme, seed: Seed, number: u64) -> Key {
    scheme.key(&device_seed(seed, number))
}

fn address(scheme: Scheme, seed: Seed, number: u64) -> Address {
    Address::of(key(scheme, seed, number).public_key().id())
}

/// Initial balances of `clients`, sorted by address.
pub(crate) fn accounts(clients: u64, scheme: Scheme, seed: Seed) -> Vec<(Address, Amount)> {
    let mut accounts: Vec<_> = (0..clients).map(|n| (address(scheme, seed, n), FUNDS)).collect();
    accounts.sort_unstable();
    accounts
}

impl Client {
    /// Whether a body has no outcome yet.
    pub(crate) const fn is_waiting(&self) -> bool {
        !self.open.is_empty()
    }

    /// Bodies without an outcome.
    pub fn waiting(&self) -> impl Iterator<Item = BodyId> {
        self.open.iter().map(|open| open.sealed.body.id())
    }

    fn notice(&mut self, finals: &Finals) {
        self.open.retain(|open| finals.outcome(&open.sealed.body.id()).is_none());
        if let Some((body, _)) = &self.rotation
            && let Some(outcome) = finals.outcome(body)
            && let Some((_, key)) = self.rotation.take()
            && outcome == Outcome::Applied
        {
            self.device.sign_with(key);
        }
    }

    /// Removes and returns the bodies that must be attached now.
    fn due(&mut self, now: Time, finals: &Finals) -> Vec<SealedBody> {
        let mut due = Vec::new();
        for open in &mut self.open {
            let is_lost = open.attached.iter().all(|id| finals.stale.contains(id));
            // With more attachments, nodes would keep different ones.
            let body = open.sealed.body.id();
            let awaited = open.attached.iter().filter(|tx| finals.is_awaited(&body, tx));
            let has_few = awaited.count() < ATTACHMENTS_MAX;
            let is_void = open.attached.last().is_some_and(|tx| finals.is_over_budget(&body, tx));
            if ((open.again <= now || is_void) && has_few) || (is_lost && !open.attached.is_empty())
            {
                open.again = now + RETRY_DELAY;
                open.attached.retain(|id| !finals.stale.contains(id));
                due.push(open.sealed.clone());
            }
        }
        due
    }

    /// Creates a new body; some actions create two at once.
    fn act(&mut self, now: Time, seed: Seed, market_load: &mut MarketLoad) {
        let kind = self.dice.below(10);
        let first = self.device.take_sequence();
        if first.registers() {
            return self.create(first, reading(vec![0]), now);
        }
        match kind {
            0..4 => {
                let payment = self.payment(1, 20_000);
                self.create(first, payment, now);
            }
            4 => {
                // Double spend: two bodies with one sequence number, one of which succeeds.
                for _ in 0..2 {
                    let payment = self.payment(1_000, 5_000);
                    self.create(first, payment, now);
                }
            }
            5 => {
                // Overdraft: the balance covers each payment, but not both.
                let second = self.device.take_sequence();
                for sequence in [first, second] {
                    let payment = self.payment(FUNDS.0 / 2, FUNDS.0);
                    self.create(sequence, payment, now);
                }
            }
            6 if self.rotation.is_none() => {
                let key = self.scheme.key(&seed.bytes("rotated", self.dice.draw()));
                let network = self.device.network();
                let to = self.device.address();
                let rotate = KeyRotate::new(network, &to, first, &key).expect("a whole key signs");
                self.create(first, Payload::KeyRotate(rotate), now);
                let body = self.open.last().map(|open| open.sealed.body.id());
                self.rotation = body.map(|body| (body, key));
            }
            7 => self.gaps.push(first),
            8 if !self.gaps.is_empty() => {
                self.gaps.push(first);
                let filled = self.gaps.swap_remove(self.dice.index(self.gaps.len()));
                let payment = self.payment(1, 500);
                self.create(filled, payment, now);
            }
            6 | 9 => {
                let by = self.device.address();
                let payload = market_load.next_payload(by, now, &mut self.dice);
                self.create(first, payload.clone(), now);
                if let Some(open) = self.open.last() {
                    market_load.record(open.sealed.body.id(), by, &payload);
                }
            }
            _ => {
                let content = self.dice.bytes(20);
                self.create(first, reading(content), now);
            }
        }
    }

    /// Sometimes creates a body that names another client, with the highest sequence.
    fn forge(&mut self, now: Time) -> Option<BodyId> {
        let victim = self.dice.pick(&self.others).copied().filter(|_| self.dice.chance(5))?;
        let sequence = Sequence(Sequence::LIMIT - 1);
        let sealed = self.device.naming(victim).say(sequence, reading(vec![0]), now);
        self.open.push(Open { sealed, attached: Vec::new(), again: now });
        self.waiting().last()
    }

    /// A payment to another client, sometimes to a new account.
    fn payment(&mut self, low: u64, high: u64) -> Payload {
        let known = self.dice.pick(&self.others).copied();
        let stranger = self.dice.bytes(32).try_into().unwrap_or([1; 32]);
        let stranger = Address::of(self.scheme.key(&stranger).public_key().id());
        let to = known.filter(|_| self.dice.chance(80)).unwrap_or(stranger);
        let amount = Amount(self.dice.between(low, high));
        let outputs = vec![Output { to, amount }];
        let made = Transfer::new(outputs, Vec::new().into());
        Payload::Transfer(made.expect("one output above zero"))
    }

    fn create(&mut self, sequence: Sequence, payload: Payload, now: Time) {
        let sealed = self.device.say(sequence, payload, now);
        self.open.push(Open { sealed, attached: Vec::new(), again: now });
    }

    /// Creates a body with the next sequence. `payload` gets issuer and sequence.
    pub(super) fn create_next(
        &mut self,
        now: Time,
        payload: impl FnOnce(Address, Sequence) -> Payload,
    ) -> BodyId {
        let sequence = self.device.take_sequence();
        self.create(sequence, payload(self.device.address(), sequence), now);
        self.waiting().last().expect("a body was just created")
    }

    pub(super) const fn device(&self) -> &Device {
        &self.device
    }

    fn record_attachment(&mut self, body: &BodyId, tx: TxId) {
        if let Some(open) = self.open.iter_mut().find(|open| open.sealed.body.id() == *body) {
            open.attached.push(tx);
        }
    }

    /// Handles the result of a submission.
    pub(crate) fn handle_outcome(&mut self, now: Time, tx: &TxId, answer: &Answer) {
        let Some(open) = self.open.iter_mut().find(|open| open.attached.contains(tx)) else {
            return;
        };
        // The anchor of a node that lags can lie before the upgrade that a payload needs.
        let needs_upgrade = !open.sealed.body.payload.is_known_in(PROTOCOL_EPOCHS);
        match answer {
            Answer::Attached => open.again = now + ORDER_TIMEOUT,
            Answer::Refused(SubmitRefusal::Refused(refusal))
                if !(needs_upgrade && refusal.code() == "anchor") =>
            {
                panic!("a valid body was refused: {refusal}")
            }
            Answer::Refused(_) | Answer::Busy => {
                open.attached.retain(|attached| attached != tx);
                open.again = now + RETRY_DELAY;
            }
        }
    }
}

impl World {
    /// Adds the next client, which creates a body about once in `every` for the time `span`.
    ///
    /// # Panics
    /// No client is left in the genesis.
    pub fn add_client(&mut self, every: Span, span: Span) {
        let number = self.clients.len() as u64;
        assert!(number < self.settings.clients, "funds are given at the genesis");
        let others = (0..self.settings.clients).filter(|other| *other != number);
        let scheme = self.settings.scheme;
        let client = self.add_passive_client(key(scheme, self.seed, number), every);
        if let Some(added) = self.clients.last_mut() {
            added.until = self.now + span;
            added.others = others.map(|other| address(scheme, self.seed, other)).collect();
        }
        self.put(self.now + Span::from_millis(1), WorldEvent::Client { client });
    }

    /// Adds a client that creates no bodies by itself, and returns its number.
    pub(crate) fn add_passive_client(&mut self, key: Key, every: Span) -> usize {
        let number = self.clients.len();
        self.clients.push(Client {
            device: Device::of(key, self.genesis.network()),
            scheme: self.settings.scheme,
            every,
            until: self.now,
            open: Vec::new(),
            gaps: Vec::new(),
            rotation: None,
            others: Vec::new(),
            has_stream_load: false,
            dice: self.seed.dice("client", number as u64),
        });
        number
    }

    /// Lets a passive client submit a payload until the payload has an outcome.
    pub(crate) fn post_payload(&mut self, number: usize, payload: Payload) -> BodyId {
        self.post_with(number, |_, _| payload)
    }

    /// As [`Self::post_payload`], for a payload that depends on issuer and sequence.
    pub(crate) fn post_with(
        &mut self,
        number: usize,
        payload: impl FnOnce(Address, Sequence) -> Payload,
    ) -> BodyId {
        let client = self.clients.get_mut(number).expect("numbers come from this world");
        // A client that waits has its next step already.
        let is_idle = !client.is_waiting();
        let id = client.create_next(self.now, payload);
        if is_idle {
            self.put(self.now, WorldEvent::Client { client: number });
        }
        id
    }

    /// All clients.
    pub fn clients(&self) -> &[Client] {
        &self.clients
    }

    /// Final outcomes.
    pub const fn finals(&self) -> &Finals {
        &self.finals
    }

    /// Runs one step of a client.
    pub(crate) fn client(&mut self, number: usize) {
        let now = self.now;
        let seed = self.seed;
        let live: Vec<usize> = (0..self.parties.len()).filter(|node| self.serves(*node)).collect();
        let Some(client) = self.clients.get_mut(number) else { return };
        client.notice(&self.finals);
        if now < client.until && client.open.len() < OPEN_MAX {
            client.act(now, seed, &mut self.market_load);
            self.finals.foreign.extend(client.forge(now));
            self.add_funded_stream_load(number);
            if number == OWNER {
                self.manage_fleet();
            }
        }
        let Some(client) = self.clients.get_mut(number) else { return };
        if now >= client.until && !client.is_waiting() {
            return;
        }
        let every = client.every.as_millis();
        let wait = client.dice.between(every / 2 + 1, every + every / 2 + 1);
        let due = client.due(now, &self.finals);
        let nodes: Vec<Option<usize>> =
            due.iter().map(|_| client.dice.pick(&live).copied()).collect();
        self.put(now + Span::from_millis(wait), WorldEvent::Client { client: number });
        for (sealed, node) in due.into_iter().zip(nodes) {
            if let Some(node) = node {
                self.submit_body(number, node, &sealed);
            }
        }
    }

    fn submit_body(&mut self, number: usize, at: usize, sealed: &SealedBody) {
        let Some((tips, anchor, rules)) = self.attach_point(at) else { return };
        let Some(client) = self.clients.get_mut(number) else { return };
        let tx = attach(sealed, &tips, anchor, &rules, &mut client.dice);
        client.record_attachment(&sealed.body.id(), tx.id());
        self.submit_as(Issuer::Client(number), at, &tx);
    }

    /// Submits a transaction to a node and ignores the result.
    pub fn submit_transaction(&mut self, at: usize, tx: &Transaction) {
        self.submit_as(Issuer::Nobody, at, tx);
    }

    /// Submits a transaction that the node can refuse. No checker expects an outcome for it.
    pub fn submit_unchecked(&mut self, at: usize, tx: &Transaction) {
        self.deliver_submission(Issuer::Nobody, at, tx.id(), bytes_of(tx));
    }

    /// Whether clients may use a node.
    fn serves(&self, number: usize) -> bool {
        self.runs(number) && self.node(number).behaviour().is_none()
    }

    /// Records new events of an honest node.
    pub(crate) fn notice_commits(&mut self, number: usize) {
        let Party::Node(node) = self.party(number) else { return };
        if node.behaviour().is_some() {
            return;
        }
        let commits = node.events().commits.get(self.finals.commits..).unwrap_or_default().to_vec();
        let stale = node.events().stale.get(node.stale_noticed..).unwrap_or_default().to_vec();
        self.finals.commits += commits.len();
        for leaf in commits.iter().flat_map(|commit| commit.leaves.iter()) {
            self.finals.bodies.entry(leaf.body).or_default().push(*leaf);
        }
        if let Some(node) = self.node_mut(number) {
            node.stale_noticed += stale.len();
        }
        self.finals.stale.extend(stale);
    }
}

/// Final outcomes; each commit as reported first by any node.
#[derive(Debug, Default)]
pub struct Finals {
    pub(super) commits: usize,
    /// Ordered attachments by body.
    pub bodies: BTreeMap<BodyId, Vec<Leaf>>,
    /// Submissions: time and node.
    pub submitted: BTreeMap<TxId, (Time, usize)>,
    stale: BTreeSet<TxId>,
    /// Bodies in which a client named another account.
    pub(crate) foreign: Vec<BodyId>,
}

impl Finals {
    /// The outcome of a body. A faulty or premature attachment does not decide its body.
    pub fn outcome(&self, body: &BodyId) -> Option<Outcome> {
        let leaves = self.bodies.get(body)?;
        let mut ends = leaves.iter().map(|leaf| leaf.outcome);
        ends.find(|outcome| !outcome.is_void())
    }

    /// Whether an attachment was ordered while the compute budget was too low.
    fn is_over_budget(&self, body: &BodyId, tx: &TxId) -> bool {
        let mut ordered = self.bodies.get(body).into_iter().flatten();
        ordered.any(|leaf| leaf.tx == *tx && leaf.outcome == Outcome::ComputeLimit)
    }

    /// Whether an attachment can still be ordered: it is neither ordered nor stale.
    pub(crate) fn is_awaited(&self, body: &BodyId, tx: &TxId) -> bool {
        let mut ordered = self.bodies.get(body).into_iter().flatten();
        !ordered.any(|leaf| leaf.tx == *tx) && !self.stale.contains(tx)
    }
}
