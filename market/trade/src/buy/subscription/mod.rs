//! Subscription: buys all streams of one seller with a pattern, within a budget per month.
//!
//! ```text
//!  catalogue    the seller's offers with the pattern
//!  coordinator  runs the planner of `weft-market`, and one task for each of its actions
//!  task         a probe, a purchase or a refund of one offer
//!  start        the chunk at which a stream continues
//!  refund       the close of one channel while the subscription is stopped
//!  reports      the texts of notes
//! ```
//!
//! All streams share one store, one socket and one ledger interface.
//!
//! Invariant: a chunk counts as received only after the program has processed its last reading.

mod catalogue;
mod coordinator;
pub(super) mod refund;
mod reports;
mod start;
mod task;

use std::{path::PathBuf, sync::Arc, vec};

use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
};
use weft_api::{
    StreamFilter,
    content::{decode, signed::Demand},
};
use weft_core::{
    address::NetworkKind,
    market::{
        batch::{Reading, SealLevel},
        terms::Unit,
    },
    units::Amount,
};
use weft_market::subscription::SubscriptionTerms;
use weft_text::{Error, Notes};

use self::{
    coordinator::Coordinator,
    reports::{NoteQueue, Reports},
};
use super::{
    bought_file::BoughtFile,
    readings::{BoughtReading, PaymentProofs},
    stream_purchase::PurchasedReading,
};
use crate::{MarketAccount, MarketContext};

/// The seller and the limits of a subscription.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SubscribeOptions {
    /// The address or label of the seller, or the name of a site's partner.
    pub seller: String,
    /// The most that the payments of a calendar month in UTC and all deposits add up to.
    pub budget: u64,
    /// The highest price of one unit. A stream with a higher price waits for a lower one.
    pub max_price: u64,
    /// The unit of `max_price`. An offer with another unit waits, unless that unit is a chunk.
    pub per: Unit,
    /// The time of the first wanted measurement, in the forms of `ReadOptions`. Only the first run
    /// sets it; the default is that run.
    pub since: Option<String>,
    /// As in [`BuyOptions`](super::BuyOptions). A later run with the same account, seller and
    /// pattern continues from its records.
    pub directory: PathBuf,
    /// Stops the subscription after this number of readings. Paid chunks still arrive.
    pub limit: Option<u64>,
    /// Whether a stop asks the seller to return the deposits. Otherwise the next run uses them, or
    /// they return within 25 hours.
    pub refund: bool,
    /// The required signer of the readings.
    pub level: SealLevel,
    /// As in [`BuyOptions`](super::BuyOptions). An offer that names no such sensor waits.
    pub sensor_signature: Option<String>,
    /// As in [`BuyOptions`](super::BuyOptions).
    pub committee: Option<PathBuf>,
    /// Whether the proofs of batches are not verified.
    pub trust_node: bool,
}

/// A running subscription. Dropping it is as safe as a crash.
pub struct Subscription {
    chunks: mpsc::Receiver<DeliveredChunk>,
    notes: NoteQueue,
    current: Option<DeliveredChunk>,
    /// Readings until the stop.
    left: u64,
    kind: NetworkKind,
    stop: watch::Sender<bool>,
    coordinator: JoinSet<Result<(), Error>>,
    /// Kept while the last proofs are saved, because the program can cancel that wait.
    failure: Option<Error>,
    proofs: Box<dyn PaymentProofs>,
}

/// The streams of a subscription, with the names of its options resolved.
#[derive(Clone, Debug)]
pub struct SubscribedStreams {
    /// The pattern of their names.
    pub pattern: StreamFilter,
    /// The address of their seller.
    pub seller: String,
    /// The signature that each reading must have.
    pub demand: Option<Demand>,
}

/// A reading, with the file that names its stream and its issuer.
type FiledReading = (Arc<BoughtFile>, PurchasedReading);

struct DeliveredChunk {
    readings: vec::IntoIter<FiledReading>,
    processed: oneshot::Sender<()>,
}

