//! Renewal of a purchase: selects, extends or opens the channel of its next session.
//!
//! Invariants:
//! - The amounts spent and the deposits of open channels together stay within the budget. Only
//!   after a raise, the rest of a channel for the lower budget may be locked in addition.
//! - A session starts at the position of the one before, and ends before each bought chunk.

use std::{ops::Range, sync::Arc, time::Duration};

use tokio::{sync::oneshot, time::sleep};
use weft_core::{
    digest::BodyId,
    market::{
        chain::CHAIN_MAX,
        objects::{Channel, Listing},
        terms::GRACE_MAX,
    },
    units::Amount,
};
use weft_market::{
    buyer::EndReason,
    drive::{
        BuyerChannel, ChannelSettings, ChannelSurvey, Dial, Ledger, OpenError, TermsRequestError,
        extend_channel, open_channel, request_terms, retry_transient,
    },
    frame::{Code, Quote},
    seal::BatchMismatch,
    store::BuyerRecords,
};

use super::{Budget, MarketError, blocking};
use crate::host::codes;

/// Interval between two checks of the expiry of a channel in use.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(60);

/// State of a purchase that outlives its channels.
#[derive(Clone)]
pub(super) struct Renewal {
    pub(super) listing: Listing,
    pub(super) budget: Budget,
    pub(super) records: BuyerRecords,
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) dial: Arc<dyn Dial>,
    /// End of the last session, until it is handled.
    pub(super) ended: Option<SessionEnd>,
    /// Whether this run may give up a paid chunk. A dishonest seller could repeat that loss, so
    /// only a payment of an earlier run qualifies.
    pub(super) may_give_up: bool,
    /// Open channels whose rest buys no chunk.
    used_up: Vec<BodyId>,
    /// Chunk whose batch the node lacked, although it was not pruned. It gets a second session.
    doubted: Option<u64>,
}

#[derive(Clone)]
pub(super) struct SessionEnd {
    pub(super) channel: BodyId,
    pub(super) reason: EndReason,
    /// Bought chunk before which the session had to stop.
    pub(super) next_bought: Option<u64>,
}

/// Next step of a purchase.
pub(super) enum Plan {
    Buy(Box<SessionPlan>),
    /// The budget is locked in this channel until its refund.
    AwaitRefund(BodyId),
    /// The budget allows no further channel. This amount is spent.
    Exhausted(Amount),
    /// The purchase cannot continue.
    End(EndReason),
}

pub(super) struct SessionPlan {
    pub(super) channel: BuyerChannel,
    /// Amount spent through all other channels.
    pub(super) before: Amount,
    /// First later chunk that is bought already.
    pub(super) next_bought: Option<u64>,
    /// Gaps that are not reported yet.
    pub(super) gaps: Vec<Range<u64>>,
}

impl Renewal {
    pub(super) fn new(
        listing: Listing,
        budget: Budget,
        records: BuyerRecords,
        (ledger, dial): (Arc<dyn Ledger>, Arc<dyn Dial>),
    ) -> Self {
        let (ended, used_up, doubted) = (None, Vec::new(), None);
        Self { listing, budget, records, ledger, dial, ended, may_give_up: true, used_up, doubted }
    }

    /// Handles the end of the last session, if that is still due, and plans the next step.
    pub(super) async fn plan_next(&mut self) -> Result<Plan, MarketError> {
        if let Some(ended) = self.ended.clone() {
            if !self.can_continue(&ended).await? {
                return Ok(Plan::End(ended.reason));
            }
            self.ended = None;
        }
        self.plan().await
    }

    /// Resumes an open channel, or opens one.
    async fn plan(&mut self) -> Result<Plan, MarketError> {
        self.listing = self.ledger.listing(self.listing.id).await?.ok_or(MarketError::NoOffer)?;
        let (mut survey, mut resumed) = self.survey().await?;
        if let Some(open) = &mut resumed {
            match extend_channel(&*self.ledger, &open.channel).await {
                Ok(expiry) => open.channel.terms.expiry = expiry,
                // The channel can outlast a halt, but no seller serves it for a replaced key.
                Err(error) if error.has_code_in(&[codes::BAD_KEY]) => return Err(error.into()),
                // The channel may have ended meanwhile. Otherwise it serves until its expiry.
                Err(_) => (survey, resumed) = self.survey().await?,
            }
        }
        let before = survey.amount_spent();
        let channel = match resumed {
            Some(channel) => channel,
            None => match self.next_deposit(&survey).await? {
                Ok(deposit) => self.open(deposit).await?,
                Err(plan) => return Ok(plan),
            },
        };
        self.budget.from = None;
        Ok(Plan::Buy(Box::new(self.plan_session(channel, before).await?)))
    }

