//! Question: how much time do hashing, payment proofs and session rules add to a paid stream over
//! QUIC?
//!
//! Measures a seller and a buyer over loopback, each with its own store. The reference sends the
//! same frames and writes the same records with the same grouped syncs, without any market logic.
//! Both pay for each chunk, so a tick consists of two sequential syncs and a round trip. Measures
//! wall time, because waiting is part of the result.
//!
//! Estimate: a sync takes much longer than a tick, a key and a chunk with one reading (some 200 us
//! of CPU time, mostly QUIC). Expected: at most 1.3 times the duration, one sync per tick on each
//! side, and some 400 bytes of UDP per reading.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use weft_benches::issuer;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::BodyId,
    keys::{HostVerifier, Sign as _},
    market::{
        batch::Reading,
        chain::{PayChain, Salt},
        objects::{Channel, Listing},
        terms::{Sample, Unit},
    },
    time::{Span, Time},
    tx::{
        Body, ChannelOpen, CommitRef, ContentType, Data, NetworkId, Offer, Payload, Seal,
        SealedBody, StreamName, Title,
    },
    units::{Amount, Sequence},
};
use weft_market::{
    buyer::{self, Event, PurchaseOptions},
    frame::{Key, SealedChunk, Tick, ToBuyer, ToSeller},
    ledger::OpenChannel,
    seal::{ChunkLimits, StreamSecret},
    store::{MarketStore, SellerRecords, Store, Table, WriteBatch},
};
use weft_readings::{BuyerEndpoint, SellerEndpoint};
use weft_sealed::{
    dial::Dial as _, ledger_error::LedgerFuture, store::group_commit::GroupCommitWriter,
};
use weft_trade::{
    buy::{BuyerChannel, BuyerSession, BuyerSessionEvent},
    ledger::Ledger,
    sell::{SellerService, ServiceSettings},
};

const NETWORK: NetworkId = NetworkId(*b"bnch");

/// Size of a reading: a time and two values as text.
const READING_BYTES: usize = 24;

/// Chunks that a seller sends before their payment to a buyer that it trusts.
const AHEAD: usize = 16;

/// Number of runs. The fastest one counts, because it had the least disturbance.
const RUNS: usize = 3;

fn main() {
    // `cargo test --benches` runs this program too, with a small load.
    let is_bench = std::env::args().any(|arg| arg == "--bench");
    let (ticks, runs) = if is_bench { (2_000, RUNS) } else { (40, 1) };
    let runtime = Runtime::new().expect("a runtime");
    let mut session = Vec::new();
    let mut bare = Vec::new();
    for _ in 0..runs {
        let taken = runtime.block_on(trade(ticks));
        bare.push(runtime.block_on(transfer_frames(ticks, &taken)));
        session.push(taken);
    }
    let best = session.iter().min_by_key(|run| run.time).expect("a run");
    let bare = bare.into_iter().min().expect("a run");
    let per_second = |time: Duration| f64::from(ticks) / time.as_secs_f64();
    let per_tick = |count: u64| count as f64 / f64::from(ticks);
    println!(
        "loopback: {:.0} ticks per second in a session, {:.0} with frames and syncs only: \
         {:.2} times as long",
        per_second(best.time),
        per_second(bare),
        best.time.as_secs_f64() / bare.as_secs_f64(),
    );
    println!(
        "loopback: syncs per tick {:.2} at the seller, {:.2} at the buyer; {:.0} bytes of UDP per \
         paid reading of {READING_BYTES}",
        per_tick(best.syncs[0]),
        per_tick(best.syncs[1]),
        per_tick(best.udp_bytes),
    );
}

/// Result of a trade.
struct TradeResult {
    time: Duration,
    /// Syncs of seller and buyer.
    syncs: [u64; 2],
    udp_bytes: u64,
    /// Size of the last payment record of seller and buyer.
    records: [usize; 2],
    /// Size of a chunk frame.
    chunk: usize,
}

/// A ledger that accepts everything immediately, so its latency is not measured.
struct AcceptingLedger {
    listing: Listing,
    channel: Channel,
    bodies: Mutex<BTreeMap<BodyId, SealedBody>>,
}

impl AcceptingLedger {
    fn body(&self, id: BodyId) -> Option<SealedBody> {
        let bodies = self.bodies.lock();
        bodies.get(&id).cloned()
    }
}

impl Ledger for AcceptingLedger {
    fn network(&self) -> NetworkId {
        NETWORK
    }

    fn account(&self) -> Address {
        self.listing.seller
    }

