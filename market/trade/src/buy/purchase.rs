//! Purchase of one offer into a directory: keeps its chunks in files, pays for none that the
//! directory has, and turns gaps and waits into notes.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    slice,
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{sync::OnceCell, time::sleep};
use weft_api::content::signed::{Demand, SignatureFault};
use weft_core::{
    digest::BodyId, epoch::Trust, market::objects::Listing, outcome::Outcome, time::Time,
};
use weft_market::{
    buyer::EndReason,
    purchase::{ChunkSet, Gap, Held, PeriodPrice},
    store::{BuyerRecords, MarketStore},
};
use weft_readings::{
    BuyerEndpoint,
    signatures::{describe_left_out, require},
};
use weft_text::{
    ChangeResult, Error, ErrorKind, Notes,
    argument::{FIRST_CHUNK, MAX_SPEND, SENSOR_SIGNATURE},
};

use super::{
    awaited_chunks::awaited_elsewhere,
    bought_file::{BoughtFile, BoughtWriter},
    driver::MarketBuyer,
    gap_notes::{GapNotes, report_gap},
    held_chunks::StreamFiles,
    open_store,
    options::{Budget, BuyOptions, load_trust},
    stream_lock::{StreamLock, refuse_typescript},
    stream_purchase::{PurchaseEvent, PurchasedReading, StreamPurchase},
};
use crate::{
    DIRECTORY_LOCKED, MarketAccount, MarketContext, MarketError,
    ledger::{HttpLedger, Ledger as _},
    restores,
};

/// Pause between two requests to a stopped seller, before the first session.
const SELLER_PAUSE: Duration = Duration::from_secs(5);

/// A purchase with an open channel. Other commands can use its key.
pub struct Purchase {
    /// The purchase below the files and notes, for its listing and its stop.
    pub stream: StreamPurchase,
    /// Whether a rest that buys no chunk counts as the spending limit, also after a payment. A
    /// command ends with the code `channel_used` instead.
    pub(super) ends_at_limit: bool,
    /// Readings that fail this demand are kept, but not returned.
    demand: Option<Demand>,
    files: ChunkFiles,
    file: BoughtFile,
    gaps: GapNotes,
    /// A gap whose report a cancelled call has not finished.
    unreported: Option<Range<u64>>,
    _lock: Option<Arc<StreamLock>>,
    /// The channel of the last note.
    channel: BodyId,
    notes: Notes,
}

/// The key and the store for the purchases of one offer.
pub struct OfferBuyer {
    /// The id of the offer.
    pub offer: BodyId,
    pub(super) buyer: MarketBuyer,
    pub(super) account: MarketAccount,
    pub(super) notes: Notes,
    pub(super) dir: PathBuf,
    /// The folders with all purchases of the account.
    pub(super) folders: Vec<PathBuf>,
    pub(super) budget: Budget,
    pub(super) demand: Option<Demand>,
    pub(super) gaps: GapNotes,
    /// Found at its first use, because a refund must work without the seller.
    pub(super) held: OnceCell<Held>,
    lock: Option<Arc<StreamLock>>,
    /// Whether a subscription of the directory has that lock, which leaves quotes and refunds.
    is_subscribed: bool,
}

/// The files that keep the chunks of one offer.
pub(super) struct ChunkFiles {
    readings: BoughtWriter,
    blindings: BoughtWriter,
}

