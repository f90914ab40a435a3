//! Purchase of a period, and refunds: states the price, buys within it, and returns the deposit.

use std::{collections::HashSet, ops::Range, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};
use weft_api::{
    content::signed::{Mark, SignatureFault},
    time_text::{self, TimeZone},
};
use weft_core::{
    digest::BodyId,
    market::objects::Listing,
    time::{Span, Time},
    tx::{ChannelWithdraw, Payload},
    units::Amount,
};
use weft_market::{
    frame::Supply,
    purchase::{PERIOD_READINGS_MAX, PeriodPrice, PeriodTally, SeenReadings, is_affordable},
};
use weft_readings::signatures::{describe_left_out, require};
use weft_text::{
    Error, ErrorKind, Notes,
    argument::{MAX_SPEND, NODES, SINCE, UNTIL},
    format::grouped,
};

use super::{
    bought_file::{BoughtChunk, BoughtFile, KeptMarks, report_repeats},
    inquirer::Inquirer,
    options::{Budget, load_trust},
    purchase::OfferBuyer,
    stream_purchase::PurchasedReading,
    subscription::refund::SubscribedChannel,
};
use crate::{
    MarketAccount, MarketContext, MarketError, SPENDING_LIMIT,
    ledger::{Ledger as _, post},
};

/// Time in which a seller sends the keys of paid chunks before a refund.
const KEYS_TIME: Duration = Duration::from_secs(20);

/// Pause between two requests to a seller that is still publishing its file.
const LOADING_PAUSE: Duration = Duration::from_millis(500);

impl OfferBuyer {
    /// The offer, as the ledger lists it.
    pub async fn listing(&self) -> Result<Listing, Error> {
        let listing = self.account.ledger.listing(self.offer).await.map_err(MarketError::from)?;
        listing.ok_or_else(|| self.name_export(MarketError::NoOffer.into()))
    }

