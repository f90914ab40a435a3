//! A trade: one seller and one buyer on a ledger, with a connection and a disk for each side.
//!
//! A party shares the crashes and pauses of its home node.
//!
//! In `weft-node`, market services run in the process of the node. When the node stops, they stop
//! and lose unsynced data; when it is suspended, so are they; and when it restarts, they restart
//! from their disks.

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use weft_core::codec::Encode as _;
use weft_core::digest::BodyId;
use weft_core::keys::Sign as _;
use weft_core::market::batch::{Chunk, Reading, SealLevel};
use weft_core::market::chain::{PayChain, Salt};
use weft_core::market::objects::Listing;
use weft_core::market::terms::{Sample, Unit};
use weft_core::outcome::Outcome;
use weft_core::time::{Span, Time};
use weft_core::tx::{
    ChannelClose, ChannelOpen, ContentType, Data, Offer, Payload, StreamName, Title,
};
use weft_core::units::Amount;
use weft_market::buyer::{self, Buyer, Event};
use weft_market::frame::{ToBuyer, ToSeller};
use weft_market::seal::{StreamSecret, seal, ticks};
use weft_market::seller::{self, Connection, LedgerRequest, ListedChunk, Seller};
use weft_market::store::{BuyerRecords, MemoryStore};

use super::Exchange;
use super::purchase::RunningPurchase;
use crate::checkers::Violation;
use crate::checkers::losses::Stakes;
use crate::world::World;

/// A chunk as stored by the seller.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    pub(super) ciphertext: Bytes,
    pub(super) listed: ListedChunk,
    pub(super) is_published: bool,
}

/// Frames in flight in one direction, with their arrival times; `None` closes the connection.
pub(super) type FrameQueue<Frame> = VecDeque<(Time, Option<Frame>)>;

/// A seller and a buyer of one stream.
pub struct Trade {
    /// The ledger. Account 0 sells, account 1 buys.
    pub exchange: Exchange,
    /// Limits of the seller: when it claims, and how long before the expiry.
    pub limits: seller::Limits,
    pub(super) listing: Listing,
    pub(super) secret: StreamSecret,
    pub(super) chunks: BTreeMap<u64, Stored>,
    pub(super) seller_home: Home,
    pub(super) seller: Option<Seller>,
    pub(super) opened: BTreeMap<BodyId, seller::ChannelLeaves>,
    pub(super) counters: BTreeMap<BodyId, seller::Counter>,
    pub(super) seller_writes: VecDeque<(Time, seller::Writes)>,
    pub(super) asks: VecDeque<LedgerRequest>,
    pub(super) buyer_home: Home,
    pub(super) purchase: Option<RunningPurchase>,
    /// The wrapper keeps this public type unwind safe, as the store in memory is.
    pub(super) records: AssertUnwindSafe<BuyerRecords>,
    /// Spending limit of the buyer.
    limit: Amount,
    /// Whether the buyer opens further channels.
    pub(super) renews: bool,
    /// Lifetime of each channel.
    pub(super) lasting: Span,
    pub(super) buyer: Option<Buyer>,
    pub(super) is_session_over: bool,
    pub(super) channel: BodyId,
    pub(super) chain: PayChain,
    pub(super) kept: buyer::Counter,
    pub(super) buyer_writes: VecDeque<(Time, (buyer::Ticket, buyer::Counter))>,
    pub(super) looks: VecDeque<(Time, BodyId)>,
    pub(super) redial: Option<Time>,
    pub(super) connections: u64,
    pub(super) up: Option<Connection>,
    pub(super) to_buyer: FrameQueue<ToBuyer>,
    pub(super) to_seller: FrameQueue<ToSeller>,
    /// Whether the seller's node reported the end of the channel.
    pub(super) is_settled: bool,
    /// Number of connections that broke because the link was blocked.
    pub(super) links_cut: u64,
    /// Start of the current blockage between the two nodes.
    pub(super) blocked: Option<Time>,
    /// Highest payment index that left the buyer.
    pub(super) sent: u32,
    /// Ticks of the delivered chunks, by sequence number.
    pub(super) opened_ticks: BTreeMap<u64, u32>,
    /// Ticks of the chunks that earlier channels have bought.
    pub(super) opened_before: u32,
    /// Events reported to the buyer.
    pub events: Vec<Event>,
}

