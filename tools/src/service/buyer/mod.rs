//! Purchases of streams for local applications: one per offer, shared by all of its readers.
//!
//! A purchase starts with its first reader and ends with its last. The node's paying account pays.
//! The directory keeps the channel, so the next purchase continues with it.
//!
//! Invariant: at most `offers_max` purchases run, and none spends more than `max`. A reader that
//! does not keep up is disconnected and delays no other.

mod token;

use std::{
    collections::HashMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::http::HeaderMap;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::{sync::broadcast, task::spawn_blocking, time::sleep};
use weft_api::{Attach, NodeClient, Obstacle, Poster};
use weft_core::{
    digest::BodyId,
    keys::{KeyError, Sign as _},
};
use weft_keys::{BackendError, Key, Location, key_file::KeyFileError};
use weft_trade::{
    self as market, Budget, HttpLedger, MarketError, PurchasedReading, StreamPurchase,
};

use self::token::Token;
use crate::{
    ops::config::{Config, MarketConfig},
    stop::StopSignal,
    tokens::ReaderToken,
};

/// Readings buffered for a slow reader; a reader that falls further behind is disconnected.
const BEHIND_MAX: usize = 1_024;

/// Interval at which the key of the paying account is compared with the ledger.
const KEY_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// An event for the readers of a purchase.
#[derive(Clone, Debug)]
pub(crate) enum PurchaseEvent {
    /// A new reading.
    Reading(Arc<PurchasedReading>),
    /// A message for the application.
    Note(Arc<str>),
    /// The purchase ended, with the cause.
    Ended(Arc<str>),
}

/// Reason why an offer is not bought.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PurchaseError {
    /// No paying account is configured.
    #[error("this node does not buy streams")]
    NoBuyer,
    /// The maximum number of purchases is running.
    #[error("at most {limit} offers are bought at the same time")]
    Busy {
        /// The limit.
        limit: usize,
    },
    /// The key of the paying account cannot be used.
    #[error(transparent)]
    Key(#[from] KeyFileError),
    /// The agent or the token of that key does not sign.
    #[error(transparent)]
    Signer(BackendError),
    /// The channel cannot be opened.
    #[error(transparent)]
    Market(MarketError),
}

impl From<MarketError> for PurchaseError {
    fn from(error: MarketError) -> Self {
        match error.key_error() {
            Some(KeyError::Backend(cause)) => Self::Signer((**cause).clone()),
            _ => Self::Market(error),
        }
    }
}

/// The purchases of a node.
pub(crate) struct Purchases {
    config: MarketConfig,
    /// The token that readers must present; `None` if purchases are disabled.
    token: Option<Token>,
    /// The key of a URI. Opened once, so that requests cannot repeat a wrong PIN.
    key: Option<Arc<Key>>,
    /// The reason why the key could not buy at its last check.
    key_problem: Mutex<Option<String>>,
    /// Address of the node's own API, which purchases use like any client.
    api: SocketAddr,
    reader: ReaderToken,
    running: Mutex<HashMap<BodyId, broadcast::Sender<PurchaseEvent>>>,
    /// Held while a purchase starts, so that two readers do not open two channels.
    beginning: tokio::sync::Mutex<()>,
    stop: StopSignal,
}

fn open_key(uri: &Path) -> Result<Arc<Key>, KeyFileError> {
    weft_keys::open(uri).map(Arc::new).map_err(|error| error.into_file_error(uri))
}

impl Purchases {
    /// Reads or creates the token if purchases are enabled.
    pub(crate) fn open(
        config: &Config,
        api: SocketAddr,
        reader: ReaderToken,
        stop: StopSignal,
    ) -> Result<Arc<Self>, KeyFileError> {
        let buyer = config.market.buyer();
        let token = buyer.map(|_| Token::open(&config.node.data_dir)).transpose()?;
        let key = buyer.filter(|uri| !Location::of(uri).is_file()).map(open_key).transpose()?;
        let running = Mutex::default();
        let beginning = tokio::sync::Mutex::default();
        let dir = config.market.records(&config.node.data_dir);
        let config = MarketConfig { dir, ..config.market.clone() };
        let key_problem = Mutex::default();
        let purchases =
            Self { config, token, key, key_problem, api, reader, running, beginning, stop };
        let purchases = Arc::new(purchases);
        if purchases.buys() {
            tokio::spawn(purchases.clone().watch_key().boxed());
        }
        Ok(purchases)
    }

    /// The reason why the key of the paying account cannot buy, with the next step.
    pub(crate) fn key_problem(&self) -> Option<String> {
        self.key_problem.lock().clone()
    }

    /// Checks the key until the node stops, and logs each change.
    async fn watch_key(self: Arc<Self>) {
        let mut stop = self.stop.clone();
        loop {
            let problem = tokio::select! {
                () = stop.wait() => return,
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
        let purchases = self.clone();
        let cause = match spawn_blocking(move || purchases.key()).await.ok()? {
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
    fn key(&self) -> Result<Arc<Key>, PurchaseError> {
        let file = self.config.buyer().ok_or(PurchaseError::NoBuyer)?;
        Ok(self.key.clone().map_or_else(|| open_key(file), Ok)?)
    }

    /// Whether purchases are enabled.
    pub(crate) fn buys(&self) -> bool {
        self.config.buyer().is_some()
    }

    /// Whether a request contains the token.
    pub(crate) fn is_token_in(&self, headers: &HeaderMap) -> bool {
        self.token.as_ref().is_some_and(|token| token.is_in(headers))
    }

    /// Whether applications on other machines may connect.
    pub(crate) const fn is_exposed(&self) -> bool {
        self.config.exposed
    }

    /// Subscribes to an offer, and starts the purchase if it is the first reader.
    pub(crate) async fn read(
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
        let buying = self.begin(offer).await?;
        let (sender, receiver) = broadcast::channel(BEHIND_MAX);
        self.running.lock().insert(offer, sender.clone());
        tokio::spawn(self.clone().run(offer, buying, sender).boxed());
        Ok(receiver)
    }

    async fn begin(&self, offer: BodyId) -> Result<StreamPurchase, PurchaseError> {
        let key = self.key()?;
        let node = self.node()?;
        let poster = Poster::open(node.clone(), key.clone(), Attach::Here).await;
        let poster = Arc::new(poster.map_err(MarketError::from)?);
        let ledger = HttpLedger::open(node, poster).await.map_err(MarketError::from)?;
        let budget = Budget::of(self.config.max);
        let dir = self.dir(offer);
        Ok(StreamPurchase::open(offer, budget, &dir, key, Arc::new(ledger)).await?)
    }

    fn node(&self) -> Result<NodeClient, MarketError> {
        let mut api = self.api;
        if api.ip().is_unspecified() {
            let local = if api.is_ipv4() { [127, 0, 0, 1].into() } else { IPV6_LOCAL.into() };
            api.set_ip(local);
        }
        Ok(NodeClient::new(&format!("http://{api}"))?.with_token(self.reader.as_str()))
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
        let mut stop = self.stop.clone();
        let mut is_stopping = false;
        let end = loop {
            let progress = tokio::select! {
                () = stop.wait(), if !is_stopping => {
                    is_stopping = true;
                    buying.stop();
                    continue;
                }
                progress = buying.next() => progress,
            };
            let event = match progress {
                None => break "the purchase ended".to_owned(),
                Some(Err(error)) => break error.to_string(),
                Some(Ok(market::PurchaseEvent::Ended(end))) => break end.to_string(),
                Some(Ok(market::PurchaseEvent::Reading(bought))) => {
                    PurchaseEvent::Reading(Arc::new(*bought))
                }
                Some(Ok(market::PurchaseEvent::Waiting(cause))) => {
                    PurchaseEvent::Note(cause.into())
                }
                Some(Ok(market::PurchaseEvent::Gap { from, to })) => {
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

/// The IPv6 loopback address.
const IPV6_LOCAL: [u16; 8] = [0, 0, 0, 0, 0, 0, 0, 1];
