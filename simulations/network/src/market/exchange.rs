//! Ledger with accounts: bodies are attached again until they have an outcome.
//!
//! Attachments of a body are created one after the other. Nodes keep only a few attachments per
//! body, and with more of them they would keep different ones.
//!
//! Each account has a home node. Its bodies are submitted there, and its view of the ledger is what
//! that node has reported ([`View`]).

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    digest::{BodyId, TxId},
    keys::{PublicKey, Sign as _},
    machine::{Archive, Reads as _},
    market::objects::{Channel, Listing, Settlement},
    outcome::Outcome,
    time::{Span, Time},
    tx::{Payload, SealedBody},
    units::Amount,
};

use crate::{
    Node, Settings, World,
    checkers::Violation,
    kernel::random::Dice,
    world::{
        clients,
        device::{Device, attach, reading},
        events::Commit,
        signer::Key,
    },
};

/// Interval between two checks whether an attachment can still be ordered.
const RETRY_DELAY: Span = Span::from_secs(2);

/// Length of one step: 10 ms.
const STEP: Span = Span::from_millis(10);

/// Time after which a body without an outcome counts as stuck.
const OUTCOME_TIMEOUT: Span = Span::from_secs(60);

/// A ledger with accounts.
#[derive(Debug)]
pub struct Exchange {
    /// The committee.
    pub world: World,
    accounts: Vec<Account>,
    posts: BTreeMap<BodyId, Post>,
    dice: Dice,
}

#[derive(Debug)]
struct Account {
    device: Device,
    home: usize,
}

#[derive(Debug)]
struct Post {
    by: usize,
    sealed: SealedBody,
    again: Time,
    /// The last attachment, if there is one.
    attached: Option<TxId>,
    /// Ledger time of the outcome.
    ended: Option<Time>,
}

impl Exchange {
    /// A committee of `validators`, and registered accounts with 1,000,000 base units each, whose
    /// home is the first node.
    pub fn new(seed: u64, validators: u64, accounts: usize) -> Result<Self, Violation> {
        let clients = accounts as u64;
        let settings = Settings { validators, clients, ..Settings::new(seed) };
        let mut world = World::new(settings);
        world.mesh(usize::try_from(validators).unwrap_or(usize::MAX));
        Self::on(world, &vec![0; accounts])
    }

    /// Adds accounts to a world whose genesis funds as many additional clients. The last of these
    /// clients become the accounts, each with its home node.
    pub fn on(world: World, homes: &[usize]) -> Result<Self, Violation> {
        let network = world.genesis().network();
        let first = world.settings().clients.saturating_sub(homes.len() as u64);
        let accounts = (first..).zip(homes).map(|(number, home)| Account {
            device: Device::of(key(&world, number), network),
            home: *home,
        });
        let accounts = accounts.collect();
        let dice = world.seed.dice("exchange", 0);
        let mut exchange = Self { world, accounts, posts: BTreeMap::new(), dice };
        for account in 0..homes.len() {
            let registered = exchange.execute(account, reading(vec![0]))?;
            assert_eq!(registered, Outcome::Applied, "an account of the genesis registers");
        }
        Ok(exchange)
    }

    /// Address of an account.
    ///
    /// # Panics
    /// The account does not exist.
    pub fn address(&self, account: usize) -> Address {
        self.account(account).device.address()
    }

    /// Key of an account.
    pub(crate) fn key(&self, account: usize) -> &Key {
        self.account(account).device.key()
    }

    /// Home node of an account.
    pub(super) fn home(&self, account: usize) -> usize {
        self.account(account).home
    }

    fn account(&self, account: usize) -> &Account {
        self.accounts.get(account).expect("accounts are numbered from 0")
    }

    /// Creates a body, which becomes final by itself.
    ///
    /// # Panics
    /// The account does not exist.
    pub fn post(&mut self, account: usize, payload: Payload) -> BodyId {
        let now = self.world.now();
        let by = self.accounts.get_mut(account).expect("accounts are numbered from 0");
        let sequence = by.device.take_sequence();
        let sealed = by.device.say(sequence, payload, now);
        let id = sealed.body.id();
        self.posts
            .insert(id, Post { by: account, sealed, again: now, attached: None, ended: None });
        id
    }

    /// Creates a body and waits for its outcome.
    ///
    /// # Panics
    /// There is no outcome within a minute.
    pub fn execute(&mut self, account: usize, payload: Payload) -> Result<Outcome, Violation> {
        let id = self.post(account, payload);
        self.wait_for(&id)
    }

    /// Waits for the outcome of a body.
    ///
    /// # Panics
    /// There is no outcome within a minute.
    pub fn wait_for(&mut self, id: &BodyId) -> Result<Outcome, Violation> {
        let end = self.world.now() + OUTCOME_TIMEOUT;
        while self.world.now() < end {
            self.step()?;
            if let Some(outcome) = self.outcome(id) {
                return Ok(outcome);
            }
        }
        panic!("{id} has no outcome after a minute");
    }

