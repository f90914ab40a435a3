//! Outputs of the buyer state machine: writes, frames, lookups and events.
//!
//! The driver empties an [`Out`] after a group of inputs, in this order:
//!
//! 1. Start the **write**.
//! 2. Send the **frames**, without waiting for the write.
//! 3. Handle the rest.
//!
//! The driver reports a finished write with [`Input::Synced`](super::Input::Synced). The payments
//! that depend on the write follow in the next `Out`.

use weft_core::{digest::BodyId, keys::KeyError, market::batch::Chunk, time::Span, units::Amount};
use weft_formats::signed::SignatureFault;

use super::{Counter, Ticket};
use crate::{
    frame::{Refusal, ToSeller},
    seal::{BatchMismatch, OpenError},
};

/// Outputs of the buyer.
#[derive(Debug, Default)]
pub struct Out {
    /// Counter to write. Replaces an earlier one. Payments that depend on it are sent later.
    pub write: Option<(Ticket, Counter)>,
    /// Frames to send, in order.
    pub frames: Vec<ToSeller>,
    /// Bodies to look up on the ledger. The driver answers each one once, and waits a short time
    /// for a body that is not final yet.
    pub looks: Vec<BodyId>,
    /// Events for the user, in order.
    pub events: Vec<Event>,
    /// Close the connection after all frames are sent. The last frame contains this reason.
    pub close: Option<Refusal>,
    /// The connection is closed. Open the next one after this delay.
    pub redial: Option<Span>,
}

/// Event for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The session is open.
    Began {
        /// Highest index paid so far.
        paid: u32,
        /// Sequence of the first chunk that the seller will send.
        next: u64,
    },
    /// A chunk was paid.
    Paid {
        /// Sequence of the chunk.
        sequence: u64,
        /// Index of the payment.
        index: u32,
        /// Total amount paid through the channel.
        spent: Amount,
    },
    /// Readings of a chunk, verified against the ledger. After a crash the same readings may be
    /// reported again, without a new payment.
    Readings {
        /// Sequence of the chunk.
        sequence: u64,
        /// Body that contains the chunk's batch. Identifies the proof.
        batch: BodyId,
        /// Index of the payment.
        index: u32,
        /// Decrypted chunk.
        chunk: Chunk,
    },
    /// Chunks that this buyer will not receive. Either the seller has skipped them, and they were
    /// not paid, or another copy of this buyer has bought them.
    Gap {
        /// Sequence of the first missing chunk.
        from: u64,
        /// Sequence of the first chunk after the gap.
        to: u64,
    },
    /// The seller cannot continue at the moment, for this reason.
    Waiting(Refusal),
    /// The purchase has ended. No further readings or payments follow.
    Ended(EndReason),
}

/// Reason for the end of a purchase.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndReason {
    /// The user stopped the purchase.
    #[error("the purchase was stopped")]
    Stopped,
    /// The next chunk would exceed the spending limit.
    #[error(
        "spending limit reached: spent {spent} of at most {limit}; raise the limit to continue"
    )]
    SpendCap {
        /// Amount spent.
        spent: Amount,
        /// Spending limit.
        limit: Amount,
    },
    /// The next chunk costs more than the rest of the deposit.
    #[error("this payment channel is used up: its deposit is spent; buy again to open a new one")]
    DepositUsed,
    /// The next chunk costs more than the rest of the pay chain.
    #[error("this payment channel is used up: no payments are left; buy again to open a new one")]
    ChainUsed,
    /// The price of one chunk exceeds the exposure limit.
    #[error(
        "chunk too expensive: its {ticks} paid units cost {price} base units, the exposure limit \
         is {cap}; raise the limit"
    )]
    TooDear {
        /// Price in ticks.
        ticks: u32,
        /// Price in base units.
        price: Amount,
        /// Exposure limit.
        cap: Amount,
    },
    /// A chunk does not match its batch on the ledger. The buyer did not pay for the chunk.
    #[error("chunk {sequence} rejected before payment: {reason}")]
    NotAsSealed {
        /// Sequence of the chunk.
        sequence: u64,
        /// Difference between chunk and batch.
        reason: BatchMismatch,
    },
    /// A paid chunk cannot be decrypted to the readings of its batch, or its sensor has not signed
    /// them. The exposure is lost. Batch and key prove the fault of the seller.
    #[error("chunk {sequence} {}", ChunkFault::describe(*.reason, *.lost))]
    Cheated {
        /// Sequence of the chunk.
        sequence: u64,
        /// Cause of the failure.
        reason: ChunkFault,
        /// Value of all chunks paid without a key.
        lost: Amount,
    },
    /// The seller accepted payments and sent no key, on several connections.
    #[error("the seller took the payment but does not unlock the readings; lost {lost} base units")]
    Silent {
        /// Value of all chunks paid without a key.
        lost: Amount,
    },
    /// The seller violates the protocol.
    #[error("protocol violation by the seller: {0}")]
    Broken(&'static str),
    /// The buyer's own key cannot sign.
    #[error("cannot sign with the account's key: {0}")]
    Unsigned(KeyError),
    /// The seller refuses permanently.
    #[error("refused by the seller: {0}")]
    Refused(Refusal),
    /// The channel is settled on the ledger.
    #[error("this payment channel is closed; buy again to open a new one")]
    Settled,
}

/// Reason why a paid chunk ends a purchase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkFault {
    /// The chunk does not decrypt to the readings of its batch.
    Unopened(OpenError),
    /// The signatures of the sensor are invalid, or break the promise of the offer.
    Signature(SignatureFault),
    /// The chunk is delivered, but has readings without the signature that the user demands. Its
    /// seller has promised none, and nothing is lost.
    UnmetDemand,
}

impl ChunkFault {
    fn describe(self, lost: Amount) -> String {
        match self {
            Self::Unopened(error) => {
                format!("was paid but cannot be decrypted: {error}; lost {lost} base units")
            }
            Self::Signature(fault) if lost == Amount::ZERO => {
                format!("was paid by an earlier run, and stays refused: {fault}")
            }
            Self::Signature(fault) => {
                format!("was paid but is refused: {fault}; lost {lost} base units")
            }
            Self::UnmetDemand => "has readings without the demanded signature, so the purchase \
                 has stopped; repeating it continues behind that chunk"
                .to_owned(),
        }
    }
}