    /// Asks the seller for the price of the readings at `times`. Locks nothing.
    pub fn quote(&self, times: Range<Time>) -> BoxFuture<'_, Result<PeriodPrice, Error>> {
        Box::pin(async move {
            self.find_held().await.map_err(|error| self.name_export(error))?;
            if !times.is_empty() {
                self.warn_of_unsigned().await?;
            }
            self.holding_buyer().quote(self.offer, times).await.map_err(|error| match error {
                MarketError::NoOffer
                | MarketError::Refused(_)
                | MarketError::Unanswered(_)
                | MarketError::Outdated => self.name_export(error.into()),
                error => error.into(),
            })
        })
    }

    /// The price of all readings, if the seller offers a finished file. `None` also for a directory
    /// that follows the offer live, and so waits for the rows that a restart of the seller adds.
    pub fn quote_file(&self) -> BoxFuture<'_, Result<Option<PeriodPrice>, Error>> {
        Box::pin(async move {
            if self.buyer.records.live_position(&self.offer).map_err(MarketError::from)?.is_some() {
                return Ok(None);
            }
            let listing =
                self.account.ledger.listing(self.offer).await.map_err(MarketError::from)?;
            let Some(listing) = listing else { return Ok(None) };
            let mut has_waited = false;
            loop {
                let supply = Inquirer::new(listing.clone()).supply(&*self.buyer.dial).await?;
                match supply {
                    Supply::Live => return Ok(None),
                    Supply::Finished => break,
                    Supply::Loading if has_waited => sleep(LOADING_PAUSE).await,
                    Supply::Loading => {
                        has_waited = true;
                        self.notes.note("waiting: the seller is still publishing its file");
                        // A seller with the same key signs its batches meanwhile.
                        self.account.lock.share().await?;
                    }
                }
            }
            self.quote(Time::ZERO..Time::from_millis(u64::MAX)).await.map(Some)
        })
    }

    /// Tells the user of a seller that has left where the bought readings are.
    fn name_export(&self, error: Error) -> Error {
        let Some(BoughtFile { stream, .. }) = BoughtFile::with_chunks(&self.dir) else {
            return error;
        };
        let dir = self.dir.parent().unwrap_or(&self.dir).display();
        let step = format!(
            "`weft export {stream:?} --market-dir {dir}` has the bought readings; for others, {}",
            error.next_step().unwrap_or("retry later")
        );
        error.next(step)
    }

    /// Buys the chunks of `price` that the directory lacks, and asks for the rest of the deposit.
    /// Returns the bought readings with a measurement at `times`, sorted by the first such one.
    pub fn buy_period(
        &self,
        times: Range<Time>,
        price: PeriodPrice,
    ) -> BoxFuture<'_, Result<Vec<PurchasedReading>, Error>> {
        Box::pin(async move {
            if price.readings > PERIOD_READINGS_MAX {
                let cause = format!("the period has more than {PERIOD_READINGS_MAX} readings");
                return Err(Error::usage(cause).next(format!("split it with {SINCE} and {UNTIL}")));
            }
            require_proofs(&price)?;
            require_limit(&price, &self.budget)?;
            let listing = self.listing().await?;
            let file = self.file(&listing);
            let budget = Budget { from: None, readings: None, ..self.budget };
            self.require_kept_signatures(&file, &price, &times)?;
            let mut purchase =
                self.buy_within(budget, Some(price.clone()), Some(times.clone())).await?;
            let bought = purchase.finish().await;
            let has_channel = purchase.stream.channel() != BodyId::ZERO;
            drop(purchase);
            if let Err(error) = bought {
                if error.code() == Some(SignatureFault::CODE)
                    && let Err(unmet) = self.require_kept_signatures(&file, &price, &times)
                {
                    self.refund(None).await?;
                    return Err(unmet);
                }
                return Err(error);
            }
            if has_channel {
                self.refund(None).await?;
            }
            self.require_bought(&price)?;
            let mut seen = SeenReadings::for_export();
            let (tally, mut all) = self.read_period(&file, &price, &times, &mut seen)?;
            self.require_complete(&listing, &tally).await?;
            if price.borders_gap && all.is_empty() {
                let cause = "the seller has no readings in this period, and may have deleted them";
                return Err(Error::new(ErrorKind::NotFound, cause)
                    .next(format!("select another period with {SINCE} and {UNTIL}")));
            }
            if price.borders_gap {
                let text = "warning: readings can be missing at an edge of the period, where the \
                            seller has deleted or skipped chunks";
                self.notes.note_with(text, &[("code", "borders_gap".into())]);
            }
            report_repeats(self.notes, &seen);
            if let Some(note) = describe_left_out(self.demand, all.iter().map(|one| one.mark)) {
                self.notes
                    .note_with(&format!("note: {note}"), &[("code", SignatureFault::CODE.into())]);
            }
            all.retain(|one| require(self.demand, &file.stream, one.mark).is_ok());
            Ok(all)
        })
    }

    /// Fails if a kept reading at `times` rules out the demand, so that nothing more is paid for
    /// a period that would be refused.
    fn require_kept_signatures(
        &self,
        own: &BoughtFile,
        price: &PeriodPrice,
        times: &Range<Time>,
    ) -> Result<(), Error> {
        if self.demand.is_some() && price.new_readings > 0 {
            self.read_period(own, price, times, &mut SeenReadings::for_export())?;
        }
        Ok(())
    }

    /// The kept readings of `price` with a measurement at `times`, sorted and marked.
    fn read_period(
        &self,
        own: &BoughtFile,
        price: &PeriodPrice,
        times: &Range<Time>,
        seen: &mut SeenReadings,
    ) -> Result<(PeriodTally, Vec<PurchasedReading>), Error> {
        let mut all = Vec::new();
        let tally = self.read_delivered(own.clone(), price, |kept| {
            if let Some(time_ms) = kept.rows_at(&own.stream, times).iter().map(|row| row.time).min()
                && seen.admit(kept.batch, &kept.reading)
            {
                all.push((time_ms, kept));
            }
        })?;
        all.sort_by_key(|(time_ms, kept)| (*time_ms, kept.chunk, kept.place));
        Ok((tally, self.mark(own, all.into_iter().map(|(_, kept)| kept).collect())?))
    }

    /// Verifies the signatures of `kept`, of which earlier purchases can have bought some without
    /// a demand. Readings beyond the period, in its first and last chunk, are not among them.
    fn mark(
        &self,
        own: &BoughtFile,
        mut kept: Vec<PurchasedReading>,
    ) -> Result<Vec<PurchasedReading>, Error> {
        let batches = HashSet::<BodyId>::from_iter(kept.iter().map(|one| one.batch));
        let mut marks = KeptMarks::default();
        for file in own.of_other_purchases(&self.folders).iter().chain([own]) {
            marks.add(file, |batch| batches.contains(&batch))?;
        }
        for one in &mut kept {
            one.mark = marks.get(one.batch, one.place);
            if self.demand.is_some_and(|demand| demand.ends_purchase(one.mark)) {
                require(self.demand, &own.stream, one.mark)?;
            }
        }
        Ok(kept)
    }

    /// Fails unless the directory has each reading of `price`.
    pub fn require_delivery<'a>(
        &'a self,
        listing: &'a Listing,
        price: &'a PeriodPrice,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.require_bought(price)?;
            let tally = self.read_delivered(self.file(listing), price, drop)?;
            self.require_complete(listing, &tally).await
        })
    }

    /// Reports the gaps of `tally`, and fails if it lacks a quoted reading.
    async fn require_complete(&self, listing: &Listing, tally: &PeriodTally) -> Result<(), Error> {
        let cause = "they lie in the period, and this directory lacks them";
        for chunks in tally.gaps() {
            for note in self.gaps.describe(Some(listing), None, chunks, cause).await {
                note.report(self.notes);
            }
        }
        let missing = tally.missing();
        if missing > 0 {
            let cause =
                format!("{missing} readings of the period are neither kept nor for sale again");
            return Err(Error::new(ErrorKind::NotFound, cause)
                .next("`weft export` has the kept ones, without a further payment"));
        }
        Ok(())
    }

    /// Fails unless each chunk of `price` is paid, or given up.
    fn require_bought(&self, price: &PeriodPrice) -> Result<(), Error> {
        let buyer = self.holding_buyer();
        for run in &price.chunks {
            let unbought = buyer.records.unbought(&self.offer, run.clone());
            if !unbought.map_err(MarketError::from)?.is_empty() {
                let cause = "the purchase is incomplete: it was stopped, or costs more than the \
                             seller has stated";
                return Err(Error::new(ErrorKind::Refused, cause).next("repeat it for a new price"));
            }
        }
        Ok(())
    }

    /// Passes the readings in `own` and in the files of the stream's other offers to `visit`, and
    /// counts those of `price`.
    fn read_delivered(
        &self,
        own: BoughtFile,
        price: &PeriodPrice,
        mut visit: impl FnMut(PurchasedReading),
    ) -> Result<PeriodTally, Error> {
        let guard = self.held.get().map(|held| held.guard.clone()).unwrap_or_default();
        let mut tally = PeriodTally::new(price.chunks.clone(), price.readings, guard);
        for file in own.of_other_purchases(&self.folders).into_iter().chain([own]) {
            file.read(|BoughtChunk { sequence: chunk, batch, readings }| {
                if !tally.admit(chunk, batch, readings.len() as u64) {
                    return Ok(());
                }
                for (place, reading) in readings.into_iter().enumerate() {
                    visit(PurchasedReading {
                        chunk,
                        place,
                        batch,
                        reading,
                        mark: Mark::Unsigned,
                        ticks: None,
                        is_proved: None,
                        blinding: None,
                    });
                }
                Ok(())
            })?;
        }
        Ok(tally)
    }

    /// Asks the seller to close the channels of the directory, or `only` one. Returns those that
    /// are closed. Each other one gets a note, and ends at its due time.
    pub fn refund(&self, only: Option<BodyId>) -> BoxFuture<'_, Result<Vec<BodyId>, Error>> {
        Box::pin(async move {
            // A seller with the same key signs the close.
            self.account.lock.share().await?;
            let mut closed = Vec::new();
            if let Err(error) = timeout(KEYS_TIME, self.fetch_keys())
                .await
                .unwrap_or_else(|late| Err(Error::failed(late)))
            {
                let cause = error.cause();
                self.notes.note(&format!(
                    "note: no refund at once, because a paid chunk is still open: {cause}"
                ));
                return Ok(closed);
            }
            let results = match self.buyer.refund(self.offer, only).await {
                Err(MarketError::NoOffer) => {
                    self.notes.note("note: the offer has ended, and no deposit is locked for it");
                    Vec::new()
                }
                results => results?,
            };
            self.report_gaps().await?;
            for (channel, result) in results {
                match result {
                    Ok(()) => closed.push(channel),
                    Err(error) => self.notes.note(&format!(
                        "note: the seller has not closed channel {channel}: {error}; `weft \
                         balance` shows when the rest of the deposit returns"
                    )),
                }
            }
            Ok(closed)
        })
    }

    /// No further purchase of the offer may follow a refund, so the refund reports the gaps.
    async fn report_gaps(&self) -> Result<(), MarketError> {
        let records = &self.buyer.records;
        let cause = "their channel has ended before they were recorded as received";
        for chunks in records.gaps(&self.offer)? {
            let seller = self.listing().await.ok();
            let file = BoughtFile::with_chunks(&self.dir);
            for note in self.gaps.describe(seller.as_ref(), file.as_ref(), chunks, cause).await {
                note.report(self.notes);
            }
        }
        Ok(records.forget_gaps(&self.offer)?)
    }

    /// Receives the chunks that are paid already, which a close would give up.
    async fn fetch_keys(&self) -> Result<(), Error> {
        match self.buyer.awaits_key(self.offer).await {
            Ok(false) | Err(MarketError::NoOffer) => return Ok(()),
            awaits => awaits?,
        };
        let nothing = self.quote(Time::ZERO..Time::ZERO).await?;
        let never = Some(Time::ZERO..Time::ZERO);
        self.buy_within(Budget::of(u64::MAX), Some(nothing), never).await?.finish().await
    }
}