    fn seal(&self, payload: Payload) -> LedgerFuture<'_, SealedBody> {
        let mut bodies = self.bodies.lock();
        let sealed = sealed(bodies.len() as u64, payload);
        bodies.insert(sealed.body.id(), sealed.clone());
        Box::pin(async { Ok(sealed) })
    }

    fn send<'a>(&'a self, _: &'a SealedBody) -> LedgerFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn finish(&self, _: BodyId) -> LedgerFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    fn listing(&self, _: BodyId) -> LedgerFuture<'_, Option<Listing>> {
        Box::pin(async { Ok(Some(self.listing.clone())) })
    }

    fn channel(&self, _: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>> {
        let payer_key = issuer(0).public_key().clone();
        let found = OpenChannel { channel: self.channel.clone(), payer_key };
        Box::pin(async { Ok(Some(Box::new(found))) })
    }

    fn data(&self, id: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>> {
        let found = self.body(id).and_then(|sealed| match sealed.body.payload {
            Payload::Data(data) => Some((sealed.body.issuer, data)),
            _ => None,
        });
        Box::pin(async { Ok(found) })
    }

    fn is_proving(&self) -> bool {
        false
    }

    fn committed(&self, _: Time) -> LedgerFuture<'_, Time> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(now())
        })
    }
}

fn now() -> Time {
    let since = std::time::UNIX_EPOCH.elapsed().expect("a clock behind 1970");
    Time::from_millis(u64::try_from(since.as_millis()).expect("a clock of this age"))
}

fn sealed(sequence: u64, payload: Payload) -> SealedBody {
    let key = issuer(0);
    let body = Body {
        network: NETWORK,
        issuer: Address::of(key.public_key().id()),
        signer: None,
        sequence: Sequence(sequence),
        time: now(),
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload,
    };
    let seal = Seal::new(&body, &key).expect("a whole key signs");
    SealedBody { body, seal }
}

fn offer(endpoint: &SellerEndpoint) -> Offer {
    Offer {
        stream: StreamName::parse("bench").expect("a short name"),
        source: Address::of(issuer(0).public_key().id()),
        title: Title::parse("A bench").expect("a short title"),
        unit: Unit::Reading,
        price: Amount(1),
        sample: Sample::default(),
        endpoint: endpoint.endpoint,
        addresses: endpoint.addresses.clone(),
        terms: [0; 32],
        expiry: now() + Span::from_secs(100_000),
    }
}

fn channel(listing: &Listing, chain: &PayChain) -> Channel {
    let terms = ChannelOpen {
        offer: listing.id,
        payee: listing.seller,
        salt: *chain.salt(),
        deposit: Amount(100_000_000),
        price: Amount(1),
        length: chain.length(),
        root: chain.root(),
        expiry: now() + Span::from_secs(100_000),
        grace: Span::from_secs(3_600),
    };
    Channel { id: BodyId([6; 32]), payer: listing.seller, terms, claimed: 0 }
}

async fn seller_endpoint() -> SellerEndpoint {
    let listen = (Ipv4Addr::LOCALHOST, 0).into();
    SellerEndpoint::open(listen, Vec::new(), [7; 32]).await.expect("a free port")
}

fn store(dir: &Path) -> Arc<dyn Store> {
    Arc::new(MarketStore::open(dir).expect("a fresh folder"))
}

fn folder() -> TempDir {
    // On the disk of the build, because a temporary folder may be in memory, where a sync costs
    // nothing.
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder")
}