impl OfferBuyer {
    /// Opens the records for quotes, purchases and refunds of `offer`. Buys only readings whose
    /// signatures meet `demand`, which the caller has resolved from `options`.
    pub fn open<'a>(
        offer: BodyId,
        options: &'a BuyOptions,
        demand: Option<Demand>,
        market: &'a MarketContext,
        account: MarketAccount,
        notes: Notes,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let market = market.of_purchase(offer);
            account.ledger.require_key().await.map_err(MarketError::from)?;
            let mut trust = None;
            if !options.trust_node {
                let stored = market.genesis_file(offer);
                let named = options.committee.as_deref();
                trust = Some(load_trust(&market.node, named, &stored).await?);
            }
            restores::warn_buyer(&market.dir, notes);
            let buyer = Self::with_trust(offer, trust, &market, account, notes).await?;
            Ok(Self { budget: options.budget, demand, ..buyer })
        })
    }

    /// A buyer without a budget. Without `trust`, it trusts the node.
    pub(super) async fn with_trust(
        offer: BodyId,
        trust: Option<Trust>,
        market: &MarketContext,
        account: MarketAccount,
        notes: Notes,
    ) -> Result<Self, Error> {
        let ledger = match trust {
            Some(trust) => Arc::new(HttpLedger::clone(&account.ledger).trusting(trust)),
            None => account.ledger.clone(),
        };
        let dir = market.buyer_dir(offer);
        let dial = BuyerEndpoint::open().await?;
        let store = open_store(&dir, MarketStore::open).await?;
        let mut lock = None;
        let mut is_subscribed = false;
        if let Some(listing) = ledger.listing(offer).await.map_err(MarketError::from)? {
            lock = StreamLock::for_offer(&market.folders.home, &listing)?.map(Arc::new);
            is_subscribed = lock.is_none();
        }
        Ok(Self {
            offer,
            buyer: MarketBuyer::new(store, account.key.clone(), ledger, dial.clone()),
            account,
            notes,
            dir,
            folders: market.folders.all.clone(),
            budget: Budget::of(0),
            demand: None,
            gaps: GapNotes::new(dial, None),
            held: OnceCell::new(),
            lock,
            is_subscribed,
        })
    }

    /// Warns, before any payment, of an offer that promises a signature for only some readings.
    pub(super) async fn warn_of_unsigned(&self) -> Result<(), Error> {
        let sensor = self.account.ledger.sensor(self.offer).await.map_err(MarketError::from)?;
        if sensor.is_some_and(|sensor| sensor.partial) {
            self.notes.note_with(&partly_signed_warning(), &[("code", "partly_signed".into())]);
        }
        Ok(())
    }

    /// Buys the chunks of `period`, or without one from the position of the directory on.
    pub fn buy(&self, period: Option<PeriodPrice>) -> BoxFuture<'_, Result<Purchase, Error>> {
        Box::pin(async move {
            // The quote of a period has warned already.
            if self.demand.is_some() && period.is_none() {
                self.warn_of_unsigned().await?;
            }
            let purchase = self.buy_within(self.budget, period, None).await?;
            Ok(Purchase { demand: self.demand, ..purchase })
        })
    }

    /// As [`Self::buy`], for a caller that itself selects the readings at `times`.
    pub(super) async fn buy_within(
        &self,
        budget: Budget,
        period: Option<PeriodPrice>,
        times: Option<Range<Time>>,
    ) -> Result<Purchase, Error> {
        let Self { offer, account, notes, .. } = self;
        if self.is_subscribed {
            return Err(Error::failed("a subscription buys this stream into the same directory")
                .with_code(DIRECTORY_LOCKED)
                .next("`weft export` has its readings; for others, stop the subscription first"));
        }
        let held = self.await_held().await?;
        let first = match &period {
            Some(period) => period.chunks.first().map(|run| run.start),
            None => {
                let position = self.buyer.records.live_position(offer);
                budget.from.or(position.map_err(MarketError::from)?)
            }
        };
        // A refund fetches its last keys through a period without chunks.
        let can_pay = period.as_ref().is_none_or(|period| period.new_readings > 0);
        if let Some(listing) = account.ledger.listing(*offer).await.map_err(MarketError::from)? {
            let file = self.file(&listing);
            if can_pay {
                refuse_typescript(&file, &self.folders)?;
            }
            let first = first.unwrap_or(u64::MAX);
            for note in self.gaps.describe_omissions(&listing, &file, held, first).await {
                note.report(*notes);
            }
        }
        let buyer = self.holding_buyer().demanding(self.demand, times);
        let open = async {
            let opened = StreamPurchase::start(*offer, budget, period, buyer.clone()).await;
            account.lock.share().await?;
            match opened {
                Ok(stream) => Ok(stream),
                Err(error) => Err(describe_failure(error, &buyer, *offer, *notes).await),
            }
        };
        let stream = account.lock.track_opening(Box::pin(open)).await?;
        let channel = stream.channel();
        let notes = *notes;
        if channel != BodyId::ZERO {
            notes.note(&format!("channel {channel}"));
        }
        let file = self.file(stream.listing());
        let files = ChunkFiles::open(file.clone(), notes)?;
        // Checked again now that this side's file exists. Of two programs that start together, at
        // least one then sees the other.
        if can_pay {
            refuse_typescript(&file, &self.folders)?;
        }
        Ok(Purchase {
            stream,
            ends_at_limit: false,
            demand: None,
            files,
            file,
            gaps: self.gaps.clone(),
            unreported: None,
            _lock: self.lock.clone(),
            channel,
            notes,
        })
    }

    /// Finds the chunks of the directory's other purchases. An ended offer has none.
    pub(super) async fn find_held(&self) -> Result<&Held, Error> {
        let ledger = &*self.account.ledger;
        let find = async {
            let listing = ledger.listing(self.offer).await.map_err(MarketError::from)?;
            let Some(listing) = listing else { return Ok(Held::default()) };
            // A quote beside a subscription buys nothing, and cannot read that store.
            let awaited = if self.is_subscribed {
                ChunkSet::default()
            } else {
                awaited_elsewhere(&self.dir, &self.folders, self.offer, ledger).await?
            };
            let files = StreamFiles::around(self.file(&listing), &self.folders);
            files.find_held(None, awaited, &listing, &*self.buyer.dial).await
        };
        self.held.get_or_try_init(|| Box::pin(find)).await
    }

    /// The buyer with the result of [`Self::find_held`].
    pub(super) fn holding_buyer(&self) -> MarketBuyer {
        self.buyer.clone().holding(self.held.get().cloned().unwrap_or_default())
    }

    /// As [`Self::find_held`]. A purchase with a channel waits for its seller, as its sessions do.
    async fn await_held(&self) -> Result<&Held, Error> {
        let has_channel = !self.buyer.records.purchases().map_err(MarketError::from)?.is_empty();
        loop {
            match self.find_held().await {
                Err(error) if has_channel && error.kind() == ErrorKind::Unreachable => {
                    self.notes.note(&format!("waiting: {}", error.cause()));
                }
                held => return held,
            }
            self.account.lock.share().await?;
            sleep(SELLER_PAUSE).await;
        }
    }

    /// The file with the bought readings.
    pub(super) fn file(&self, listing: &Listing) -> BoughtFile {
        file_of(&self.dir, listing, &self.account.ledger)
    }
}

