//! Purchase of a stream with the user's key and directory. Gaps and waits become notes.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    slice,
    sync::Arc,
    time::Duration,
};

use tokio::{sync::OnceCell, task::spawn_blocking, time::sleep};
use weft_api::{
    Currency, NodeClient,
    content::signed::{Demand, SignatureFault},
};
use weft_core::{digest::BodyId, epoch::Trust, market::objects::Listing, time::Time};
use weft_market::{
    buyer::EndReason,
    purchase::{ChunkSet, Gap, Held},
    store::{BuyerRecords, MarketStore, Store},
};
use weft_readings::{
    BuyerEndpoint,
    signatures::{describe_left_out, require},
};
use weft_sdk::{ids::IdKind, network::params_in_force, session::once::resumable};
use weft_sealed::{ledger_error::LedgerError, store::group_commit::GroupCommitWriter};
use weft_text::{
    ChangeResult, Error, ErrorKind, Notes,
    argument::{MAX_SPEND, SENSOR_SIGNATURE},
    ids::ShortId,
};

use super::{
    BoughtFile, Budget, MarketBuyer, OpenError, PeriodPrice, PurchaseEvent, PurchasedReading,
    StreamPurchase,
    awaited_chunks::awaited_elsewhere,
    bought_file::BoughtWriter,
    ended_offer::describe_ended_offer,
    gap_notes::GapNotes,
    held_chunks::StreamFiles,
    stream_lock::{StreamLock, refuse_typescript},
    trust::BatchTrust,
};
use crate::{
    DIRECTORY_LOCKED, MarketAccount, MarketContext, MarketError,
    error::from_end,
    ledger::{HttpLedger, Ledger as _},
    restores,
};

/// Pause between two requests to a stopped seller, before the first session.
const SELLER_PAUSE: Duration = Duration::from_secs(5);

/// A purchase with an open channel. Other commands can use its key.
pub struct Purchase {
    pub stream: StreamPurchase,
    /// Whether a rest that buys no chunk counts as the spending limit, also after a payment. A
    /// command ends with the code `channel_used` instead.
    pub ends_at_limit: bool,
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
    node: NodeClient,
    notes: Notes,
}

/// The key and the store for the purchases of one offer.
pub struct OfferBuyer {
    pub offer: BodyId,
    pub(super) buyer: MarketBuyer,
    pub(super) context: AccountContext,
    pub(super) notes: Notes,
    pub(super) dir: PathBuf,
    /// The folders with all purchases of the account.
    pub(super) folders: Vec<PathBuf>,
    pub(super) demand: Option<Demand>,
    dial: Arc<BuyerEndpoint>,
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
    pub async fn open(
        offer: &ShortId,
        args: &MarketContext,
        trust: &BatchTrust,
        notes: Notes,
    ) -> Result<Self, Error> {
        let offer = IdKind::Offer.resolve(offer, &args.node).await?;
        let args = &args.of_purchase(offer);
        let context = args.open(notes).await?;
        context.ledger.require_key().await.map_err(MarketError::from)?;
        let trust = trust.load(&context.node, &args.genesis_file(offer)).await?;
        restores::warn_buyer(&args.dir, notes);
        Self::with_account(offer, args, context, trust, notes).await
    }

    pub(super) async fn with_account(
        offer: BodyId,
        args: &MarketContext,
        context: AccountContext,
        trust: Option<Trust>,
        notes: Notes,
    ) -> Result<Self, Error> {
        let ledger = match trust {
            Some(trust) => Arc::new(HttpLedger::clone(&context.ledger).trusting(trust)),
            None => context.ledger.clone(),
        };
        let dir = args.buyer_dir(offer);
        let dial = BuyerEndpoint::open().await?;
        let path = dir.clone();
        let store =
            spawn_blocking(move || MarketStore::open(&path)).await.map_err(Error::failed)?;
        let store: Arc<dyn Store> = Arc::new(store.map_err(MarketError::from)?);
        let mut lock = None;
        let mut is_subscribed = false;
        if let Some(listing) = ledger.listing(offer).await.map_err(MarketError::from)? {
            lock = StreamLock::for_offer(&args.folders.home, &listing)?.map(Arc::new);
            is_subscribed = lock.is_none();
        }
        let records = BuyerRecords::new(store.clone());
        let records = (records, GroupCommitWriter::start(store));
        let buyer = MarketBuyer::new(records, context.key.clone(), ledger, dial.clone());
        Ok(Self {
            offer,
            buyer,
            context,
            notes,
            dir,
            folders: args.folders.all.clone(),
            demand: None,
            gaps: GapNotes::new(dial.clone(), None),
            dial,
            held: OnceCell::new(),
            lock,
            is_subscribed,
        })
    }

    /// Buys only readings whose signatures meet `demand`.
    #[must_use]
    pub fn demanding(self, demand: Option<Demand>) -> Self {
        Self { demand, ..self }
    }

    /// Warns, before any payment, of an offer that promises a signature for only some readings.
    pub(super) async fn warn_of_unsigned(&self) -> Result<(), Error> {
        let sensor = self.context.ledger.sensor(self.offer).await.map_err(MarketError::from)?;
        if sensor.is_some_and(|sensor| sensor.partial) {
            self.notes.note_with(&partly_signed_warning(), &[("code", "partly_signed".into())]);
        }
        Ok(())
    }

    /// Buys the chunks of `period`, or without one from the position of the directory on.
    pub async fn buy(
        &self,
        budget: Budget,
        period: Option<PeriodPrice>,
    ) -> Result<Purchase, Error> {
        // The quote of a period has warned already.
        if self.demand.is_some() && period.is_none() {
            self.warn_of_unsigned().await?;
        }
        let purchase = self.buy_within(budget, period, None).await?;
        Ok(Purchase { demand: self.demand, ..purchase })
    }

