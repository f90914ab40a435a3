//! `weft bench market`: many buyers of one or more paid streams, in one process.
//!
//! Each buyer has its own channel, connection and counters, and pays like `weft market buy`. The
//! buyers share a socket, a disk and the ledger's answers about batches: the cost of a separate
//! node for each buyer is not measured.
//!
//! Invariant: a buyer is complete if it has all chunks from the first one on, each once and in
//! order, up to the requested number of readings.

mod tally;

use std::{collections::HashMap, path::PathBuf, pin::pin, sync::Arc};

use clap::value_parser;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use tokio::{
    sync::OnceCell,
    task::JoinSet,
    time::{Duration, Instant},
};
use weft_api::{Attach, NodeClient};
use weft_cli::{
    account::Account, failure::Failure, output::Output, signals::shutdown_signal, target::Target,
};
use weft_core::{
    address::Address,
    digest::BodyId,
    market::{
        batch::{CHUNK_READINGS_MAX, SealLevel},
        objects::Listing,
    },
    time::Time,
    tx::{Data, NetworkId, Payload, SealedBody},
    units::Amount,
};
use weft_market::{
    buyer::{Event, Exposure, PurchaseOptions},
    ledger::OpenChannel,
    store::{BuyerRecords, MarketStore, Store},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::{
    ledger_error::{LedgerError, LedgerFuture},
    store::group_commit::GroupCommitWriter,
};
use weft_trade::{
    MarketError,
    buy::{BuyerSession, BuyerSessionEvent, ChannelSettings, open_channel, request_terms},
    ledger::{HttpLedger, Ledger},
};

use self::tally::{Tally, take};

/// Channels to open concurrently.
const OPENING_AT_ONCE: usize = 64;

/// Buyers that connect concurrently. A seller refuses more than 64 handshakes of one network.
const CONNECTING_AT_ONCE: usize = 32;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    order: Order,
    #[command(flatten)]
    target: Target,
}

/// The buyers, and the readings that each of them buys.
#[derive(Debug, clap::Args)]
pub(crate) struct Order {
    /// Id of the offer; `weft market list` shows it. The buyers spread over several offers, each
    /// of which needs the first chunk
    #[arg(required = true, value_name = "OFFER")]
    pub(crate) offers: Vec<BodyId>,
    /// Number of buyers
    #[arg(long, value_name = "N", default_value_t = 100,
        value_parser = value_parser!(u32).range(1..=10_000))]
    pub(crate) buyers: u32,
    /// Readings per buyer
    #[arg(long, value_name = "N", default_value_t = 100,
        value_parser = value_parser!(u64).range(1..=60_000))]
    pub(crate) readings: u64,
    /// First chunk to buy, if the seller still has it [default: the next one]
    #[arg(long, value_name = "CHUNK")]
    pub(crate) from: Option<u64>,
    /// Maximum amount per buyer that is paid before the data arrives, in base units [default: one
    /// chunk]
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) exposure: Option<u64>,
    /// Folder for the buyers' state; created if it is missing
    #[arg(long, value_name = "DIR", default_value = "weft-bench")]
    pub(crate) dir: PathBuf,
    /// Key file of the account that opens the channels [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { order, target } = args;
    let purchase = Purchase::open(&order, &target.client()?, output).await?;
    let tally = purchase.run(output).await?;
    output.show(&tally.value(order.readings), || tally.text(order.readings))
}

impl Order {
    fn wanted(&self, listing: Listing) -> PurchaseOptions {
        PurchaseOptions {
            exposure: self
                .exposure
                .map_or(Exposure::OneChunk, |most| Exposure::AtMost(Amount(most))),
            readings_max: Some(self.readings),
            ..PurchaseOptions::new(listing)
        }
    }
}

/// The sessions of all buyers.
pub(crate) struct Purchase {
    sessions: Vec<BuyerSession>,
    writer: GroupCommitWriter,
    /// First chunk of each buyer.
    first: u64,
}

