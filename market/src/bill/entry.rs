//! Bill entries: the facts that change the tally of a channel.
//!
//! An entry is encoded only on its way through a write batch. No store keeps these bytes.

use weft_core::codec::{Decode, DecodeError, Encode, Reader};

use super::{Month, Trade};
use crate::PaidChunk;

/// A fact about a channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The terms, which precede all other entries.
    Opened {
        /// Parties, stream and price.
        trade: Trade,
        /// The stored index, which an earlier version can have paid.
        paid: u32,
    },
    /// The payment counter has changed. A lower index takes payments back.
    Paid {
        /// The highest paid index.
        index: u32,
        /// The chunks that were paid last, ascending.
        chunks: Vec<PaidChunk>,
        /// The present month.
        month: Month,
    },
    /// The buyer sends payments again that have not reached the seller.
    Resent {
        /// The highest index that the seller has.
        above: u32,
        /// The present month.
        month: Month,
    },
    /// The buyer has the readings of this chunk.
    Delivered(PaidChunk),
    /// The ledger shows a claim of this index.
    Claimed(u32),
    /// The channel has ended, with its claimed index unless the node has pruned that.
    Ended(Option<u32>),
}

impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Opened { trade, paid } => {
                out.push(0);
                trade.encode(out);
                out.extend_from_slice(&paid.to_le_bytes());
            }
            Self::Paid { index, chunks, month } => {
                out.push(1);
                out.extend_from_slice(&index.to_le_bytes());
                month.encode(out);
                chunks.iter().for_each(|chunk| chunk.encode(out));
            }
            Self::Resent { above, month } => {
                out.push(2);
                out.extend_from_slice(&above.to_le_bytes());
                month.encode(out);
            }
            Self::Delivered(chunk) => {
                out.push(3);
                chunk.encode(out);
            }
            Self::Claimed(index) => {
                out.push(4);
                out.extend_from_slice(&index.to_le_bytes());
            }
            Self::Ended(Some(claimed)) => {
                out.push(5);
                out.extend_from_slice(&claimed.to_le_bytes());
            }
            Self::Ended(None) => out.push(6),
        }
    }
}

impl Decode for Entry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::Opened { trade: Trade::decode(reader)?, paid: reader.u32()? },
            1 => {
                let index = reader.u32()?;
                let month = Month::decode(reader)?;
                let mut chunks = Vec::new();
                while reader.remaining() > 0 {
                    chunks.push(PaidChunk::decode(reader)?);
                }
                Self::Paid { index, chunks, month }
            }
            2 => Self::Resent { above: reader.u32()?, month: Month::decode(reader)? },
            3 => Self::Delivered(PaidChunk::decode(reader)?),
            4 => Self::Claimed(reader.u32()?),
            5 => Self::Ended(Some(reader.u32()?)),
            6 => Self::Ended(None),
            tag => return Err(DecodeError::UnknownTag { field: "bill entry", actual: tag.into() }),
        })
    }
}
