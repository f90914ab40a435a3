//! Buyer of a node: one purchase per offer, shared by all local applications that read it.
//!
//! A purchase starts with its first reader and ends with its last. The node's paying account pays.
//! The directory keeps the channel, so the next purchase continues with it.
//!
//! Invariant: at most `offers_max` purchases run, and none spends more than `max`. A reader that
//! does not keep up is disconnected and delays no other.

mod seller_probe;

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use data_encoding::HEXLOWER;
use futures_util::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::{sync::broadcast, task::spawn_blocking, time::sleep};
use weft_api::{Attach, NodeClient, Obstacle, Poster};
use weft_core::{
    digest::BodyId,
    keys::{KeyError, Sign as _},
    market::objects::Listing,
};
use weft_keys::{Key, Location, key_file::KeyFileError};
use weft_node::{
    Config,
    buyer::{Buyer, LiveReading, LocalNode, PurchaseError, PurchaseEvent},
    config::MarketConfig,
};
use weft_tls::wait_until_set;
use weft_trade::{
    MarketError,
    buy::{self, Budget, PurchasedReading, StreamPurchase},
    ledger::HttpLedger,
};

use self::seller_probe::SellerProbe;

/// Readings buffered for a slow reader; a reader that falls further behind is disconnected.
const BEHIND_MAX: usize = 1_024;

/// Interval at which the key of the paying account is compared with the ledger.
const KEY_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// The purchases of a node, and its probes of sellers.
struct NodeBuyer {
    config: MarketConfig,
    /// The key of a URI. Opened once, so that requests cannot repeat a wrong PIN.
    key: Option<Arc<Key>>,
    /// The reason why the key could not buy at its last check.
    key_problem: Mutex<Option<String>>,
    local: LocalNode,
    running: Mutex<HashMap<BodyId, broadcast::Sender<PurchaseEvent>>>,
    /// Held while a purchase starts, so that two readers do not open two channels.
    beginning: tokio::sync::Mutex<()>,
    sellers: SellerProbe,
}

/// Opens the buyer of a node, and watches its key if purchases are enabled.
pub(super) fn open(config: &Config, local: LocalNode) -> Result<Arc<dyn Buyer>, KeyFileError> {
    let key_file = config.market.buyer();
    let key = key_file.filter(|uri| !Location::of(uri).is_file()).map(open_key).transpose()?;
    let dir = config.market.records(&config.node.data_dir);
    let buyer = Arc::new(NodeBuyer {
        config: MarketConfig { dir, ..config.market.clone() },
        key,
        key_problem: Mutex::default(),
        local,
        running: Mutex::default(),
        beginning: tokio::sync::Mutex::default(),
        sellers: SellerProbe::new(config),
    });
    if key_file.is_some() {
        tokio::spawn(buyer.clone().watch_key().boxed());
    }
    Ok(buyer)
}

impl Buyer for NodeBuyer {
    fn subscribe(
        self: Arc<Self>,
        offer: BodyId,
    ) -> BoxFuture<'static, Result<broadcast::Receiver<PurchaseEvent>, PurchaseError>> {
        Box::pin(async move { self.read(offer).await })
    }

    fn key_problem(&self) -> Option<String> {
        self.key_problem.lock().clone()
    }

    fn reaches<'a>(&'a self, listing: &'a Listing) -> BoxFuture<'a, Option<bool>> {
        Box::pin(self.sellers.reaches(listing))
    }
}

impl NodeBuyer {
    /// Checks the key until the node stops, and logs each change.
    async fn watch_key(self: Arc<Self>) {
        let mut stop = self.local.stop.clone();
        loop {
            let problem = tokio::select! {
                () = wait_until_set(&mut stop) => return,
                problem = async {
                    sleep(KEY_CHECK_PERIOD).await;
                    self.check_key().await
                } => problem,
            };
            let before = std::mem::replace(&mut *self.key_problem.lock(), problem.clone());
            match problem {
                problem if problem == before => {}
                Some(problem) => tracing::error!("{problem}"),
                None => tracing::info!("the key for purchases is in force again"),
            }
        }
    }

    async fn check_key(self: &Arc<Self>) -> Option<String> {
        let buyer = self.clone();
        let cause = match spawn_blocking(move || buyer.key()).await.ok()? {
            Err(error) => error.to_string(),
            Ok(key) => {
                let node = self.node().ok()?;
                let address = key.signs_for().text(node.kind().await.ok()?);
                let obstacle = node.obstacle(&address, key.public_key().id()).await.ok()?;
                obstacle.filter(Obstacle::is_key)?.to_string()
            }
        };
        Some(format!("this node cannot buy with market.key_file: {cause}"))
    }

    /// A key file is read for each use, so a rotated key needs no restart.
    fn key(&self) -> Result<Arc<Key>, KeyFileError> {
        match &self.key {
            Some(key) => Ok(key.clone()),
            None => open_key(&self.config.key_file),
        }
    }

