//! Stored records of the seller: leaves and payment counter of each channel.
//!
//! With both records the seller can claim all payments after a crash, without the buyer.

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::{BodyId, PayWord},
};

use crate::{frame::leaves, paid_chunk::PaidChunk, window::WINDOW_MAX};

/// Leaves of a channel's pay chain, which every claim needs. Stored with the first hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelLeaves {
    /// Id of the channel.
    pub channel: BodyId,
    /// Leaf hashes of the pay chain, verified against its root.
    pub leaves: Vec<[u8; 32]>,
}

/// Payments of a channel, and the chunks paid last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counter {
    /// Id of the channel.
    pub channel: BodyId,
    /// Highest index paid.
    pub index: u32,
    /// Element of the pay chain at that index; zeros at 0.
    pub word: PayWord,
    /// The last paid chunks, ascending. At most 16, because a buyer lacks no more keys than that.
    pub paid: Vec<PaidChunk>,
}

impl Counter {
    /// Counter of a channel without payments.
    pub const fn new(channel: BodyId) -> Self {
        Self { channel, index: 0, word: PayWord::ZERO, paid: Vec::new() }
    }

    /// Adds a payment with the chunks that it paid.
    pub(super) fn add(&mut self, index: u32, word: PayWord, paid: impl Iterator<Item = PaidChunk>) {
        self.index = index;
        self.word = word;
        self.paid.extend(paid);
        let excess = self.paid.len().saturating_sub(WINDOW_MAX);
        self.paid.drain(..excess);
    }
}

impl Encode for ChannelLeaves {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        encode_list(&self.leaves, out);
    }
}

impl Decode for ChannelLeaves {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { channel: BodyId::decode(reader)?, leaves: leaves(reader)? })
    }
}

impl Encode for Counter {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        out.extend_from_slice(&self.index.to_le_bytes());
        self.word.encode(out);
        encode_list(&self.paid, out);
    }
}

impl Decode for Counter {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            channel: BodyId::decode(reader)?,
            index: reader.u32()?,
            word: PayWord::decode(reader)?,
            paid: reader.list("paid", WINDOW_MAX)?,
        })
    }
}
