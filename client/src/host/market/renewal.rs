//! Renewal of a purchase: selects, extends or opens the channel of its next session.
//!
//! Invariants:
//! - Each deposit follows from the [`DepositRule`].
//! - A session starts at the position of the one before, and ends before each bought chunk.

use std::{ops::Range, sync::Arc};

use weft_core::{
    digest::BodyId,
    market::{chain::CHAIN_MAX, objects::Listing, terms::GRACE_MAX},
    outcome::Outcome,
    units::Amount,
};
use weft_market::{
    buyer::EndReason,
    drive::{
        BuyerChannel, ChannelSettings, ChannelSurvey, Dial, Inquirer, Ledger, OpenError,
        TermsRequestError, extend_channel, open_channel, request_period, request_terms,
        retry_transient,
    },
    frame::{Code, PeriodRequest, Quote},
    purchase::{ChannelFunds, DepositPlan, DepositRule, LiveStart, StartRule},
    seal::BatchMismatch,
    store::BuyerRecords,
};

use super::{Budget, MarketError, PeriodPrice, blocking, ledger::refused};

/// State of a purchase that outlives its channels.
#[derive(Clone)]
pub(super) struct Renewal {
    pub(super) listing: Listing,
    pub(super) is_net: bool,
    pub(super) budget: Budget,
    period: Option<PeriodPrice>,
    pub(super) records: BuyerRecords,
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) dial: Arc<dyn Dial>,
    /// End of the last session, until it is handled.
    pub(super) ended: Option<SessionEnd>,
    /// Whether this run may give up a paid chunk. A dishonest seller could repeat that loss, so
    /// only a payment of an earlier run qualifies.
    pub(super) may_give_up: bool,
    /// The channel of the last session, with its first chunk without a key and its exposure.
    exposed: Option<(BodyId, u64, Amount)>,
    /// Open channels whose rest buys no chunk.
    used_up: Vec<BodyId>,
    /// Chunk whose batch was missing, although it has a proof. It gets a second session.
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
    /// First later chunk that is bought already, or that lies beyond the period.
    pub(super) next_bought: Option<u64>,
    /// Highest payment of the channel that an earlier session has taken back.
    pub(super) released: u32,
    /// Gaps that are not reported yet.
    pub(super) gaps: Vec<Range<u64>>,
}

impl Renewal {
    pub(super) async fn new(
        offer: BodyId,
        budget: Budget,
        period: Option<PeriodPrice>,
        records: BuyerRecords,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Result<Self, MarketError> {
        Ok(Self {
            listing: ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?,
            is_net: ledger.is_net(offer).await?,
            budget,
            period,
            records,
            ledger,
            dial,
            ended: None,
            may_give_up: true,
            exposed: None,
            used_up: Vec::new(),
            doubted: None,
        })
    }

    /// The limit for the payments of all channels: for a period, no more than its stated price.
    pub(super) fn spend_max(&self) -> u64 {
        DepositRule::spend_max(Amount(self.budget.max), self.quoted()).0
    }

    fn quoted(&self) -> Option<Amount> {
        self.period.as_ref().map(PeriodPrice::limit)
    }

    /// Handles the end of the last session, if that is still due, and plans the next step.
    pub(super) async fn plan_next(&mut self) -> Result<Plan, MarketError> {
        if let Some(ended) = self.ended.clone() {
            if !self.can_continue(&ended).await? {
                return Ok(Plan::End(ended.reason));
            }
            let id = ended.channel;
            let price = self.listing.offer.price.0;
            let counter = blocking(&self.records, move |records| records.counter(&id)).await?;
            let lost = Amount(price.saturating_mul(counter.exposed()));
            self.exposed =
                (lost.0 > 0 && !self.may_give_up).then_some((id, counter.lacking(), lost));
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
                Err(error) if error.has_outcome(&[Outcome::BadKey]) => return Err(error.into()),
                // The channel may have ended meanwhile. Otherwise it serves until its expiry.
                Err(_) => (survey, resumed) = self.survey().await?,
            }
        }
        if let Some(lost) = self.lost_payment(resumed.as_ref()).await? {
            return Ok(Plan::End(EndReason::Silent { lost }));
        }
        let before = survey.amount_spent();
        let target = self.target(resumed.as_ref()).await?;
        let awaits_key = resumed.as_ref().is_some_and(|open| !open.counter.unkeyed.is_empty());
        if !awaits_key && target.as_ref().is_some_and(Range::is_empty) {
            return Ok(Plan::End(EndReason::Stopped));
        }
        let channel = match resumed {
            Some(channel) => channel,
            None => match self.next_deposit(&survey).await? {
                DepositPlan::Open(deposit) => {
                    self.open(deposit, target.as_ref().map(|it| it.start)).await?
                }
                DepositPlan::AwaitRefund(channel) => return Ok(Plan::AwaitRefund(channel)),
                DepositPlan::Exhausted(spent) => return Ok(Plan::Exhausted(spent)),
            },
        };
        let end = match target {
            Some(chunks) => Some(self.move_to(&channel, chunks).await?),
            None => None,
        };
        self.budget.from = self.budget.from.filter(|_| awaits_key && end.is_some());
        Ok(Plan::Buy(Box::new(self.plan_session(channel, before, end).await?)))
    }