    /// Subscribes to an offer, and starts the purchase if it is the first reader.
    async fn read(
        self: &Arc<Self>,
        offer: BodyId,
    ) -> Result<broadcast::Receiver<PurchaseEvent>, PurchaseError> {
        let _beginning = self.beginning.lock().await;
        if let Some(running) = self.running.lock().get(&offer) {
            return Ok(running.subscribe());
        }
        let limit = self.config.offers_max;
        if self.running.lock().len() >= limit {
            return Err(PurchaseError::Busy { limit });
        }
        let key = self.key().map_err(|error| PurchaseError::Key(error.to_string()))?;
        let buying = self.begin(offer, key).await.map_err(|error| purchase_error(&error))?;
        let (sender, receiver) = broadcast::channel(BEHIND_MAX);
        self.running.lock().insert(offer, sender.clone());
        tokio::spawn(self.clone().run(offer, buying, sender).boxed());
        Ok(receiver)
    }

    async fn begin(&self, offer: BodyId, key: Arc<Key>) -> Result<StreamPurchase, MarketError> {
        let node = self.node()?;
        let poster = Poster::open(node.clone(), key.clone(), Attach::Here).await;
        let poster = Arc::new(poster?);
        let ledger = HttpLedger::open(node, poster).await?;
        let budget = Budget::of(self.config.max);
        let dir = self.dir(offer);
        StreamPurchase::open(offer, budget, &dir, key, Arc::new(ledger)).await
    }

    fn node(&self) -> Result<NodeClient, MarketError> {
        let mut api = self.local.api;
        if api.ip().is_unspecified() {
            let local = if api.is_ipv4() { [127, 0, 0, 1].into() } else { IPV6_LOCAL.into() };
            api.set_ip(local);
        }
        Ok(NodeClient::new(&format!("http://{api}"))?.with_token(self.local.reader.as_str()))
    }

    fn dir(&self, offer: BodyId) -> PathBuf {
        let id = offer.to_string();
        self.config.dir.join(format!("buy-{}", id.get(..16).unwrap_or(&id)))
    }

    /// Buys while there are readers.
    async fn run(
        self: Arc<Self>,
        offer: BodyId,
        mut buying: StreamPurchase,
        sender: broadcast::Sender<PurchaseEvent>,
    ) {
        let mut stop = self.local.stop.clone();
        let mut is_stopping = false;
        let end = loop {
            let progress = tokio::select! {
                () = wait_until_set(&mut stop), if !is_stopping => {
                    is_stopping = true;
                    buying.stop();
                    continue;
                }
                progress = buying.next() => progress,
            };
            let event = match progress {
                None => break "the purchase ended".to_owned(),
                Some(Err(error)) => break error.to_string(),
                Some(Ok(buy::PurchaseEvent::Ended(end))) => break end.to_string(),
                Some(Ok(buy::PurchaseEvent::Reading(bought))) => {
                    PurchaseEvent::Reading(Arc::new(live_reading(&bought)))
                }
                Some(Ok(buy::PurchaseEvent::Waiting(cause))) => PurchaseEvent::Note(cause.into()),
                Some(Ok(buy::PurchaseEvent::Gap { from, to })) => {
                    let last = to.saturating_sub(1);
                    PurchaseEvent::Note(format!("gap: chunks {from} to {last} are missing").into())
                }
            };
            if sender.send(event).is_err() && !is_stopping {
                is_stopping = true;
                buying.stop();
            }
        };
        // Releases the directory before another purchase can start.
        drop(buying);
        self.running.lock().remove(&offer);
        tracing::info!(%offer, cause = %end, "purchase ended");
        // An error means that no reader is left.
        let _ = sender.send(PurchaseEvent::Ended(end.into()));
    }
}

fn open_key(uri: &Path) -> Result<Arc<Key>, KeyFileError> {
    weft_keys::open(uri).map(Arc::new).map_err(|error| error.into_file_error(uri))
}

fn purchase_error(error: &MarketError) -> PurchaseError {
    match error.key_error() {
        Some(KeyError::Backend(cause)) => PurchaseError::Key(cause.to_string()),
        _ => PurchaseError::Channel(error.to_string()),
    }
}

fn live_reading(bought: &PurchasedReading) -> LiveReading {
    let reading = &bought.reading;
    let text = std::str::from_utf8(&reading.bytes).ok().map(str::to_owned);
    LiveReading {
        chunk: bought.chunk,
        place: bought.place,
        time: reading.time.as_millis(),
        content_type: reading.content_type.0,
        data: text.is_none().then(|| HEXLOWER.encode(&reading.bytes)),
        text,
        batch: bought.batch,
        ticks: bought.ticks.unwrap_or_default(),
    }
}

/// The IPv6 loopback address.
const IPV6_LOCAL: [u16; 8] = [0, 0, 0, 0, 0, 0, 0, 1];
