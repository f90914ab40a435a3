//! Tasks of a subscription: one probe, purchase or refund of one offer.
//!
//! Invariants:
//! - No purchase advances after the end of the stored month, so a crash cannot charge a payment to
//!   the month before.
//! - A task reports its last funds after its last write.

use std::{
    collections::HashMap, future::poll_fn, mem, ops::Range, path::PathBuf, pin::pin, sync::Arc,
    task::Poll, time::Duration,
};

use tokio::{
    sync::{Mutex, Semaphore, mpsc, oneshot, watch},
    task::spawn_blocking,
    time::sleep,
};
use weft_api::{
    content::signed::{Demand, SignatureFault},
    machine_time,
};
use weft_core::{
    digest::BodyId,
    market::{batch::SealLevel, objects::Listing},
    outcome::Outcome,
    time::Time,
    units::Amount,
};
use weft_keys::Key;
use weft_market::{
    buyer::EndReason,
    purchase::{Gap, Held, Repeat},
    store::{BuyerRecords, StoreError, SubscriptionRecords},
    subscription::{Funds, OfferTerms, TaskEnd},
};
use weft_readings::{BuyerEndpoint, signatures::require};
use weft_sealed::store::group_commit::GroupCommitWriter;
use weft_text::{Error, ErrorKind, Notes};

use super::{
    DeliveredChunk, FiledReading, catalogue::terms_of, reports::Reports, start::StartSearch,
};
use crate::{
    MarketError,
    buy::{
        awaited_chunks::{AwaitedMark, awaited_elsewhere},
        bought_file::BoughtFile,
        channel::survey_channels,
        driver::{MarketBuyer, within},
        gap_notes::{GapNote, GapNotes},
        options::Budget,
        purchase::{ChunkFiles, describe_chunk_demand, file_of, partly_signed_warning},
        stream_lock::{OTHER_RECORDS, StreamLock, refuse_typescript},
        stream_purchase::{PurchaseEvent, StreamPurchase},
    },
    context::subscribed_stem,
    folders::MarketFolders,
    ledger::{HttpLedger, Ledger as _},
};

/// Time for the seller's answers about the start and the backlog of a stream.
const ANSWER_TIME: Duration = Duration::from_secs(60);

/// Time in which a purchase ends after its stop.
pub(super) const STOP_TIME: Duration = Duration::from_secs(20);

/// Time for the keys of paid chunks before a refund. A session detects a silent seller earlier.
const KEYS_TIME: Duration = Duration::from_secs(180);

/// Pause between two checks for the writes of a cancelled purchase.
const WRITE_POLL: Duration = Duration::from_millis(10);

/// The resources that all tasks of a subscription share.
pub(super) struct TaskContext {
    pub(super) folders: MarketFolders,
    /// Directory of the store. The names of the files with the readings begin like it.
    pub(super) store_dir: PathBuf,
    pub(super) records: SubscriptionRecords,
    pub(super) writer: GroupCommitWriter,
    pub(super) key: Arc<Key>,
    pub(super) ledger: Arc<HttpLedger>,
    pub(super) dial: Arc<BuyerEndpoint>,
    pub(super) since: Time,
    pub(super) level: SealLevel,
    pub(super) demand: Option<Demand>,
    /// Limits the probes, openings and refunds in flight.
    pub(super) requests: Semaphore,
    /// The first channel opens alone, because its body can be the one that registers the key.
    pub(super) has_opened: Mutex<bool>,
    /// The lock of each offer with a purchase or a missing key. Offers of one stream share it.
    pub(super) locks: Mutex<HashMap<BodyId, (OfferTerms, Arc<StreamLock>)>>,
    /// The position of each offer at which a probe has looked for a gap at the end.
    pub(super) probed: Mutex<HashMap<BodyId, u64>>,
    pub(super) month_end: watch::Sender<Time>,
    pub(super) funds: mpsc::Sender<(BodyId, Funds)>,
    pub(super) deliveries: mpsc::Sender<DeliveredChunk>,
    pub(super) reports: Reports,
    pub(super) notes: Notes,
}

#[derive(Clone, Copy)]
pub(super) enum TaskKind {
    Probe,
    Buy { limit: Amount },
    Refund,
}