/// Account of the seller.
pub(super) const SELLER: usize = 0;

/// Account of the buyer.
pub(super) const BUYER: usize = 1;

/// Length of the pay chain, in ticks.
pub(super) const LENGTH: u32 = 2_000;

/// Last element of each pay chain of the buyer.
pub(super) const SECRET: [u8; 32] = [8; 32];

/// Price per tick, in base units.
const PRICE: Amount = Amount(10);

impl Trade {
    /// Lists an offer and opens a channel that expires after `lasting`, with a grace period of one
    /// minute. Neither side runs yet.
    pub fn new(
        mut exchange: Exchange,
        limits: seller::Limits,
        deposit: Amount,
        lasting: Span,
    ) -> Result<Self, Violation> {
        let offer = exchange.post(SELLER, offer(&exchange));
        assert_eq!(exchange.wait_for(&offer)?, Outcome::Applied, "the offer");
        let listing = exchange.listing(&offer).expect("it was listed just now");
        let chain = PayChain::new(Salt([7; 28]), SECRET, LENGTH).expect("a valid chain length");
        let expiry = exchange.time() + lasting;
        let channel = exchange.post(BUYER, open(&listing, &chain, deposit, expiry));
        assert_eq!(exchange.wait_for(&channel)?, Outcome::Applied, "the channel");
        let [seller_home, buyer_home] =
            [0, 1].map(|account| Home::new(exchange.home(account), &exchange.world));
        let trade = Self {
            seller_home,
            buyer_home,
            exchange,
            limits,
            listing,
            secret: StreamSecret::new([9; 32]),
            chunks: BTreeMap::new(),
            seller: None,
            opened: BTreeMap::new(),
            counters: BTreeMap::new(),
            seller_writes: VecDeque::new(),
            asks: VecDeque::new(),
            purchase: None,
            records: AssertUnwindSafe(BuyerRecords::new(Arc::new(MemoryStore::default()))),
            limit: deposit,
            renews: false,
            lasting,
            buyer: None,
            is_session_over: false,
            channel,
            chain,
            kept: buyer::Counter::starting_at(0),
            buyer_writes: VecDeque::new(),
            looks: VecDeque::new(),
            redial: None,
            connections: 0,
            up: None,
            to_buyer: VecDeque::new(),
            to_seller: VecDeque::new(),
            is_settled: false,
            links_cut: 0,
            blocked: None,
            sent: 0,
            opened_ticks: BTreeMap::new(),
            opened_before: 0,
            events: Vec::new(),
        };
        trade.store_channel(&channel, 0);
        Ok(trade)
    }

    /// Lets the buyer open further channels from its next start on, and spend `limit` in total.
    pub const fn renew_within(&mut self, limit: Amount) {
        self.limit = limit;
        self.renews = true;
    }

    /// Whether the running purchase ended by itself.
    pub fn has_ended(&self) -> bool {
        self.purchase.as_ref().is_some_and(|purchase| purchase.has_ended)
    }

    /// The channel in use.
    pub const fn channel(&self) -> BodyId {
        self.channel
    }

    /// The offer.
    pub const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// The buyer's pay chain, for tests of fraudulent claims.
    pub const fn chain(&mut self) -> &mut PayChain {
        &mut self.chain
    }

    /// Payload that opens another channel like this one.
    pub fn another(&self, deposit: Amount) -> Payload {
        let chain = PayChain::new(Salt([17; 28]), [18; 32], LENGTH).expect("a valid chain length");
        let expiry = self.exchange.time() + Span::from_secs(3_600);
        open(&self.listing, &chain, deposit, expiry)
    }

    /// Starts the seller with the contents of its disk. After a failure of its node, it restarts by
    /// itself.
    pub fn start_seller(&mut self) {
        self.seller_home.is_wanted = true;
        let settings = seller::Settings {
            network: self.exchange.world.genesis().network(),
            listing: self.listing.clone(),
            secret: self.secret.clone(),
            limits: self.limits,
        };
        let verify = Arc::new(self.exchange.world.settings().scheme.verifier());
        let opened = self.opened.values();
        let counters = self.counters.values();
        let published = self.chunks.values().filter(|stored| stored.is_published);
        let listed = published.map(|stored| stored.listed).collect();
        let opened = opened.cloned().collect();
        let counters = counters.cloned().collect();
        self.seller = Some(Seller::new(settings, verify, opened, counters, listed));
    }