impl Purchase {
    /// Confirms the previous reading and returns the next one; `None` after a stop or at the
    /// spending limit. A rest that pays a unit but no chunk is a failure. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<PurchasedReading>, Error> {
        let next = self.next_reading().await;
        // The deposit of the channel is locked, whatever has failed.
        next.map_err(|error| match error.result() {
            None => error.with_result(self.channel, ChangeResult::Applied),
            Some(_) => error,
        })
    }

    /// Buys to the end, for a caller that reads the kept chunks.
    pub(super) async fn finish(&mut self) -> Result<(), Error> {
        while self.next().await?.is_some() {}
        Ok(())
    }

    async fn next_reading(&mut self) -> Result<Option<PurchasedReading>, Error> {
        self.report_gap().await;
        while let Some(event) = self.stream.next().await {
            if self.channel != self.stream.channel() {
                self.channel = self.stream.channel();
                self.notes.note(&format!("channel {}", self.channel));
            }
            match event {
                Ok(PurchaseEvent::Reading(bought)) => {
                    self.files.add(&self.stream, &bought)?;
                    if let Some(note) = describe_chunk_demand(self.demand, &self.stream, &bought) {
                        self.notes.note_with(&note, &[("code", SignatureFault::CODE.into())]);
                    }
                    if require(self.demand, &self.file.stream, bought.mark).is_ok() {
                        return Ok(Some(*bought));
                    }
                }
                Ok(PurchaseEvent::Gap { from, to }) => {
                    self.unreported = Some(from..to);
                    self.report_gap().await;
                }
                Ok(PurchaseEvent::Waiting(cause)) => self.notes.note(&format!("waiting: {cause}")),
                Ok(PurchaseEvent::Ended(end)) => {
                    self.handle_end(end)?;
                    break;
                }
                Err(error) => {
                    let offer = self.stream.listing().id;
                    let buyer = &self.stream.buyer;
                    return Err(describe_failure(error, buyer, offer, self.notes).await);
                }
            }
        }
        Ok(None)
    }

    async fn report_gap(&mut self) {
        let Some(chunks) = self.unreported.clone() else { return };
        let seller = Some(self.stream.listing());
        for note in self.gaps.describe(seller, Some(&self.file), chunks, Gap::UNDELIVERED).await {
            note.report(self.notes);
        }
        self.unreported = None;
    }

    fn handle_end(&self, end: EndReason) -> Result<(), MarketError> {
        let machine = &self.stream.machine;
        match end {
            EndReason::Stopped => {}
            EndReason::SpendCap { .. } => self.notes.note(&end.to_string()),
            // The purchase has opened each channel that the budget allows.
            EndReason::ChainUsed if self.ends_at_limit || !machine.has_paid() => {
                return Err(MarketError::Ended(machine.reached_limit().unwrap_or(end)));
            }
            _ => return Err(MarketError::Ended(end)),
        }
        Ok(())
    }
}