/// An early end of a task.
pub(super) enum TaskError {
    /// The limit, the channel or the offer has ended, which the planner handles.
    Regular,
    /// A later task may succeed.
    Passing(Error),
    /// The purchase has paid for readings that the directory had. The planner limits such losses.
    Repeated(String),
    /// A further task could lose money, so the subscription ends.
    Fatal(Error),
}

/// The end of a task.
pub(super) struct TaskReport {
    pub(super) offer: BodyId,
    pub(super) funds: Funds,
    pub(super) end: Result<TaskEnd, Error>,
}

pub(super) struct Task {
    context: Arc<TaskContext>,
    offer: BodyId,
    /// The terms that the planner has admitted.
    terms: OfferTerms,
    records: BuyerRecords,
    gaps: GapNotes,
    stop: watch::Receiver<bool>,
}

impl TaskContext {
    /// The file with the bought readings of an offer.
    pub(super) fn file(&self, listing: &Listing) -> BoughtFile {
        file_of(&subscribed_stem(&self.store_dir, listing.id), listing, &self.ledger)
    }
}

impl Task {
    pub(super) fn new(
        context: Arc<TaskContext>,
        terms: OfferTerms,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let records = context.records.of_offer(terms.id);
        let gaps = GapNotes::new(context.dial.clone(), Some(context.since));
        Self { records, gaps, context, offer: terms.id, terms, stop }
    }

    /// Fails if the store cannot tell the funds.
    pub(super) async fn run(self, kind: TaskKind) -> Result<TaskReport, StoreError> {
        // The boxes keep a task as small as its own kind needs.
        let result = match kind {
            TaskKind::Probe => self.cancel_after(Duration::ZERO, Box::pin(self.probe())).await,
            TaskKind::Buy { limit } => Box::pin(self.buy(limit)).await.map(|()| TaskEnd::Done),
            TaskKind::Refund => Box::pin(self.refund()).await.map(|()| TaskEnd::Done),
        };
        let stream = &self.terms.stream;
        let end = match result {
            Ok(end) => Ok(end),
            Err(TaskError::Regular) => Ok(TaskEnd::Done),
            Err(TaskError::Passing(error)) => {
                self.context.reports.report_wait(stream, error.cause());
                Ok(TaskEnd::Failed)
            }
            Err(TaskError::Repeated(cause)) => {
                self.context.reports.report_repeat(&self.terms, &cause);
                Ok(TaskEnd::Repeated)
            }
            Err(TaskError::Fatal(error)) => Err(error.during(format!("stream {stream:?}"))),
        };
        // A blocking write outlives its cancelled caller, and can still add a channel.
        while Arc::strong_count(self.records.store()) > 1 {
            sleep(WRITE_POLL).await;
        }
        // A failed session can have left a payment in the queue of the writer.
        if !matches!(kind, TaskKind::Probe) {
            self.context.writer.flush().await?;
        }
        let funds = self.context.records.funds(self.offer)?;
        let mark = AwaitedMark::of(&self.context.store_dir, self.offer);
        let end = end.and_then(|end| mark.review(&self.records, self.offer).map(|()| end));
        // While a paid chunk lacks its key, the lock keeps other commands from buying that chunk
        // again.
        if funds.exposed == Amount::ZERO {
            self.context.locks.lock().await.remove(&self.offer);
        }
        Ok(TaskReport { offer: self.offer, funds, end })
    }

    async fn probe(&self) -> Result<TaskEnd, TaskError> {
        let _permit = self.context.requests.acquire().await;
        let listing = self.listing().await?;
        let backlog =
            within(ANSWER_TIME, StartSearch::new(&self.context, &listing).backlog()).await?;
        Ok(backlog.map_or(TaskEnd::Done, TaskEnd::Backlog))
    }

    async fn buy(&self, limit: Amount) -> Result<(), TaskError> {
        let purchase = self.cancel_after(STOP_TIME, Box::pin(self.open(limit))).await?;
        let file = self.context.file(purchase.listing());
        let files = ChunkFiles::open(file.clone(), self.context.notes)?;
        // Checked again now that this side's file exists, because a TypeScript program can have
        // started meanwhile.
        refuse_typescript(&file, &self.context.folders.all)?;
        let delivered = self.deliver(purchase, files).await;
        // The planner asks for no refund of an empty channel, but its close completes the bill.
        if matches!(delivered, Err(TaskError::Regular))
            && self.context.records.funds(self.offer)?.locked == Amount::ZERO
        {
            return self.cancel_after(STOP_TIME, Box::pin(self.refund())).await;
        }
        delivered
    }