/// Fails if the period has readings that cannot be bought, because nobody proves them.
pub fn require_proofs(price: &PeriodPrice) -> Result<(), Error> {
    let count = price.pruned_readings;
    if count == 0 {
        return Ok(());
    }
    let cause = format!(
        "{count} readings of the period cannot be bought: this node has pruned their proofs, and \
         the seller has no valid ones; nothing was locked"
    );
    let later = time_text::format(price.pruned_until + Span::from_millis(1), &TimeZone::UTC);
    Err(Error::new(ErrorKind::NotFound, cause).next(format!(
        "select an archive node with {NODES:#}, or buy the later readings with {SINCE} {later}"
    )))
}

/// Fails unless `budget` covers `price`.
pub fn require_limit(price: &PeriodPrice, budget: &Budget) -> Result<(), Error> {
    if is_affordable(price.price, price.spent, Amount(budget.max)) {
        return Ok(());
    }
    let needed = price.limit().0;
    let spent = grouped(price.spent);
    let price = grouped(price.price);
    let cause = format!("the period costs {price}, and {spent} are spent on this offer");
    Err(Error::new(ErrorKind::Refused, format!("{cause}; nothing was locked"))
        .with_code(SPENDING_LIMIT)
        .next(format!("raise {MAX_SPEND} to {needed}, or select a shorter period with {SINCE}")))
}