    /// Starts the buyer with the contents of its disk. After a failure of its node, it restarts by
    /// itself.
    pub fn start_buyer(&mut self) {
        self.buyer_home.is_wanted = true;
        self.purchase = Some(RunningPurchase::new(self.limit));
        self.drive_purchase();
    }

    /// Stops the seller, which loses unsynced data, until it is started again.
    pub fn crash_seller(&mut self) {
        self.seller_home.is_wanted = false;
        self.lose_seller();
    }

    /// Stops the buyer, which loses unsynced data, until it is started again.
    pub fn crash_buyer(&mut self) {
        self.buyer_home.is_wanted = false;
        self.lose_buyer();
    }

    fn lose_seller(&mut self) {
        self.seller = None;
        self.seller_writes.clear();
        self.asks.clear();
        self.cut();
    }

    fn lose_buyer(&mut self) {
        self.purchase = None;
        self.drop_session();
    }

    pub(super) fn drop_session(&mut self) {
        self.buyer = None;
        self.buyer_writes.clear();
        self.looks.clear();
        self.redial = None;
        self.cut();
    }

    /// Creates the next chunk with this number of readings and submits its batch. The chunk is on
    /// sale once the batch is final.
    ///
    /// # Panics
    /// No chunk can have so many readings.
    pub fn publish(&mut self, readings: u16) {
        let sequence = self.chunks.len() as u64;
        let time = self.exchange.world.now();
        let reading = |at| Reading {
            time,
            content_type: ContentType::TEXT,
            bytes: format!("{sequence}.{at}").into_bytes(),
        };
        let chunk = Chunk::new((0..readings).map(reading).collect()).expect("a valid chunk length");
        let sealed = seal(&self.secret, sequence, SealLevel::Gateway, &chunk);
        let bytes = sealed.batch.to_bytes().into();
        let stream = self.listing.offer.stream.clone();
        let data = Data { stream, content_type: ContentType::SEALED_BATCH, bytes };
        let batch = self.exchange.post(SELLER, Payload::Data(data));
        let ticks = ticks(self.listing.offer.unit, &sealed.batch, sealed.ciphertext.len());
        let listed = ListedChunk { sequence, batch, ticks, readings, last: sealed.batch.last };
        let ciphertext = sealed.ciphertext;
        self.chunks.insert(sequence, Stored { ciphertext, listed, is_published: false });
    }

    /// Claims all received payments.
    pub fn claim_now(&mut self) {
        self.tell_seller(seller::Input::Claim { channel: None });
    }

    /// Closes the channel as the seller, with a last claim if `index` is above 0.
    ///
    /// # Panics
    /// The pay chain has no such index.
    pub fn close(&mut self, index: u32) -> Result<Outcome, Violation> {
        let claim = (index > 0).then(|| self.claim(index));
        let close = ChannelClose { channel: self.channel, claim };
        self.exchange.execute(SELLER, Payload::ChannelClose(close))
    }

    /// A valid claim of `index` ticks.
    ///
    /// # Panics
    /// The pay chain has no such index.
    pub fn claim(&mut self, index: u32) -> weft_core::tx::Claim {
        let word = self.chain.word(index).expect("within the chain");
        let path = self.chain.path(index).expect("within the chain");
        weft_core::tx::Claim { index, word, path }
    }

    /// Sequence numbers of the delivered chunks.
    pub fn delivered(&self) -> Vec<u64> {
        self.opened_ticks.keys().copied().collect()
    }

    /// Price of all chunks, in ticks.
    pub fn price(&self) -> u32 {
        self.chunks.values().map(|stored| stored.listed.ticks).sum()
    }

    /// Whether all chunks are delivered.
    pub fn has_everything(&self) -> bool {
        self.opened_ticks.len() == self.chunks.len()
    }

    /// Number of chunks whose batch is not final yet.
    pub fn unpublished(&self) -> usize {
        self.chunks.values().filter(|stored| !stored.is_published).count()
    }

