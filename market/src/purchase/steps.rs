//! Inputs and outputs of the purchase machine: goals, steps, answers and ends.

use core::{ops::Range, time::Duration};

use weft_core::{digest::BodyId, time::Time, units::Amount};

use super::{Change, ChunkMark, Gap, Held, Holdings, PeriodPrice, Records, Repeat, RepeatGuard};
use crate::{
    buyer::{Counter, EndReason},
    frame::PeriodQuote,
};

/// The task of one machine, for one offer.
#[derive(Clone, Debug)]
pub enum Goal {
    /// Finds the chunks that need no payment, among those kept from each other offer of the stream.
    Hold(Holdings),
    /// Finds the price of the readings at these times. Locks nothing.
    Quote(Range<Time>),
    /// Buys chunks through one channel after the other.
    Buy(Order),
    /// Ends the open channels, or `only` one. A paid chunk without its key is then lost.
    Refund { only: Option<BodyId> },
    /// Finds the times and the cause of missing `chunks`. `since` is the start of a subscription.
    Locate { chunks: Range<u64>, since: Option<Time> },
}

/// The chunks to buy, and the limits.
#[derive(Clone, Debug)]
pub struct Order {
    pub selection: Selection,
    /// Maximum of all payments for the offer, over all runs with the same records.
    pub limit: Amount,
    /// Number of readings after which the run ends.
    pub readings: Option<u64>,
    /// Whether the records have room for one channel only, which must close before the next opens.
    pub has_one_channel: bool,
    /// The value of [`Held::guard`].
    pub guard: RepeatGuard,
}

/// The chunks of an order. No bought chunk is bought again.
#[derive(Clone, Debug)]
pub enum Selection {
    /// All chunks from `from` on. Default: the stored position, or else the seller's next chunk.
    Live { from: Option<u64> },
    /// The ascending `chunks` of a quote, whose [`PeriodPrice::limit`] is `quoted`.
    Period { chunks: Vec<Range<u64>>, quoted: Amount },
}

/// Work for the driver. Each step names its answer; [`Answer::Failed`] fits all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Look up the offer, and reach its seller at that address from now on: [`Answer::Offer`].
    Offer,
    /// Look up the minimum deposit of the ledger: [`Answer::DepositMin`].
    DepositMin,
    /// List the account's open channels for an offer that has ended: [`Answer::Deposits`].
    Deposits,
    /// Ask the seller for its oldest and its next chunk: [`Answer::Stock`].
    Stock,
    /// Ask the seller for the first run among `chunks` with readings at `times`: [`Answer::Run`].
    Run { times: Range<Time>, chunks: Range<u64> },
    /// Find the first chunk from this one on that node or seller proves: [`Answer::Provable`].
    Provable(u64),
    /// Ask the seller whether it keeps the proof of this chunk: [`Answer::Whether`].
    IsRecorded(u64),
    /// Ask the seller for the proof of this chunk, without verifying it: [`Answer::Batch`].
    BatchOf(u64),
    /// Read a chunk of the offer with this index in [`Goal::Hold`]: [`Answer::Kept`].
    Kept { offer: usize, sequence: u64 },
    /// Compare the stored channels with the ledger, and settle ended ones: [`Answer::Records`].
    Survey,
    /// Read the records, with the channels that were open before: [`Answer::Records`].
    Read,
    /// Change the records durably: [`Answer::Records`].
    Write(Change),
    /// Store and open a channel that begins at chunk `first`: [`Answer::Records`].
    Open { deposit: Amount, first: u64 },
    /// Move the expiry of a channel if that is due: [`Answer::Whether`] nothing has failed.
    Extend(BodyId),
    /// Ask the seller to close a channel, and wait some time: [`Answer::Whether`] it is closed.
    Close(BodyId),
    /// As [`Self::Close`] without a request, because the seller of an ended offer needs none.
    AwaitClose(BodyId),
    /// Report these missing chunks to the user, then delete the stored gaps: [`Answer::Records`].
    Report(Vec<Range<u64>>),
    /// Run a buyer until it has ended and its counter is stored: [`Answer::SessionOver`].
    Session(Box<SessionPlan>),
    /// Tell the user the `cause`, if there is one, and wait: [`Answer::Resumed`].
    Pause { time: Duration, cause: Option<String> },
    /// The last step, which has no answer.
    End(End),
}

/// The settings of a [`Buyer`](crate::buyer::Buyer).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionPlan {
    pub channel: BodyId,
    pub counter: Counter,
    /// Highest payment of the channel that an earlier session has taken back.
    pub released: u32,
    /// Maximum of all payments through the channel.
    pub spend_max: Amount,
    pub readings_max: Option<u64>,
    /// First later chunk that is bought already, or that lies beyond the period.
    pub stop_before: Option<u64>,
    pub guard: RepeatGuard,
}

/// The result of a [`Step`].
#[derive(Clone, Debug)]
pub enum Answer {
    /// The price of a tick; `None` if the offer is not listed.
    Offer(Option<Amount>),
    DepositMin(Amount),
    Deposits(Vec<BodyId>),
    Stock(Range<u64>),
    Run(PeriodQuote),
    /// `u64::MAX` if no chunk has a proof.
    Provable(u64),
    /// The [`stated_batch`](super::stated_batch); `None` if the seller has no proof.
    Batch(Option<BodyId>),
    Kept(ChunkMark),
    Records(Records),
    Whether(bool),
    SessionOver {
        lasted: Duration,
    },
    Resumed,
    /// The driver keeps its error for [`End::Failed`].
    Failed {
        cause: String,
        is_transient: bool,
    },
}

/// The result of a [`Goal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    Held(Box<Held>),
    Quoted(PeriodPrice),
    /// The parts of the missing chunks, ascending.
    Located(Vec<Gap>),
    /// The run is over. [`EndReason::Stopped`] also stands for a complete order.
    Bought(EndReason),
    /// The run has stopped, because it has paid for readings that it had.
    Repeated(Repeat),
    /// Each selected channel, and whether it is closed.
    Refunded(Vec<(BodyId, bool)>),
    /// Earlier runs have used up the limit, so this one did not begin.
    Exhausted {
        spent: Amount,
        limit: Amount,
    },
    /// The rest of the limit is below the minimum deposit, or below the price of a tick.
    SmallDeposit {
        deposit: Amount,
        minimum: Amount,
    },
    /// The seller has not closed the only channel that the records have room for.
    Locked(BodyId),
    /// The period has more than [`RUNS_MAX`](super::RUNS_MAX) runs of chunks.
    Scattered,
    /// The offer is not listed. For a refund: no channel is open either.
    NoOffer,
    /// The last step has failed, and the machine cannot do without it.
    Failed,
}

impl From<End> for Step {
    fn from(end: End) -> Self {
        Self::End(end)
    }
}