impl ChunkFiles {
    pub(super) fn open(file: BoughtFile, notes: Notes) -> Result<Self, Error> {
        let blindings = BoughtWriter::open(file.blindings(), notes)?;
        Ok(Self { readings: BoughtWriter::open(file, notes)?, blindings })
    }

    /// Stores the current chunk of `purchase`, if `bought` is its first reading.
    pub(super) fn add(
        &mut self,
        purchase: &StreamPurchase,
        bought: &PurchasedReading,
    ) -> Result<(), Error> {
        if bought.place > 0 {
            return Ok(());
        }
        // The blinding first, so that a crash leaves no stored chunk without the means to prove it.
        if let Some(blinding) = bought.blinding.as_deref().map(slice::from_ref) {
            self.blindings.add(bought.chunk, bought.batch, blinding)?;
        }
        self.readings.add(bought.chunk, bought.batch, &purchase.chunk)
    }
}

pub(super) fn partly_signed_warning() -> String {
    format!(
        "warning: the sensor has signed only some readings of this offer, and a chunk shows which \
         ones only after its payment; {SENSOR_SIGNATURE} stops after the first chunk with others"
    )
}

/// The note about the readings of the current chunk that fail `demand`, if `bought` is its first.
pub(super) fn describe_chunk_demand(
    demand: Option<Demand>,
    purchase: &StreamPurchase,
    bought: &PurchasedReading,
) -> Option<String> {
    if bought.place > 0 {
        return None;
    }
    let marks = (0..purchase.chunk.len()).map(|place| purchase.mark(place));
    Some(format!("note: chunk {}: {}", bought.chunk, describe_left_out(demand, marks)?))
}

pub(super) fn file_of(
    dir: &Path,
    Listing { offer, .. }: &Listing,
    ledger: &HttpLedger,
) -> BoughtFile {
    BoughtFile::of_purchase(dir, offer.stream.as_str(), offer.source.text(ledger.kind()))
}

/// The failure of a purchase whose `offer` is not listed. Reports its position and its last gaps.
fn describe_ended_offer(records: &BuyerRecords, offer: BodyId, notes: Notes) -> Error {
    let failure = Error::from(MarketError::NoOffer);
    let (Ok(Some(position)), Ok(missing)) = (records.position(&offer), records.missing(&offer))
    else {
        return failure;
    };
    for gap in missing.ranges() {
        report_gap(notes, gap, "the offer has ended before they were recorded as received");
    }
    // A period moves the position, but the live purchase continues at its own place.
    let next = match records.kept_position(&offer) {
        Ok(Some(Some(kept))) => records.first_unbought(&offer, kept).unwrap_or(kept),
        _ => position.next,
    };
    notes.note_with(
        &format!(
            "the offer has ended or expired before chunk {next}; `weft balance` shows when the \
             deposit returns"
        ),
        &[("next_chunk", next.into())],
    );
    failure.next(format!(
        "find the seller's new offer with `weft market list`, and buy it with {FIRST_CHUNK} {next}"
    ))
}

/// Adds what the user needs after the end of an offer, or to raise a deposit that is too small.
async fn describe_failure(
    error: MarketError,
    buyer: &MarketBuyer,
    offer: BodyId,
    notes: Notes,
) -> Error {
    let is_small = match &error {
        MarketError::NoOffer => return describe_ended_offer(&buyer.records, offer, notes),
        MarketError::Open(error) => error.has_outcome(&[Outcome::SmallDeposit]),
        _ => false,
    };
    let failure = Error::from(error);
    if is_small && let Ok(minimum) = buyer.ledger.deposit_min().await {
        return failure.next(format!(
            "raise {MAX_SPEND} to at least {minimum}, the minimum deposit of a channel, plus the \
             amount already spent on this offer"
        ));
    }
    failure
}
