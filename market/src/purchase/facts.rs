//! Facts: the answers that the purchase machine has got since its last pause.
//!
//! Each lookup returns the fact, or else the step that finds it out. So a rule reads from top to
//! bottom, and is evaluated again after each answer. Its `?` marks a wait for the driver, much like
//! an `await`. The methods named `request_*` ask for an effect on the ledger, and the others only
//! read.

use std::{collections::BTreeMap, ops::Range};

use weft_core::{digest::BodyId, time::Time, units::Amount};

use super::{Answer, ChunkMark, End, Records, Step};
use crate::frame::PeriodQuote;

/// A result, or the step that must come first. `Err` is the regular output of a rule, and no
/// failure: those come back from the driver as [`Answer::Failed`].
pub(super) type Decision<T> = Result<T, Step>;

/// Hands `step` to the driver. The machine evaluates its rule again after the answer.
pub(super) const fn perform<T>(step: Step) -> Decision<T> {
    Err(step)
}

/// The period that includes each reading.
pub(super) const ALL_TIMES: Range<Time> = Time::ZERO..Time::from_millis(u64::MAX);

#[derive(Default)]
pub(super) struct Facts {
    offer: Option<Option<Amount>>,
    deposit_min: Option<Amount>,
    deposits: Option<Vec<BodyId>>,
    stock: Option<Range<u64>>,
    runs: BTreeMap<[u64; 4], PeriodQuote>,
    provable: BTreeMap<u64, u64>,
    recorded: BTreeMap<u64, bool>,
    stated_batches: BTreeMap<u64, Option<BodyId>>,
    kept: BTreeMap<(usize, u64), ChunkMark>,
    closes: BTreeMap<BodyId, bool>,
    records: Option<Records>,
    /// Whether the ledger has confirmed the channels of `records`.
    is_surveyed: bool,
    /// Whether the expiry of the channel in use needs no further step.
    is_extended: bool,
}

impl Facts {
    pub(super) fn learn(&mut self, step: Step, answer: Answer) {
        match (step, answer) {
            (Step::Offer, Answer::Offer(price)) => self.offer = Some(price),
            (Step::DepositMin, Answer::DepositMin(amount)) => self.deposit_min = Some(amount),
            (Step::Deposits, Answer::Deposits(channels)) => self.deposits = Some(channels),
            (Step::Stock, Answer::Stock(chunks)) => self.stock = Some(chunks),
            (Step::Run { times, chunks }, Answer::Run(quote)) => {
                self.runs.insert(run_key(&times, &chunks), quote);
            }
            (Step::Provable(from), Answer::Provable(first)) => {
                self.provable.insert(from, first);
            }
            (Step::IsRecorded(chunk), Answer::Whether(is_recorded)) => {
                self.recorded.insert(chunk, is_recorded);
            }
            (Step::BatchOf(chunk), Answer::Batch(batch)) => {
                self.stated_batches.insert(chunk, batch);
            }
            (Step::Kept { offer, sequence }, Answer::Kept(mark)) => {
                self.kept.insert((offer, sequence), mark);
            }
            (Step::Survey, Answer::Records(records)) => {
                self.records = Some(records);
                self.is_surveyed = true;
            }
            (Step::Open { .. }, Answer::Records(records)) => {
                self.records = Some(records);
                self.is_extended = true;
            }
            (Step::Read | Step::Write(_) | Step::Report(_), Answer::Records(records)) => {
                self.records = Some(records);
            }
            // After a failure the channel may have ended. Otherwise it serves until its expiry.
            (Step::Extend(_), Answer::Whether(is_done)) => {
                self.is_extended = true;
                self.is_surveyed &= is_done;
            }
            (Step::Close(channel) | Step::AwaitClose(channel), Answer::Whether(is_closed)) => {
                self.closes.insert(channel, is_closed);
                self.is_surveyed = false;
            }
            (Step::Pause { .. }, Answer::Resumed) => *self = Self::default(),
            (step, answer) => panic!("the driver has answered {step:?} with {answer:?}"),
        }
    }

    pub(super) fn is_listed(&self) -> Decision<bool> {
        self.offer.map(|price| price.is_some()).ok_or(Step::Offer)
    }

    /// The price of a tick. Ends the machine if the offer is not listed.
    pub(super) fn price(&self) -> Decision<Amount> {
        self.offer.ok_or(Step::Offer)?.ok_or(Step::End(End::NoOffer))
    }

    pub(super) fn deposit_min(&self) -> Decision<Amount> {
        self.deposit_min.ok_or(Step::DepositMin)
    }

    pub(super) fn deposits(&self) -> Decision<&[BodyId]> {
        self.deposits.as_deref().ok_or(Step::Deposits)
    }

    pub(super) fn stock(&self) -> Decision<Range<u64>> {
        // An update of the offer can have moved the seller.
        self.price()?;
        self.stock.clone().ok_or(Step::Stock)
    }

    pub(super) fn run(&self, times: Range<Time>, chunks: Range<u64>) -> Decision<&PeriodQuote> {
        self.runs.get(&run_key(&times, &chunks)).ok_or(Step::Run { times, chunks })
    }

    pub(super) fn provable(&self, from: u64) -> Decision<u64> {
        self.provable.get(&from).copied().ok_or(Step::Provable(from))
    }

    pub(super) fn is_recorded(&self, chunk: u64) -> Decision<bool> {
        self.recorded.get(&chunk).copied().ok_or(Step::IsRecorded(chunk))
    }

    pub(super) fn batch_of(&self, chunk: u64) -> Decision<Option<BodyId>> {
        self.stated_batches.get(&chunk).copied().ok_or(Step::BatchOf(chunk))
    }

    pub(super) fn kept(&self, offer: usize, sequence: u64) -> Decision<&ChunkMark> {
        self.kept.get(&(offer, sequence)).ok_or(Step::Kept { offer, sequence })
    }

    pub(super) fn records(&self) -> Decision<&Records> {
        self.records.as_ref().ok_or(Step::Read)
    }

    /// The records, with only those channels that the ledger has.
    pub(super) fn survey(&self) -> Decision<&Records> {
        self.price()?;
        if self.is_surveyed { self.records() } else { perform(Step::Survey) }
    }

    /// Has the driver move the expiry of `channel`, once between two pauses.
    pub(super) const fn request_extension(&self, channel: BodyId) -> Decision<()> {
        if self.is_extended { Ok(()) } else { perform(Step::Extend(channel)) }
    }

    /// Has the driver ask for the close of `channel`, which returns the rest of its deposit and
    /// gives up its missing keys. Returns whether the seller has closed it in time.
    pub(super) fn request_close(&self, channel: BodyId) -> Decision<bool> {
        let step = if self.is_listed()? { Step::Close(channel) } else { Step::AwaitClose(channel) };
        self.closes.get(&channel).copied().ok_or(step)
    }
}

const fn run_key(times: &Range<Time>, chunks: &Range<u64>) -> [u64; 4] {
    [times.start.as_millis(), times.end.as_millis(), chunks.start, chunks.end]
}