/// Trades `ticks` ticks. All chunks are published before the buyer connects.
async fn trade(ticks: u32) -> TradeResult {
    let dirs = [folder(), folder()];
    let [at_seller, at_buyer] = dirs.each_ref().map(|dir| store(dir.path()));
    let mut endpoint = seller_endpoint().await;
    let offer = offer(&endpoint);
    let listing = Listing { id: BodyId([2; 32]), seller: offer.source, bond: Amount(1), offer };
    let chain = PayChain::new(Salt([1; 28]), [2; 32], ticks).expect("a length of a chain");
    let channel = channel(&listing, &chain);
    let bodies = Mutex::default();
    let ledger: Arc<dyn Ledger> =
        Arc::new(AcceptingLedger { listing: listing.clone(), channel: channel.clone(), bodies });
    let settings = ServiceSettings::new(listing.clone(), ChunkLimits::default());
    let book = SellerRecords::new(at_seller.clone());
    let secret = StreamSecret::new([3; 32]);
    let seller =
        SellerService::open(settings, secret, book, ledger.clone(), Arc::new(HostVerifier));
    let seller = seller.await.expect("a seller");
    let mut events = seller.events();
    for _ in 0..ticks {
        let bytes = vec![b'1'; READING_BYTES];
        let reading = Reading { time: now(), content_type: ContentType::TEXT, bytes };
        seller.publish(reading).await.expect("an open seller");
        // Each chunk causes one event.
        events.recv().await.expect("an event of the chunk").expect("no trouble");
    }
    let writer = GroupCommitWriter::start(at_buyer.clone());
    let before = seller.writes().1;
    let start = buyer::Counter::starting_at(0);
    let resumed = BuyerChannel { channel: channel.clone(), chain, counter: start };
    let wanted =
        PurchaseOptions { readings_max: Some(ticks.into()), ..PurchaseOptions::new(listing) };
    let dial = BuyerEndpoint::open().await.expect("a free port");
    let mut session =
        BuyerSession::new(wanted, resumed, Arc::new(issuer(0)), ledger, dial, writer.clone());
    let begun = Instant::now();
    let serve = async {
        let guest = endpoint.guests.accept().await.expect("a buyer");
        let quic = guest.connection.clone();
        seller.serve(guest.connection.clone(), Box::new(guest)).await.expect("an open seller");
        quic
    };
    let buy = async {
        let mut keyed = 0;
        while let Some(event) = session.next().await {
            let event = event.expect("a working disk");
            keyed += u32::from(matches!(event, BuyerSessionEvent::Event(Event::Readings { .. })));
        }
        assert_eq!(keyed, ticks, "the buyer received all readings");
        begun.elapsed()
    };
    let (quic, time) = tokio::join!(serve, buy);
    let stats = quic.stats();
    let record = |store: &Arc<dyn Store>, table| {
        let found = store.read(table, channel.id.as_bytes()).expect("a working disk");
        found.map_or(0, |record| record.len())
    };
    let reading = |(_, chunk): &(Vec<u8>, bytes::Bytes)| chunk.clone();
    let chunks = at_seller.list(Table::Ciphertext, &[], 1).expect("a working disk");
    let ciphertext = chunks.first().map(reading).expect("a chunk");
    let batch = BodyId([0; 32]);
    let chunk = SealedChunk { sequence: 0, ticks: 1, end: 1, batch, ciphertext };
    TradeResult {
        time,
        syncs: [seller.writes().1 - before, writer.counts().1],
        udp_bytes: stats.udp_tx.bytes + stats.udp_rx.bytes,
        records: [record(&at_seller, Table::Counter), record(&at_buyer, Table::Progress)],
        chunk: ToBuyer::Chunk(chunk).to_bytes().len(),
    }
}

/// Transfers the same frames and records without market logic.
async fn transfer_frames(ticks: u32, taken: &TradeResult) -> Duration {
    let dirs = [folder(), folder()];
    let [at_seller, at_buyer] =
        dirs.each_ref().map(|dir| GroupCommitWriter::start(store(dir.path())));
    let [seller_bytes, buyer_bytes] = taken.records;
    let word = weft_core::digest::PayWord([1; 32]);
    let tick = ToSeller::Tick(Tick { index: 1, word }).to_bytes();
    let key = ToBuyer::Key(Key { index: 1, key: [2; 32] }).to_bytes();
    let chunk = vec![3; taken.chunk];
    let mut endpoint = seller_endpoint().await;
    let id = endpoint.endpoint;
    let address = endpoint.addresses.first().copied().expect("one");
    let caller = BuyerEndpoint::open().await.expect("a free port");
    let begun = Instant::now();
    let serve = async {
        let guest = endpoint.guests.accept().await.expect("a buyer");
        let (mut to, mut from) = guest.connection.accept_bi().await.expect("a stream");
        let mut left = ticks as usize;
        for _ in 0..AHEAD.min(left) {
            to.write_all(&chunk).await.expect("a reader");
            left -= 1;
        }
        let mut paid = vec![0; tick.len()];
        from.read_exact(&mut [0]).await.expect("a greeting");
        for _ in 0..ticks {
            from.read_exact(&mut paid).await.expect("a payment");
            at_seller.write(record(seller_bytes)).await.expect("a working disk");
            to.write_all(&key).await.expect("a reader");
            if left > 0 {
                to.write_all(&chunk).await.expect("a reader");
                left -= 1;
            }
        }
        to.finish().expect("a stream");
        // The buyer closes the connection when it has received everything.
        let _ = guest.connection.closed().await;
    };
    let buy = async {
        let quic = caller.dial(id, address).await.expect("a seller");
        let (mut to, mut from) = quic.open_bi().await.expect("a stream");
        let mut ahead = vec![0; chunk.len()];
        let mut key = vec![0; key.len()];
        // A QUIC stream becomes visible to the peer with its first byte.
        to.write_all(b"?").await.expect("a reader");
        for _ in 0..AHEAD.min(ticks as usize) {
            from.read_exact(&mut ahead).await.expect("a chunk");
        }
        for paid in 0..ticks as usize {
            at_buyer.write(record(buyer_bytes)).await.expect("a working disk");
            to.write_all(&tick).await.expect("a reader");
            from.read_exact(&mut key).await.expect("a key");
            if paid + AHEAD < ticks as usize {
                from.read_exact(&mut ahead).await.expect("a chunk");
            }
        }
        let time = begun.elapsed();
        quic.close(0_u32.into(), b"done");
        time
    };
    let ((), time) = tokio::join!(serve, buy);
    time
}

fn record(bytes: usize) -> WriteBatch {
    let mut batch = WriteBatch::default();
    batch.put(Table::Counter, &[6; 32], vec![4; bytes]);
    batch
}