    /// Runs the world for 10 ms.
    pub fn step(&mut self) -> Result<(), Violation> {
        let now = self.world.now();
        let time = self.time();
        let mut due = Vec::new();
        for (id, post) in self.posts.iter_mut().filter(|(_, post)| post.ended.is_none()) {
            if self.world.finals().outcome(id).is_some() {
                post.ended = Some(time);
            } else if post.again <= now {
                post.again = now + RETRY_DELAY;
                due.push(*id);
            }
        }
        for id in due {
            self.attach(&id);
        }
        self.world.run(STEP)
    }

    /// Attaches a body at its home, unless it has an attachment there that can still be ordered.
    fn attach(&mut self, id: &BodyId) {
        let Some(post) = self.posts.get(id) else { return };
        let at = self.home(post.by);
        let node = self.world.node(at);
        let is_here = |tx: &TxId| node.store().entry(tx).is_some();
        if post.attached.is_some_and(|tx| is_here(&tx) && self.world.finals().is_awaited(id, &tx)) {
            return;
        }
        let Some(status) = node.status().filter(|_| self.world.runs(at)) else { return };
        let tips = status.tips.clone();
        let anchor = status.anchor;
        let tx = attach(&post.sealed, &tips, anchor, self.world.rules(), &mut self.dice);
        self.world.submit_transaction(at, &tx);
        if let Some(post) = self.posts.get_mut(id) {
            post.attached = Some(tx.id());
        }
    }

    /// A posted body.
    pub(super) fn sealed(&self, id: &BodyId) -> Option<&SealedBody> {
        self.posts.get(id).map(|post| &post.sealed)
    }

    /// Outcome of a body.
    pub fn outcome(&self, id: &BodyId) -> Option<Outcome> {
        self.world.finals().outcome(id)
    }

    /// The node that reported most commits.
    fn ahead(&self) -> Option<&Node> {
        self.world.nodes().max_by_key(|node| last(node).map(|commit| commit.record.index))
    }

    fn archive(&self) -> Archive<'_> {
        Archive::new(self.ahead().expect("there are nodes").store())
    }

    /// Final state of a closed channel, according to the node with most commits.
    pub fn settlement(&self, id: &BodyId) -> Option<Settlement> {
        self.archive().settlement(id)
    }

    /// Balance of an account.
    pub fn balance(&self, account: usize) -> Amount {
        let address = self.address(account);
        self.archive().account(&address).map_or(Amount::ZERO, |account| account.balance)
    }

    /// A listed offer.
    pub fn listing(&self, id: &BodyId) -> Option<Listing> {
        self.archive().listing(id)
    }

    /// An open channel.
    pub fn channel(&self, id: &BodyId) -> Option<Channel> {
        self.archive().channel(id).filter(|channel| !channel.is_over(self.time()))
    }

    /// Key of the account with this address.
    pub fn key_of(&self, address: &Address) -> Option<PublicKey> {
        let mut devices = self.accounts.iter().map(|account| &account.device);
        let owner = devices.find(|device| device.address() == *address)?;
        Some(owner.key().public_key().clone())
    }

    /// Time of the last commit.
    pub fn time(&self) -> Time {
        self.ahead().and_then(last).map_or(Time::ZERO, |commit| commit.record.time)
    }

    /// The ledger as seen by the home node of an account.
    pub(super) fn view(&self, account: usize) -> View<'_> {
        View { exchange: self, node: self.world.node(self.home(account)) }
    }
}

/// The ledger as seen by one node.
pub(super) struct View<'a> {
    exchange: &'a Exchange,
    node: &'a Node,
}

impl<'a> View<'a> {
    /// Time of the last reported commit.
    pub(super) fn time(&self) -> Time {
        last(self.node).map_or(Time::ZERO, |commit| commit.record.time)
    }

    /// Time of the node's clock.
    pub(super) fn clock(&self) -> Time {
        self.node.clock(self.exchange.world.now())
    }

    /// An open channel.
    pub(super) fn channel(&self, id: &BodyId) -> Option<Channel> {
        let channel = Archive::new(self.node.store()).channel(id);
        channel.filter(|channel| !channel.is_over(self.time()))
    }

    /// Final state of a closed channel.
    pub(super) fn settlement(&self, id: &BodyId) -> Option<Settlement> {
        Archive::new(self.node.store()).settlement(id)
    }

    /// Issuer and payload of a body that took effect.
    pub(super) fn applied(&self, id: &BodyId) -> Option<(Address, &'a Payload)> {
        let post = self.exchange.posts.get(id)?;
        let is_known = post.ended.is_some_and(|ended| ended <= self.time());
        let is_applied = self.exchange.outcome(id) == Some(Outcome::Applied);
        let body = &post.sealed.body;
        (is_known && is_applied).then_some((body.issuer, &body.payload))
    }
}

fn last(node: &Node) -> Option<&Commit> {
    node.events().commits.last()
}

fn key(world: &World, number: u64) -> Key {
    clients::key(world.settings().scheme, world.seed, number)
}
