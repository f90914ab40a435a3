//! Budget and events of a purchase.

use weft_core::{
    digest::BodyId,
    market::batch::{Reading, SealLevel},
};
use weft_market::buyer::{EndReason, Exposure};

/// Spending limits and selection of a purchase.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Maximum spending in base units, over all runs with the same directory. Up to this amount is
    /// locked as a deposit; the remainder returns when the channel ends. The purchase of a period
    /// locks at least the minimum deposit, also if this amount is lower.
    pub max: u64,
    /// Maximum exposure: ticks paid before the key arrived. Default: one chunk at a time.
    pub exposure: Exposure,
    /// Minimum trust level of the readings. Default: sealed by the gateway.
    pub level: SealLevel,
    /// First chunk to buy; `None` for the directory's position, or else the next chunk. No chunk
    /// that the directory has bought is bought again.
    pub from: Option<u64>,
    /// Number of wanted readings. Nothing is paid after the chunk that contains the last of them.
    pub readings: Option<u64>,
}

impl Budget {
    /// Buys from the next chunk on, for at most `max` base units.
    pub const fn of(max: u64) -> Self {
        Self {
            max,
            exposure: Exposure::OneChunk,
            level: SealLevel::Gateway,
            from: None,
            readings: None,
        }
    }
}

/// Paid reading, fully verified against the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurchasedReading {
    /// Index of the chunk in the stream.
    pub chunk: u64,
    /// Index within the chunk.
    pub place: usize,
    /// Id of the body that contains the chunk's batch. A proof is requested by this id.
    pub batch: BodyId,
    /// Whether the committee's proof of the batch was verified before the payment.
    pub is_proved: bool,
    /// Number of ticks that the channel paid, up to and including this chunk.
    pub ticks: u32,
    /// Content of the reading.
    pub reading: Reading,
}

/// Event of a purchase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PurchaseEvent {
    /// A reading arrived.
    Reading(Box<PurchasedReading>),
    /// These chunks do not arrive: the seller lacks them, neither node nor seller proves their
    /// batches, or another copy of the directory has bought them.
    Gap {
        /// First missing chunk.
        from: u64,
        /// First chunk after the gap.
        to: u64,
    },
    /// The seller is unreachable or cannot deliver. The purchase retries automatically.
    Waiting(String),
    /// The purchase ended for this reason.
    Ended(EndReason),
}