    /// Whether another session can follow. Gives up the chunks that none would deliver.
    async fn can_continue(&mut self, ended: &SessionEnd) -> Result<bool, MarketError> {
        let id = ended.channel;
        let lacking = blocking(&self.records, move |records| records.counter(&id)).await?.lacking();
        match &ended.reason {
            EndReason::Stopped => match ended.next_bought {
                Some(bought) => self.skip_to(id, bought).await?,
                None => return Ok(false),
            },
            // The seller may have deleted the paid chunk.
            EndReason::Silent { .. } if self.may_give_up => match self.quote().await {
                Ok(quote) if quote.first > lacking => self.skip_to(id, quote.first).await?,
                _ => return Ok(false),
            },
            EndReason::ChainUsed | EndReason::DepositUsed => self.used_up.push(id),
            EndReason::Settled => {}
            EndReason::Refused(refusal) => match refusal.code {
                Code::Closed => {}
                // A small value is a grace, which no extension changes.
                Code::Expiring => {
                    return Ok(!(1..=GRACE_MAX.as_millis()).contains(&refusal.expected));
                }
                _ => {
                    self.ledger.listing(self.listing.id).await?.ok_or(MarketError::NoOffer)?;
                    return Ok(false);
                }
            },
            EndReason::NotAsSealed { reason: BatchMismatch::NoBatch, .. } => {
                // The quote comes first, so the node must know each batch below its `next`.
                let next = self.quote().await?.next;
                let unpruned = self.ledger.first_unpruned(&self.listing.offer, lacking).await?;
                if unpruned.min(next) <= lacking {
                    return Ok(self.doubted.replace(lacking) != Some(lacking));
                }
                self.skip_to(id, unpruned.min(next)).await?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    async fn skip_to(&self, channel: BodyId, to: u64) -> Result<(), MarketError> {
        let offer = self.listing.id;
        blocking(&self.records, move |records| records.skip_to(&offer, &channel, to)).await
    }

    async fn survey(&mut self) -> Result<(ChannelSurvey, Option<BuyerChannel>), MarketError> {
        let mut survey = ChannelSurvey::take(&*self.ledger, &self.records, &self.listing).await?;
        self.used_up.retain(|id| survey.open.iter().any(|open| open.channel.id == *id));
        let resumed = survey.take_resumable(&self.used_up);
        Ok((survey, resumed))
    }

    /// The deposit of a new channel, or the plan without one.
    async fn next_deposit(
        &self,
        survey: &ChannelSurvey,
    ) -> Result<Result<Amount, Plan>, MarketError> {
        let (max, Amount(price)) = (self.budget.max, self.listing.offer.price);
        let spent = survey.amount_spent();
        // A seller that calls each channel used up must not make the buyer lock more and more.
        let capacities = survey.open.iter().map(|open| open.capacity().0);
        let assigned = capacities.fold(survey.settled.0, u64::saturating_add);
        if assigned > 0 && max.saturating_sub(assigned) < price {
            return Ok(Err(Plan::Exhausted(spent)));
        }
        let full = || survey.open.iter().filter(|open| open.channel.terms.length == CHAIN_MAX);
        let rest = |open: &BuyerChannel| {
            open.channel.terms.deposit.0.saturating_sub(open.amount_spent().0)
        };
        let left = max.saturating_sub(spent.0);
        let free = full().map(rest).fold(left, u64::saturating_sub);
        let Amount(deposit_min) = retry_transient(|| self.ledger.deposit_min()).await?;
        let needed = deposit_min.max(price);
        Ok(match full().max_by_key(|open| rest(open)) {
            Some(open) if free < needed && left >= needed => {
                Err(Plan::AwaitRefund(open.channel.id))
            }
            _ => Ok(Amount(free.min(price.saturating_mul(CHAIN_MAX.into()).max(deposit_min)))),
        })
    }

    /// Opens a channel at the chunk of the budget, at the stored position, or at the next chunk.
    async fn open(&self, deposit: Amount) -> Result<BuyerChannel, MarketError> {
        // Asks the seller first, so that nothing is locked for an unreachable one.
        let (next, offer, from) = (self.quote().await?.next, self.listing.id, self.budget.from);
        let first = blocking(&self.records, move |records| {
            let position = records.position(&offer)?.map(|position| position.next);
            records.first_unbought(&offer, from.or(position).unwrap_or(next))
        });
        let (first, settings) = (first.await?, ChannelSettings::of(deposit));
        let open = || open_channel(&*self.ledger, &self.records, &self.listing, settings, first);
        match open().await {
            // The ledger time has jumped over a halt, or another purchase has used the sequence.
            Err(OpenError::Ledger(error)) if error.has_code_in(&["bad_expiry", "seq_used"]) => {
                Ok(open().await?)
            }
            opened => Ok(opened?),
        }
    }

    async fn plan_session(
        &self,
        mut channel: BuyerChannel,
        before: Amount,
    ) -> Result<SessionPlan, MarketError> {
        let (offer, id) = (self.listing.id, channel.channel.id);
        let position = blocking(&self.records, move |records| records.position(&offer)).await?;
        if position.is_some_and(|it| it.is_outdated && it.next == channel.counter.next) {
            self.skip_to(id, self.quote().await?.next).await?;
        }
        blocking(&self.records, move |records| {
            channel.counter = records.counter(&id)?;
            channel.counter.next = records.first_unbought(&offer, channel.counter.next)?;
            let next_bought = records.next_bought(&offer, channel.counter.next)?;
            Ok(SessionPlan { channel, before, next_bought, gaps: records.gaps(&offer)? })
        })
        .await
    }

    async fn quote(&self) -> Result<Quote, MarketError> {
        let Self { ledger, dial, listing, budget, .. } = self;
        // An update can have moved the seller.
        let current = ledger.listing(listing.id).await?;
        let listing = current.as_ref().unwrap_or(listing);
        Ok(request_terms(&**ledger, &**dial, listing, budget.level, false).await?.quote)
    }
}

/// Whether a later attempt of a running purchase can succeed.
pub(super) fn is_transient(error: &MarketError) -> bool {
    match error {
        MarketError::Ledger(error)
        | MarketError::Open(OpenError::Ledger(error))
        | MarketError::Enquire(TermsRequestError::Ledger(error)) => {
            let may_pass = ["seq_used", "no_channel", "no_offer", codes::NOT_MEMBER];
            error.is_passing() || error.has_code_in(&may_pass)
        }
        MarketError::Enquire(TermsRequestError::Refused(EndReason::Refused(refusal))) => {
            matches!(refusal.code, Code::Busy | Code::Stopping | Code::NoSuchOffer)
        }
        MarketError::Enquire(error) => !matches!(error, TermsRequestError::Refused(_)),
        _ => false,
    }
}

/// Extends `channel` while its offer is listed, until the returned sender is dropped. A started
/// extension is completed, because it may hold the lock of the key.
pub(super) fn keep_open(ledger: Arc<dyn Ledger>, mut channel: Channel) -> oneshot::Sender<()> {
    let (sender, mut dropped) = oneshot::channel();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = &mut dropped => return,
                () = sleep(EXTENSION_INTERVAL) => {}
            }
            if let Ok(Some(_)) = ledger.listing(channel.terms.offer).await
                && let Ok(expiry) = extend_channel(&*ledger, &channel).await
            {
                channel.terms.expiry = expiry;
            }
        }
    });
    sender
}

/// Whether the ledger shows that the offer or `channel` has ended, or that the seller has moved.
pub(super) async fn is_outdated(ledger: Arc<dyn Ledger>, known: Listing, channel: BodyId) -> bool {
    let is_elsewhere = |Listing { offer, .. }| {
        offer.endpoint != known.offer.endpoint || offer.addresses != known.offer.addresses
    };
    ledger.listing(known.id).await.is_ok_and(|listed| listed.is_none_or(is_elsewhere))
        || matches!(ledger.channel(channel).await, Ok(None))
}