impl SubscribeOptions {
    /// Buys from `seller` for at most `budget` base units per month and `max_price` per reading.
    pub fn new(seller: impl Into<String>, budget: u64, max_price: u64) -> Self {
        Self {
            seller: seller.into(),
            budget,
            max_price,
            per: Unit::Reading,
            since: None,
            directory: PathBuf::new(),
            limit: None,
            refund: false,
            level: SealLevel::Gateway,
            sensor_signature: None,
            committee: None,
            trust_node: false,
        }
    }
}

/// Buys `streams` within the limits of `options`, and follows new streams and new prices.
/// `account` locks the key, and runs only after the limits have passed their checks.
pub fn subscribe<'a>(
    streams: SubscribedStreams,
    options: &'a SubscribeOptions,
    market: MarketContext,
    account: BoxFuture<'a, Result<MarketAccount, Error>>,
    proofs: Box<dyn PaymentProofs>,
    notes: Notes,
) -> BoxFuture<'a, Result<Subscription, Error>> {
    Box::pin(async move {
        let kind = market.node.kind().await?;
        // Each purchase waits until its chunk is processed, so a longer queue would not help.
        let (deliveries, chunks) = mpsc::channel(1);
        let left = options.limit.unwrap_or(u64::MAX);
        let (stop, stopping) = watch::channel(left == 0);
        let terms = SubscriptionTerms {
            budget: Amount(options.budget),
            max_price: Amount(options.max_price),
            unit: options.per,
        };
        let (reports, queue) = Reports::new(terms, market.node.currency().await, notes);
        let opened =
            Coordinator::open(streams, options, market, account, deliveries, reports, notes)
                .await?;
        let mut coordinator = JoinSet::new();
        coordinator.spawn(opened.run(stopping));
        Ok(Subscription {
            notes: queue,
            chunks,
            current: None,
            left,
            kind,
            stop,
            coordinator,
            failure: None,
            proofs,
        })
    })
}

impl Subscription {
    /// Confirms the previous reading, and returns the next one of any stream. Returns `None` after
    /// a stop. After a crash, the next run can repeat the last chunk of each stream. Cancel safe.
    ///
    /// A used-up budget, a high price, an outage and a gap are [`Notes`], and the call waits on.
    /// The call fails for a dishonest seller or node, and for a broken store.
    pub async fn next(&mut self) -> Result<Option<BoughtReading>, Error> {
        let Some((file, bought)) = self.next_paid().await? else { return Ok(None) };
        let Reading { time, content_type, bytes } = &bought.reading;
        let decoded = decode(&file.stream, *content_type, bytes, time.as_millis());
        Ok(Some(BoughtReading::new(&bought, decoded, &file.stream, &file.source, self.kind)))
    }

    /// Stops paying. [`Self::next`] returns the readings that are paid already, and then `None`.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// As [`Self::next`], without decoding.
    #[doc(hidden)]
    pub async fn next_paid(&mut self) -> Result<Option<FiledReading>, Error> {
        loop {
            self.notes.flush().await;
            if let Some(reading) = self.current.as_mut().and_then(|chunk| chunk.readings.next()) {
                self.left = self.left.saturating_sub(1);
                if self.left == 0 {
                    self.stop();
                }
                return Ok(Some(reading));
            }
            if let Some(chunk) = self.current.take() {
                // A purchase that has ended meanwhile repeats the chunk.
                let _ = chunk.processed.send(());
            }
            tokio::select! {
                true = self.notes.forward() => continue,
                chunk = self.chunks.recv() => self.current = chunk,
            }
            if self.current.is_none() {
                self.notes.flush().await;
                if let Some(ended) = self.coordinator.join_next().await {
                    self.failure = ended.map_err(Error::failed).flatten().err();
                }
                self.proofs.finish().await;
                return self.failure.take().map_or(Ok(None), Err);
            }
        }
    }
}
