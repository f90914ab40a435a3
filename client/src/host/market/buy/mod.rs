//! Buyer: purchases a stream of readings through one payment channel after the other.
//!
//! Invariant: all work that outlasts a call of `next` is a stored future, so that the call is
//! cancel safe.

mod steps;

use std::{collections::VecDeque, path::Path, sync::Arc, time::Duration};

use futures_util::{Stream, future::BoxFuture, stream};
use tokio::{sync::oneshot, time::Instant};
use weft_core::{
    digest::BodyId,
    keys::Sign,
    market::{batch::Reading, objects::Listing},
    time::Backoff,
    units::Amount,
};
use weft_market::{
    buyer::EndReason,
    drive::{BuyerSession, Dial, GroupCommitWriter, Ledger},
    store::{BuyerRecords, FjallStore, Store},
};

use super::{
    Budget, BuyerEndpoint, HttpLedger, MarketBuyer, MarketError, PeriodPrice, PurchaseEvent,
    PurchasedReading, blocking,
    renewal::{Plan, Renewal},
};

/// Shortest and longest pause before a session. Pauses grow while sessions end without a payment.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Purchase in progress. Requesting the next event confirms that the previous one was processed.
/// After a crash, an unconfirmed reading is delivered again without a second payment.
///
/// The purchase extends its channel, and replaces one that has ended or is used up, as far as the
/// budget allows. It fails with [`MarketError::NoOffer`] once its offer has ended.
pub struct StreamPurchase {
    state: State,
    renewal: Renewal,
    writer: GroupCommitWriter,
    key: Arc<dyn Sign>,
    channel: BodyId,
    ready: VecDeque<PurchaseEvent>,
    /// Deletes the stored gaps, once the caller has taken them from `ready`.
    confirmation: Option<BoxFuture<'static, Result<(), MarketError>>>,
    /// The readings of the last chunk, and its blinding.
    chunk: Vec<Reading>,
    blinding: Option<Reading>,
    /// Amount spent by earlier channels for this offer, and by the current one.
    before: Amount,
    spent: Amount,
    /// Amount that the current channel can pay in total.
    capacity: Amount,
    has_paid: bool,
    is_stopping: bool,
    backoff: Backoff,
}

enum State {
    Buying(Box<Session>),
    /// A plan is in progress, after a session that ended for this reason.
    Planning(BoxFuture<'static, (Renewal, Result<Plan, MarketError>)>, EndReason),
    Ended,
}

struct Session {
    session: BuyerSession,
    start: Instant,
    next_bought: Option<u64>,
    end: Option<EndReason>,
    /// Finds out whether the purchase waits for an offer or a channel that has ended.
    check: Option<BoxFuture<'static, bool>>,
    _extension: oneshot::Sender<()>,
}

impl StreamPurchase {
    /// Buys `offer` within `budget`. The directory `dir` stores channels and position, so that
    /// another call continues there, also after a crash. `key` belongs to the account of `ledger`.
    pub async fn open(
        offer: BodyId,
        budget: Budget,
        dir: &Path,
        key: Arc<dyn Sign>,
        ledger: Arc<HttpLedger>,
    ) -> Result<Self, MarketError> {
        ledger.require_key().await?;
        let store = blocking(&dir.to_owned(), |dir| FjallStore::open(&dir)).await?;
        let store: Arc<dyn Store> = Arc::new(store);
        let caller = BuyerEndpoint::open().await?;
        let records = BuyerRecords::new(store.clone());
        let writer = GroupCommitWriter::start(store);
        Self::open_with(offer, budget, &records, writer, key, ledger, caller).await
    }