    /// The payment of this run that the seller has claimed and ended the channel with, without a
    /// key. A seller could take such a payment from each further channel.
    async fn lost_payment(
        &self,
        resumed: Option<&BuyerChannel>,
    ) -> Result<Option<Amount>, MarketError> {
        let is_ended =
            |(id, ..): &(BodyId, _, _)| resumed.is_none_or(|open| open.channel.id != *id);
        let Some((_, chunk, lost)) = self.exposed.filter(is_ended) else { return Ok(None) };
        let offer = self.listing.id;
        let gaps = blocking(&self.records, move |records| records.gaps(&offer)).await?;
        Ok(gaps.iter().any(|gap| gap.contains(&chunk)).then_some(lost))
    }

    /// The chunks that the purchase moves to: the rest of its period, or the live chunks from
    /// another start.
    async fn target(
        &self,
        resumed: Option<&BuyerChannel>,
    ) -> Result<Option<Range<u64>>, MarketError> {
        let offer = self.listing.id;
        let chunks = match &self.period {
            Some(period) => {
                let runs = period.chunks.clone();
                let unbought = blocking(&self.records, move |records| {
                    runs.into_iter()
                        .map(|run| records.unbought(&offer, run))
                        .collect::<Result<Vec<_>, _>>()
                });
                unbought.await?.concat().into_iter().next().unwrap_or_default()
            }
            None => match self.live_start(resumed).await? {
                None => return Ok(None),
                Some(LiveStart::At(next)) => next..u64::MAX,
                Some(LiveStart::Next) => self.quote().await?.next..u64::MAX,
            },
        };
        let keeps = self.period.is_some();
        blocking(&self.records, move |records| {
            keeps.then(|| records.keep_position(&offer)).transpose()?;
            Ok(Some(records.first_unbought(&offer, chunks.start)?..chunks.end))
        })
        .await
    }

    async fn live_start(
        &self,
        resumed: Option<&BuyerChannel>,
    ) -> Result<Option<LiveStart>, MarketError> {
        let offer = self.listing.id;
        let from = self.budget.from;
        let next = resumed.map(|open| open.counter.next);
        blocking(&self.records, move |records| {
            let unbought =
                |chunk: Option<u64>| chunk.map(|it| records.first_unbought(&offer, it)).transpose();
            let kept = records.kept_position(&offer)?;
            let rule = StartRule {
                requested: unbought(from)?,
                interrupted: kept.map(|kept| kept.map_or(LiveStart::Next, LiveStart::At)),
                resumed: unbought(next)?,
            };
            Ok(rule.decide())
        })
        .await
    }

    /// Moves a channel to `chunks`, and returns the chunk before which its session stops. A channel
    /// that waits for keys stays, and its session buys nothing.
    async fn move_to(&self, open: &BuyerChannel, chunks: Range<u64>) -> Result<u64, MarketError> {
        let offer = self.listing.id;
        let id = open.channel.id;
        let next = open.counter.next;
        let is_live = self.period.is_none();
        blocking(&self.records, move |records| {
            if !records.move_to(&offer, &id, chunks.start)? {
                return Ok(next);
            }
            is_live.then(|| records.forget_position(&offer)).transpose()?;
            Ok(chunks.end)
        })
        .await
    }