    /// As [`Self::buy`], for a caller that itself selects the readings at `times`.
    pub(super) async fn buy_within(
        &self,
        budget: Budget,
        period: Option<PeriodPrice>,
        times: Option<Range<Time>>,
    ) -> Result<Purchase, Error> {
        let Self { offer, context, notes, .. } = self;
        if self.is_subscribed {
            return Err(Error::failed("a subscription buys this stream into the same directory")
                .with_code(DIRECTORY_LOCKED)
                .next("`weft export` has its readings; for others, stop the subscription first"));
        }
        let held = self.await_held().await?;
        let first = match &period {
            Some(period) => period.chunks.first().map(|run| run.start),
            None => budget.from.or(self
                .buyer
                .records()
                .live_position(offer)
                .map_err(MarketError::from)?),
        };
        // A refund fetches its last keys through a period without chunks.
        let can_pay = period.as_ref().is_none_or(|period| period.new_readings > 0);
        if let Some(listing) = context.ledger.listing(*offer).await.map_err(MarketError::from)? {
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
            let opened = buyer.buy(*offer, budget, period).await;
            context.lock.share().await?;
            match opened {
                Ok(stream) => Ok(stream),
                Err(MarketError::NoOffer) => {
                    Err(describe_ended_offer(buyer.records(), *offer, *notes))
                }
                Err(error) => Err(describe_opening_error(error, &context.node).await),
            }
        };
        let stream = resumable(open).await?;
        let channel = stream.channel();
        let node = context.node.clone();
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
            node,
            notes,
        })
    }

    /// The base unit, as the node describes it.
    pub async fn currency(&self) -> Currency {
        self.context.node.currency().await
    }

    /// Lets other commands use the key.
    pub async fn share_key(&self) -> Result<(), Error> {
        self.context.lock.share().await
    }

    /// Finds the chunks of the directory's other purchases. An ended offer has none.
    pub(super) async fn find_held(&self) -> Result<&Held, Error> {
        let ledger = &*self.context.ledger;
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
            files.find_held(None, awaited, &listing, &*self.dial).await
        };
        self.held.get_or_try_init(|| Box::pin(find)).await
    }

    /// The buyer with the result of [`Self::find_held`].
    pub(super) fn holding_buyer(&self) -> MarketBuyer {
        self.buyer.clone().holding(self.held.get().cloned().unwrap_or_default())
    }

    /// As [`Self::find_held`]. A purchase with a channel waits for its seller, as its sessions do.
    async fn await_held(&self) -> Result<&Held, Error> {
        let has_channel = !self.buyer.records().purchases().map_err(MarketError::from)?.is_empty();
        loop {
            match self.find_held().await {
                Err(error) if has_channel && error.kind() == ErrorKind::Unreachable => {
                    self.notes.note(&format!("waiting: {}", error.cause()));
                }
                held => return held,
            }
            self.share_key().await?;
            sleep(SELLER_PAUSE).await;
        }
    }

    /// The file with the bought readings.
    pub(super) fn file(&self, listing: &Listing) -> BoughtFile {
        file_of(&self.dir, listing, &self.context.ledger)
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
                    let mark = self.stream.mark(bought.place);
                    if require(self.demand, &self.file.stream, mark).is_ok() {
                        return Ok(Some(*bought));
                    }
                }
                Ok(PurchaseEvent::Gap { from, to }) => {
                    self.unreported = Some(from..to);
                    self.report_gap().await;
                }
                Ok(PurchaseEvent::Waiting(cause)) => self.notes.note(&format!("waiting: {cause}")),
                Ok(PurchaseEvent::Ended(end)) => return self.handle_end(end).await.map(|()| None),
                Err(MarketError::NoOffer) => {
                    let records = self.stream.records();
                    let offer = self.stream.listing().id;
                    return Err(describe_ended_offer(records, offer, self.notes));
                }
                Err(error) => return Err(describe_opening_error(error, &self.node).await),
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

    async fn handle_end(&mut self, end: EndReason) -> Result<(), Error> {
        match end {
            EndReason::Stopped => {}
            EndReason::SpendCap { .. } => self.notes.note(&end.to_string()),
            EndReason::ChainUsed if self.ends_at_limit || !self.stream.has_paid() => {
                self.stream.renew().await?;
                return Err(from_end(&end));
            }
            _ => return Err(from_end(&end)),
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
        if let Some(blinding) = purchase.blinding().map(slice::from_ref) {
            self.blindings.add(bought.chunk, bought.batch, blinding)?;
        }
        self.readings.add(bought.chunk, bought.batch, purchase.chunk())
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
    let marks = (0..purchase.chunk().len()).map(|place| purchase.mark(place));
    Some(format!("note: chunk {}: {}", bought.chunk, describe_left_out(demand, marks)?))
}

pub(super) fn file_of(
    dir: &Path,
    Listing { offer, .. }: &Listing,
    ledger: &HttpLedger,
) -> BoughtFile {
    BoughtFile::of_purchase(dir, offer.stream.as_str(), offer.source.text(ledger.kind()))
}

/// Describes why no channel was opened. Names the minimum deposit if the deposit is too small.
async fn describe_opening_error(error: MarketError, node: &NodeClient) -> Error {
    let is_small = matches!(
        &error,
        MarketError::Open(OpenError::Ledger(LedgerError::Refused { code, .. }))
            if code == "small_deposit"
    );
    let failure = Error::from(error);
    if !is_small {
        return failure;
    }
    match params_in_force(node).await {
        Ok(params) => failure.next(format!(
            "raise {MAX_SPEND} to at least {}, the minimum deposit of a channel, plus the \
             amount already spent on this offer",
            params.dust
        )),
        _ => failure,
    }
}