impl Purchase {
    /// Opens a channel for each buyer.
    pub(crate) async fn open(
        order: &Order,
        node: &NodeClient,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut account = Account::open(order.key.as_deref(), output)?;
        let poster = Arc::new(account.poster(node.clone(), Attach::Here).await?);
        let genesis = node.genesis().await?;
        let dust = genesis.params.dust;
        let ledger = HttpLedger::open(node.clone(), poster.clone()).await?.proving(genesis);
        let ledger: Arc<dyn Ledger> = Arc::new(CachedLedger { ledger, batches: Mutex::default() });
        let mut offers = Vec::new();
        for id in &order.offers {
            let listing = ledger.listing(*id).await.map_err(MarketError::from)?;
            let wanted = order.wanted(listing.ok_or(MarketError::NoOffer)?);
            offers.push((wanted, node.offer(*id).await?.offer.is_net()));
        }
        let listing = &offers.first().ok_or(MarketError::NoOffer)?.0.listing;
        let store = MarketStore::open(&order.dir).map_err(MarketError::from)?;
        let store: Arc<dyn Store> = Arc::new(store);
        let endpoint = BuyerEndpoint::open().await.map_err(MarketError::from)?;

        let quote = request_terms(&*ledger, &*endpoint, listing, SealLevel::Gateway, false).await;
        let quote = quote?.quote;
        let first = order.from.map_or(quote.next, |from| from.max(quote.first));
        // The last chunk may contain more readings than requested.
        let ticks = order.readings.saturating_add(CHUNK_READINGS_MAX as u64);
        let deposit = Amount(listing.offer.price.0.saturating_mul(ticks)).max(dust);
        output.note(&format!("opening {} channels with {deposit} each", order.buyers));
        let begun = Instant::now();
        let book = BuyerRecords::new(store.clone());
        let opened = stream::iter((0..order.buyers).zip(offers.iter().cycle()))
            .map(|(_, (wanted, _))| {
                open_channel(&*ledger, &book, &wanted.listing, ChannelSettings::of(deposit), first)
            })
            .buffered(OPENING_AT_ONCE)
            .try_collect::<Vec<_>>()
            .await;
        account.remember(&poster).await?;
        let channels = opened?;
        output
            .note(&format!("opened in {:.1} s; buying from chunk {first}", secs(begun.elapsed())));

        let writer = GroupCommitWriter::start(store);
        let mut sessions = Vec::new();
        for (channel, (wanted, is_net)) in channels.into_iter().zip(offers.into_iter().cycle()) {
            let key = account.signer();
            let dial = endpoint.clone();
            let mut session =
                BuyerSession::new(wanted, channel, key, ledger.clone(), dial, writer.clone());
            if is_net {
                session.count_net_readings();
            }
            sessions.push(session);
        }
        Ok(Self { sessions, writer, first })
    }

    /// Waits until the seller has welcomed each buyer. No buyer pays before [`Self::run`].
    pub(crate) async fn connect(&mut self) -> Result<(), Failure> {
        let sessions = stream::iter(&mut self.sessions).map(Ok);
        sessions.try_for_each_concurrent(CONNECTING_AT_ONCE, wait_for_welcome).await
    }

    /// Runs the buyers until all are done, or a shutdown signal arrives.
    pub(crate) async fn run(self, output: Output) -> Result<Tally, Failure> {
        let Self { sessions, writer, first } = self;
        let tally = Arc::new(Mutex::new(Tally::new(sessions.len(), first)));
        let mut buyers = JoinSet::new();
        for (number, session) in sessions.into_iter().enumerate() {
            buyers.spawn(take(number, session, tally.clone()));
        }
        let mut asked = pin!(shutdown_signal());
        loop {
            tokio::select! {
                ended = &mut asked => {
                    ended?;
                    output.note("stopped before all buyers were complete");
                    break;
                }
                done = buyers.join_next() => if done.is_none() { break },
            }
        }
        buyers.shutdown().await;
        let mut tally = tally.lock().clone();
        tally.writes = writer.counts();
        Ok(tally)
    }
}

async fn wait_for_welcome(session: &mut BuyerSession) -> Result<(), Failure> {
    while let Some(event) = session.next().await {
        match event.map_err(Failure::failed)? {
            BuyerSessionEvent::Event(Event::Began { .. }) => break,
            BuyerSessionEvent::Event(Event::Ended(end)) => return Err(Failure::failed(end)),
            _ => {}
        }
    }
    Ok(())
}

/// A ledger that requests each batch once for all buyers.
struct CachedLedger {
    ledger: HttpLedger,
    batches: Mutex<HashMap<BodyId, Arc<Batch>>>,
}

type Batch = OnceCell<(Address, Data)>;

impl CachedLedger {
    async fn batch(&self, body: BodyId) -> Result<Option<(Address, Data)>, LedgerError> {
        let cell = {
            let mut batches = self.batches.lock();
            batches.entry(body).or_default().clone()
        };
        // A missing batch is requested again the next time.
        let found = cell.get_or_try_init(async || {
            self.ledger.data(body).await.transpose().ok_or(None)?.map_err(Some)
        });
        match found.await {
            Ok(found) => Ok(Some(found.clone())),
            Err(None) => Ok(None),
            Err(Some(error)) => Err(error),
        }
    }
}

impl Ledger for CachedLedger {
    fn network(&self) -> NetworkId {
        self.ledger.network()
    }

    fn account(&self) -> Address {
        self.ledger.account()
    }

    fn seal(&self, payload: Payload) -> LedgerFuture<'_, SealedBody> {
        self.ledger.seal(payload)
    }

    fn send<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()> {
        self.ledger.send(sealed)
    }

    fn finish(&self, body: BodyId) -> LedgerFuture<'_, ()> {
        self.ledger.finish(body)
    }

    fn listing(&self, offer: BodyId) -> LedgerFuture<'_, Option<Listing>> {
        self.ledger.listing(offer)
    }

    fn channel(&self, id: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>> {
        self.ledger.channel(id)
    }

    fn data(&self, body: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>> {
        Box::pin(self.batch(body))
    }

    fn is_proving(&self) -> bool {
        self.ledger.is_proving()
    }

    fn committed(&self, last: Time) -> LedgerFuture<'_, Time> {
        self.ledger.committed(last)
    }
}

fn secs(time: Duration) -> f64 {
    time.as_secs_f64()
}