    async fn open(&self, limit: Amount) -> Result<StreamPurchase, TaskError> {
        let context = &*self.context;
        let _permit = context.requests.acquire().await;
        if *self.stop.borrow() {
            return Err(TaskError::Regular);
        }
        let listing = self.listing().await?;
        let file = context.file(&listing);
        let folders = &context.folders.all;
        refuse_typescript(&file, folders)?;
        self.lock_stream(&listing).await?;
        let awaited =
            awaited_elsewhere(&context.store_dir, folders, self.offer, &context.ledger).await?;
        let held =
            within(ANSWER_TIME, StartSearch::new(context, &listing).find_held(awaited)).await?;
        if held.is_waiting {
            return Err(TaskError::Passing(Error::failed(Held::WAITING)));
        }
        // The program gets the notes before a stored position passes their chunks.
        self.report_gaps(self.gaps.describe_omissions(&listing, &file, &held, held.start).await)
            .await?;
        // The offer is stored before its channel opens, because the next start finds the funds of
        // the budget through the stored offers.
        let records = context.records.clone();
        spawn_blocking(move || records.put_offer(&listing)).await.map_err(Error::failed)??;
        let mark = AwaitedMark::of(&context.store_dir, self.offer);
        spawn_blocking(move || mark.set()).await.map_err(Error::failed)??;

        let from = context.records.first_chunk(self.offer, held.start)?;
        let budget = Budget { level: context.level, from, ..Budget::of(limit.0) };
        if context.demand.is_some() {
            let sensor = context.ledger.sensor(self.offer).await.map_err(MarketError::from)?;
            if sensor.is_some_and(|sensor| sensor.partial) {
                let warning = partly_signed_warning();
                context.reports.report_signatures("partly_signed", &self.terms, &warning);
            }
        }
        let buyer = self.buyer().holding(held).demanding(context.demand, None);
        let has_opened = context.has_opened.lock().await;
        let first_opening = (!*has_opened).then_some(has_opened);
        let purchase = StreamPurchase::start(self.offer, budget, None, buyer).await?;
        if let Some(mut has_opened) = first_opening {
            *has_opened = true;
        }
        Ok(purchase)
    }

    async fn lock_stream(&self, listing: &Listing) -> Result<(), Error> {
        let mut locks = self.context.locks.lock().await;
        let lock = match locks.values().find(|(it, _)| it.stream_key() == self.terms.stream_key()) {
            Some((_, lock)) => lock.clone(),
            None => Arc::new(StreamLock::for_subscription(&self.context.folders.home, listing)?),
        };
        locks.insert(self.offer, (self.terms.clone(), lock));
        Ok(())
    }

    /// Stores each chunk of `purchase`, and waits until the program has processed that chunk.
    async fn deliver(
        &self,
        mut purchase: StreamPurchase,
        mut files: ChunkFiles,
    ) -> Result<(), TaskError> {
        let reports = &self.context.reports;
        let file = Arc::new(self.context.file(purchase.listing()));
        let mut readings = Vec::new();
        let mut stop_time = pin!(self.await_stop(STOP_TIME));
        let mut is_stopping = false;
        self.report_funds().await?;
        loop {
            let event = tokio::select! {
                biased;
                () = self.await_stop(Duration::ZERO), if !is_stopping => {
                    is_stopping = true;
                    purchase.stop();
                    continue;
                }
                event = self.next_in_month(&mut purchase) => event,
                () = &mut stop_time => None,
            };
            match event.transpose()? {
                Some(PurchaseEvent::Reading(bought)) => {
                    files.add(&purchase, &bought)?;
                    let demand = self.context.demand;
                    if let Some(note) = describe_chunk_demand(demand, &purchase, &bought) {
                        reports.report_signatures(SignatureFault::CODE, &self.terms, &note);
                    }
                    let is_last = bought.place + 1 == purchase.chunk.len();
                    if require(demand, &file.stream, bought.mark).is_ok() {
                        readings.push((file.clone(), *bought));
                    }
                    if is_last {
                        self.hand_over(mem::take(&mut readings)).await?;
                        self.report_funds().await?;
                    }
                }
                Some(PurchaseEvent::Gap { from, to }) => {
                    let seller = Some(purchase.listing());
                    self.report_missing(seller, &file, from..to, Gap::UNDELIVERED).await?;
                }
                Some(PurchaseEvent::Waiting(cause)) => reports.report_wait(&file.stream, &cause),
                Some(PurchaseEvent::Ended(end)) => return Err(MarketError::Ended(end).into()),
                None => return Ok(()),
            }
        }
    }

