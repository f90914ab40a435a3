//! Events that the tasks of a seller service send to its actor, in one queue.

use tokio::sync::{mpsc, oneshot};
use weft_core::{digest::BodyId, tx::ChannelClose};
use weft_market::{
    frame::{PeriodQuote, PeriodRequest, Supply},
    hello::Exporter,
    ledger::OpenChannel,
    seller::{Connection, Input, Ticket},
    store::StoreError,
};

use super::port::ConnectionCommand;

/// Event of a connection, a ledger request or a write.
#[derive(Debug)]
pub(super) enum TaskEvent {
    /// A buyer has opened a session.
    Up {
        /// Number of the connection.
        connection: Connection,
        /// Keying material that TLS exports to both ends.
        exporter: Exporter,
        /// Queue of the frames for the buyer.
        commands: mpsc::Sender<ConnectionCommand>,
    },
    /// Request for the chunks of a period.
    Period(PeriodRequest, oneshot::Sender<PeriodQuote>),
    /// Request for a period by the times of its measurements.
    MeasuredPeriod(PeriodRequest, oneshot::Sender<PeriodQuote>),
    /// Request for the supply.
    Supply(oneshot::Sender<Supply>),
    /// Input for the state machine.
    Input(Input),
    /// A batch of writes is on disk, or has failed.
    Written(Ticket, Result<(), StoreError>),
    /// The decision to close a channel is on disk.
    Closing(Box<ChannelClose>),
    /// Result of a channel lookup.
    Channel {
        /// Id of the channel.
        id: BodyId,
        /// State on the ledger.
        found: Option<Box<OpenChannel>>,
        /// Index of the claim that has just taken effect, if the lookup followed one.
        claimed: Option<u32>,
    },
    /// A channel that the seller knows has ended.
    Settled {
        /// Id of the channel.
        id: BodyId,
        /// Its claimed ticks, unless the node has pruned them.
        claimed: Option<u32>,
    },
    /// Failure to report to the operator.
    Trouble(String),
}