/// Ends a channel as its payer: on the ledger within a day, and at once if its seller answers.
pub fn withdraw(
    channel: BodyId,
    market: &MarketContext,
    account: MarketAccount,
    notes: Notes,
) -> BoxFuture<'_, Result<(), Error>> {
    Box::pin(async move {
        post(&account.ledger, Payload::ChannelWithdraw(ChannelWithdraw { channel })).await?;
        // The withdrawal has taken effect, so no later step may fail the call.
        let refund = async {
            let offer = market.node.channel(channel).await?.terms.offer;
            match SubscribedChannel::find(&market.folders.all, offer, channel).await {
                Ok(Some(subscribed)) => return subscribed.refund(account).await,
                Ok(None) => {}
                // The channel can still be that of a single purchase.
                Err(error) => {
                    notes.note(&format!("note: cannot read a subscription: {}", error.cause()));
                }
            }
            let market = &market.of_purchase(offer);
            if !market.buyer_dir(offer).exists() {
                return Err(Error::usage(
                    "this directory has not opened the channel, or its subscription still runs",
                ));
            }
            // A shop shows its customers the proofs of batches, but no transactions.
            let trust = load_trust(&market.node, None, &market.genesis_file(offer)).await?;
            let buyer = OfferBuyer::with_trust(offer, Some(trust), market, account, notes).await?;
            buyer.refund(Some(channel)).await.map(drop)
        };
        if let Err(error) = refund.await {
            notes.note(&format!("note: no refund at once: {}", error.cause()));
        }
        Ok(())
    })
}