    /// Returns once the program has processed `readings`, and got all notes before them.
    async fn hand_over(&self, readings: Vec<FiledReading>) -> Result<(), TaskError> {
        let (processed, confirmation) = oneshot::channel();
        let chunk = DeliveredChunk { readings: readings.into_iter(), processed };
        // Without a receiver, the confirmation fails too.
        let _ = self.context.deliveries.send(chunk).await;
        confirmation.await.map_err(|_| TaskError::Regular)
    }

    /// The next event of `purchase`, which pauses from the end of a month until the next is stored.
    async fn next_in_month(
        &self,
        purchase: &mut StreamPurchase,
    ) -> Option<Result<PurchaseEvent, MarketError>> {
        let mut month_end = self.context.month_end.subscribe();
        let mut next = pin!(purchase.next());
        loop {
            let end = *month_end.borrow_and_update();
            let in_month = poll_fn(|waker| {
                if machine_time() < end { next.as_mut().poll(waker) } else { Poll::Pending }
            });
            tokio::select! {
                event = in_month => return event,
                _ = month_end.changed() => {}
            }
        }
    }

    async fn refund(&self) -> Result<(), TaskError> {
        let _permit = self.context.requests.acquire().await;
        match self.close_channels().await {
            Err(TaskError::Regular) => self.settle_ended_offer().await?,
            result => result?,
        }
        // No further purchase of this offer may follow, which would report them.
        self.report_stored_gaps().await
    }

    async fn close_channels(&self) -> Result<(), TaskError> {
        let buyer = self.buyer();
        // A close would give up the keys of paid chunks. The purchase of an empty period fetches
        // them and pays nothing, so it needs no limit.
        if buyer.awaits_key(self.offer).await? {
            let nothing = buyer.quote(self.offer, Time::ZERO..Time::ZERO).await?;
            let budget = Budget { level: self.context.level, ..Budget::of(u64::MAX) };
            let purchase =
                StreamPurchase::start(self.offer, budget, Some(nothing), buyer.clone()).await?;
            let files =
                ChunkFiles::open(self.context.file(purchase.listing()), self.context.notes)?;
            match within(KEYS_TIME, self.deliver(purchase, files)).await {
                Ok(()) | Err(TaskError::Regular) => {}
                Err(error) => return Err(error),
            }
        }
        let results = buyer.refund(self.offer, None).await?;
        Ok(results.into_iter().try_for_each(|(_, closed)| closed)?)
    }

    /// Records the closes with which a seller ends an offer, and the last gaps.
    async fn settle_ended_offer(&self) -> Result<(), TaskError> {
        let Some(listing) = self.stored_listing()? else { return Ok(()) };
        // This only waits for the closes, and the survey shows the result.
        let _ = self.buyer().refund(self.offer, None).await;
        let open = survey_channels(&*self.context.ledger, &self.records, &listing).await?;
        for channel in open.iter().filter(|open| !open.counter.unkeyed.is_empty()) {
            self.records.skip_to(&self.offer, &channel.channel.id, channel.counter.next)?;
        }
        Ok(())
    }

    fn stored_listing(&self) -> Result<Option<Listing>, TaskError> {
        Ok(self.context.records.offers()?.into_iter().find(|it| it.id == self.offer))
    }

    async fn report_stored_gaps(&self) -> Result<(), TaskError> {
        let gaps = self.records.gaps(&self.offer)?;
        if gaps.is_empty() {
            return Ok(());
        }
        let Some(listing) = self.stored_listing()? else { return Ok(()) };
        let seller = self.listing().await.ok();
        for gap in gaps {
            let cause = "their offer or channel has ended before they arrived";
            self.report_missing(seller.as_ref(), &self.context.file(&listing), gap, cause).await?;
        }
        Ok(self.records.forget_gaps(&self.offer)?)
    }