    /// Numbers of node failures that stopped the seller and the buyer, and of broken connections.
    pub const fn failures(&self) -> [u64; 3] {
        [self.seller_home.deaths, self.buyer_home.deaths, self.links_cut]
    }

    /// Highest payment index on the seller's disk.
    pub fn written(&self) -> u32 {
        self.counters.get(&self.channel).map_or(0, |counter| counter.index)
    }

    /// Highest payment index on the buyer's disk.
    pub const fn paid(&self) -> u32 {
        self.kept.paid
    }

    /// Current amounts at stake, in ticks.
    pub fn stakes(&self) -> Stakes {
        let prices = self.chunks.values().map(|stored| stored.listed.ticks);
        Stakes {
            sent: self.sent,
            paid: self.paid(),
            written: self.written(),
            opened: self.opened_ticks.values().sum::<u32>() - self.opened_before,
            risk: prices.max().unwrap_or_default(),
        }
    }

    /// Public key of the buyer's account.
    pub(super) fn payer_key(&self) -> weft_core::keys::PublicKey {
        self.exchange.key(BUYER).public_key().clone()
    }

    /// Stops parties whose node went down, and starts parties whose node runs again.
    pub(super) fn update_homes(&mut self) {
        let world = &self.exchange.world;
        if self.seller_home.update(world) == HostState::Restarted && self.seller.is_some() {
            self.seller_home.deaths += 1;
            self.lose_seller();
        }
        let world = &self.exchange.world;
        if self.buyer_home.update(world) == HostState::Restarted && self.purchase.is_some() {
            self.buyer_home.deaths += 1;
            self.lose_buyer();
        }
        let Home { is_awake, is_wanted, .. } = self.seller_home;
        if is_awake && is_wanted && self.seller.is_none() {
            self.start_seller();
        }
        let Home { is_awake, is_wanted, .. } = self.buyer_home;
        if is_awake && is_wanted && self.purchase.is_none() {
            self.start_buyer();
        }
    }

    /// Whether the nodes of both sides can reach each other.
    pub(super) fn is_link_open(&self) -> bool {
        let seller = self.seller_home.node;
        let buyer = self.buyer_home.node;
        seller == buyer || !self.exchange.world.network.is_blocked(seller, buyer)
    }
}

fn offer(exchange: &Exchange) -> Payload {
    Payload::Offer(Offer {
        stream: StreamName::parse("yard/temperature").expect("a short name"),
        source: exchange.address(SELLER),
        title: Title::parse("Temperature of a yard").expect("a short title"),
        unit: Unit::Reading,
        price: PRICE,
        sample: Sample::default(),
        endpoint: weft_core::digest::NodeId([1; 32]),
        addresses: vec![([192, 0, 2, 1], 4_810).into()],
        terms: [0; 32],
        expiry: exchange.time() + Span::from_secs(24 * 3_600),
    })
}

pub(super) fn open(listing: &Listing, chain: &PayChain, deposit: Amount, expiry: Time) -> Payload {
    Payload::ChannelOpen(ChannelOpen {
        offer: listing.id,
        payee: listing.seller,
        salt: *chain.salt(),
        deposit,
        price: listing.offer.price,
        length: chain.length(),
        root: chain.root(),
        expiry,
        grace: weft_core::market::terms::GRACE_MIN,
    })
}

/// A party of a trade on its node.
#[derive(Debug)]
pub(super) struct Home {
    node: usize,
    /// Start number of the node when the party was last updated.
    life: u64,
    /// Whether the party is meant to run: it was started and not stopped.
    pub(super) is_wanted: bool,
    pub(super) is_awake: bool,
    /// Number of node failures that stopped the party.
    pub(super) deaths: u64,
}

/// State of a node since the last update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HostState {
    /// The node is down, or was.
    Restarted,
    Runs,
}

impl Home {
    pub(super) fn new(node: usize, world: &World) -> Self {
        let life = world.node(node).lives();
        Self { node, life, is_wanted: false, is_awake: world.runs(node), deaths: 0 }
    }

    fn update(&mut self, world: &World) -> HostState {
        let node = world.node(self.node);
        let before = core::mem::replace(&mut self.life, node.lives());
        self.is_awake = world.runs(self.node);
        if before == self.life && node.is_live() { HostState::Runs } else { HostState::Restarted }
    }
}