    /// Buys with a store and a socket that may be shared.
    pub async fn open_with(
        offer: BodyId,
        budget: Budget,
        records: &BuyerRecords,
        writer: GroupCommitWriter,
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Result<Self, MarketError> {
        MarketBuyer::new((records.clone(), writer), key, ledger, dial)
            .buy(offer, budget, None)
            .await
    }

    pub(super) async fn start(
        offer: BodyId,
        budget: Budget,
        period: Option<PeriodPrice>,
        MarketBuyer { records, writer, key, ledger, dial }: MarketBuyer,
    ) -> Result<Self, MarketError> {
        let mut renewal = Renewal::new(offer, budget, period, records, ledger, dial).await?;
        let plan = renewal.plan_next().await?;
        if let Plan::Exhausted(spent) = plan {
            return Err(EndReason::SpendCap { spent, limit: Amount(budget.max) }.into());
        }
        let mut purchase = Self {
            state: State::Ended,
            renewal,
            writer,
            key,
            channel: BodyId::ZERO,
            ready: VecDeque::new(),
            confirmation: None,
            chunk: Vec::new(),
            blinding: None,
            before: Amount::ZERO,
            spent: Amount::ZERO,
            capacity: Amount::ZERO,
            has_paid: false,
            is_stopping: false,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
        };
        purchase.follow(plan, EndReason::Settled);
        Ok(purchase)
    }

    /// Explains an end with [`EndReason::ChainUsed`]: fails with [`EndReason::SpendCap`] if the
    /// budget allows no more than the used channel could pay. Otherwise returns `false`, because
    /// [`Self::next`] has opened each channel that the budget allows.
    pub async fn renew(&mut self) -> Result<bool, MarketError> {
        let limit = Amount(self.renewal.budget.max);
        let beyond_channel = limit.0.saturating_sub(self.before.0).saturating_sub(self.capacity.0);
        if beyond_channel < self.listing().offer.price.0 {
            return Err(EndReason::SpendCap { spent: self.total_spent(), limit }.into());
        }
        Ok(false)
    }

    /// Returns the offer as listed on the ledger.
    pub const fn listing(&self) -> &Listing {
        &self.renewal.listing
    }

    /// Returns the id of the current payment channel.
    pub const fn channel(&self) -> BodyId {
        self.channel
    }

    /// Returns the records of the purchase.
    pub const fn records(&self) -> &BuyerRecords {
        &self.renewal.records
    }

    /// Whether this run has paid through the current channel.
    pub const fn has_paid(&self) -> bool {
        self.has_paid
    }

    /// The blinding of the chunk with the last returned reading. Evidence of the chunk needs it.
    pub const fn blinding(&self) -> Option<&Reading> {
        self.blinding.as_ref()
    }

    /// All readings of the chunk with the last returned reading.
    pub fn chunk(&self) -> &[Reading] {
        &self.chunk
    }

    /// Stops paying. Readings that are already paid still arrive, then the purchase ends.
    pub fn stop(&mut self) {
        self.is_stopping = true;
        match &mut self.state {
            State::Buying(buying) => buying.session.stop(),
            State::Planning(..) => self.end(EndReason::Stopped),
            State::Ended => {}
        }
    }

    /// Returns the next event; `None` after the end. Cancel safe: dropping the future loses no
    /// event.
    pub async fn next(&mut self) -> Option<Result<PurchaseEvent, MarketError>> {
        while self.ready.is_empty() {
            if matches!(self.state, State::Ended) {
                return None;
            }
            if let Err(error) = self.step().await {
                self.state = State::Ended;
                return Some(Err(error));
            }
        }
        self.ready.pop_front().map(Ok)
    }

    /// Returns only the readings, as a stream. An unexpected end of the purchase is its last item.
    pub fn readings(self) -> impl Stream<Item = Result<PurchasedReading, MarketError>> + Send {
        stream::unfold(Some(self), |buying| async move {
            let mut buying = buying?;
            loop {
                match buying.next().await? {
                    Ok(PurchaseEvent::Reading(bought)) => return Some((Ok(*bought), Some(buying))),
                    Ok(PurchaseEvent::Gap { .. } | PurchaseEvent::Waiting(_))
                    | Ok(PurchaseEvent::Ended(EndReason::Stopped)) => {}
                    Ok(PurchaseEvent::Ended(end)) => {
                        // Confirms the last readings before the stream ends.
                        while buying.next().await.is_some() {}
                        return Some((Err(end.into()), None));
                    }
                    Err(error) => return Some((Err(error), None)),
                }
            }
        })
    }
}