    /// Leaves out the chunks that had arrived before a crash, but were not recorded as received.
    async fn report_missing(
        &self,
        seller: Option<&Listing>,
        file: &BoughtFile,
        mut gap: Range<u64>,
        cause: &str,
    ) -> Result<(), TaskError> {
        file.read(|chunk| {
            gap.start = gap.start.saturating_add((chunk.sequence == gap.start).into());
            Ok(())
        })?;
        self.report_gaps(self.gaps.describe(seller, Some(file), gap, cause).await).await
    }

    async fn report_gaps(&self, notes: Vec<GapNote>) -> Result<(), TaskError> {
        for note in notes {
            self.context.reports.report_gap(&self.terms.stream, note);
            self.hand_over(Vec::new()).await?;
        }
        Ok(())
    }

    async fn report_funds(&self) -> Result<(), StoreError> {
        let funds = self.context.records.funds(self.offer)?;
        // The tasks end with their coordinator.
        let _ = self.context.funds.send((self.offer, funds)).await;
        Ok(())
    }

    async fn listing(&self) -> Result<Listing, MarketError> {
        let ledger = &self.context.ledger;
        let listing = ledger.listing(self.offer).await?.ok_or(MarketError::NoOffer)?;
        // The planner has checked price and unit only for the terms that the search returned.
        if terms_of(&listing, ledger.kind()) != self.terms {
            return Err(MarketError::invalid("offer", "the node has listed it with other terms"));
        }
        Ok(listing)
    }

    fn buyer(&self) -> MarketBuyer {
        let TaskContext { writer, key, ledger, dial, .. } = &*self.context;
        let writer = writer.for_offer(self.offer);
        MarketBuyer::with_records(
            self.records.clone(),
            writer,
            key.clone(),
            ledger.clone(),
            dial.clone(),
        )
    }

    /// Runs `work`, but no longer than `delay` after the stop.
    async fn cancel_after<T>(
        &self,
        delay: Duration,
        work: impl Future<Output = Result<T, TaskError>>,
    ) -> Result<T, TaskError> {
        tokio::select! {
            result = work => result,
            () = self.await_stop(delay) => Err(TaskError::Regular),
        }
    }

    async fn await_stop(&self, delay: Duration) {
        // A dropped sender is a stop too.
        let _ = self.stop.clone().wait_for(|is_stopped| *is_stopped).await;
        if !delay.is_zero() {
            sleep(delay).await;
        }
    }
}

impl From<MarketError> for TaskError {
    fn from(error: MarketError) -> Self {
        match error {
            MarketError::NoOffer
            | MarketError::TooSmall { .. }
            | MarketError::Ended(
                EndReason::Stopped
                | EndReason::SpendCap { .. }
                | EndReason::DepositUsed
                | EndReason::ChainUsed
                | EndReason::Settled,
            ) => Self::Regular,
            MarketError::Open(error)
                if error.has_outcome(&[Outcome::SmallDeposit, Outcome::NoOffer]) =>
            {
                Self::Regular
            }
            MarketError::Ledger(error) if error.has_code_in(&[Repeat::CODE]) => {
                Self::Repeated(error.to_string())
            }
            // Each further purchase could lose another chunk to this seller.
            MarketError::Ended(EndReason::Cheated { .. } | EndReason::Silent { .. })
            | MarketError::Store(_) => Self::Fatal(error.into()),
            error => Error::from(error).into(),
        }
    }
}

impl From<StoreError> for TaskError {
    fn from(error: StoreError) -> Self {
        MarketError::from(error).into()
    }
}

impl From<Error> for TaskError {
    fn from(error: Error) -> Self {
        // No retry helps against the records of TypeScript, so the user must hear of them at once.
        let is_fatal = error.kind() == ErrorKind::NotProven || error.code() == Some(OTHER_RECORDS);
        if is_fatal { Self::Fatal(error) } else { Self::Passing(error) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_the_store_within_a_channel_does_not_end_the_subscription() {
        let failure = || MarketError::from(StoreError::Damaged { what: "a counter" });
        assert!(matches!(TaskError::from(failure().in_channel()), TaskError::Passing(_)));
        assert!(matches!(TaskError::from(failure()), TaskError::Fatal(_)));
    }
}