    /// Whether another session can follow. Gives up the chunks that none would deliver.
    async fn can_continue(&mut self, ended: &SessionEnd) -> Result<bool, MarketError> {
        let id = ended.channel;
        let read = move |records: BuyerRecords| Ok((records.counter(&id)?, records.released(&id)?));
        let (counter, released) = blocking(&self.records, read).await?;
        let lacking = counter.lacking();
        match &ended.reason {
            _ if released > counter.paid => return Ok(false),
            EndReason::Stopped => match ended.next_bought {
                Some(bought) => self.skip_to(id, bought).await?,
                None => return Ok(false),
            },
            // The seller may have deleted the paid chunk.
            EndReason::Silent { .. } if self.may_give_up => {
                match self.first_for_sale(lacking, !counter.unkeyed.is_empty()).await {
                    Ok(first) if first > lacking => self.skip_to(id, first).await?,
                    _ => return Ok(false),
                }
            }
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
                let seller = Inquirer::new(self.listing.clone());
                let provable = seller.first_provable(&*self.ledger, &*self.dial, lacking).await?;
                if provable.min(next) <= lacking {
                    return Ok(self.doubted.replace(lacking) != Some(lacking));
                }
                if !self.may_give_up && !counter.unkeyed.is_empty() {
                    return Ok(false);
                }
                self.skip_to(id, provable.min(next)).await?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The first chunk at or after `from` that the seller has not deleted. An erased chunk among
    /// kept ones matters only if it `is_paid`, because a session passes over the others.
    async fn first_for_sale(&self, from: u64, is_paid: bool) -> Result<u64, MarketError> {
        let quote = self.quote().await?;
        if !is_paid || !(quote.first..quote.next).contains(&from) {
            return Ok(quote.first.max(from));
        }
        let mut request = PeriodRequest::all(self.listing.id);
        request.chunks = from..quote.next;
        let run = request_period(&*self.dial, &self.listing, request).await?.chunks;
        Ok(if run.is_empty() { quote.next } else { run.start })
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

    async fn next_deposit(&self, survey: &ChannelSurvey) -> Result<DepositPlan, MarketError> {
        let rule = DepositRule {
            limit: Amount(self.budget.max),
            quoted: self.quoted(),
            price: self.listing.offer.price,
            deposit_min: retry_transient(|| self.ledger.deposit_min()).await?,
            settled: survey.settled,
        };
        let funds = survey.open.iter().map(|open| ChannelFunds {
            id: open.channel.id,
            deposit: open.channel.terms.deposit,
            spent: open.amount_spent(),
            capacity: open.capacity(),
            has_full_chain: open.channel.terms.length == CHAIN_MAX,
        });
        Ok(rule.plan(&Vec::from_iter(funds)))
    }

    /// Opens a channel at `from`, the chunk of the budget, the stored position, or the next chunk.
    async fn open(&self, deposit: Amount, from: Option<u64>) -> Result<BuyerChannel, MarketError> {
        // Asks the seller first, so that nothing is locked for an unreachable one.
        let next = self.quote().await?.next;
        let offer = self.listing.id;
        let from = from.or(self.budget.from);
        let least = retry_transient(|| self.ledger.deposit_min()).await?;
        if (self.listing.offer.price..least).contains(&deposit) {
            let cause = format!("the deposit of {deposit} is below the minimum of {least}");
            return Err(OpenError::Ledger(refused(Outcome::SmallDeposit.code(), &cause)).into());
        }
        let first = blocking(&self.records, move |records| {
            let position = records.position(&offer)?.map(|position| position.next);
            records.first_unbought(&offer, from.or(position).unwrap_or(next))
        });
        let first = first.await?;
        let settings = ChannelSettings::of(deposit);
        let open = || open_channel(&*self.ledger, &self.records, &self.listing, settings, first);
        match open().await {
            // The ledger time has jumped over a halt, or another purchase has used the sequence.
            Err(OpenError::Ledger(error))
                if error.has_outcome(&[Outcome::BadExpiry, Outcome::SeqUsed]) =>
            {
                Ok(open().await?)
            }
            opened => Ok(opened?),
        }
    }

    async fn plan_session(
        &self,
        mut channel: BuyerChannel,
        before: Amount,
        end: Option<u64>,
    ) -> Result<SessionPlan, MarketError> {
        let offer = self.listing.id;
        let id = channel.channel.id;
        let position = blocking(&self.records, move |records| records.position(&offer)).await?;
        if end.is_none()
            && position.is_some_and(|it| it.is_outdated && it.next == channel.counter.next)
        {
            self.skip_to(id, self.quote().await?.next).await?;
        }
        blocking(&self.records, move |records| {
            channel.counter = records.counter(&id)?;
            channel.counter.next = records.first_unbought(&offer, channel.counter.next)?;
            let next_bought = records.next_bought(&offer, channel.counter.next)?;
            let next_bought =
                next_bought.into_iter().chain(end.filter(|end| *end < u64::MAX)).min();
            let released = records.released(&id)?;
            let gaps = records.gaps(&offer)?;
            Ok(SessionPlan { channel, before, next_bought, released, gaps })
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
            let may_pass =
                [Outcome::SeqUsed, Outcome::NoChannel, Outcome::NoOffer, Outcome::NotMember];
            error.is_passing() || error.has_outcome(&may_pass)
        }
        MarketError::Enquire(TermsRequestError::Refused(EndReason::Refused(refusal))) => {
            matches!(refusal.code, Code::Busy | Code::Stopping | Code::NoSuchOffer)
        }
        MarketError::Enquire(error) => !matches!(error, TermsRequestError::Refused(_)),
        _ => false,
    }
}
