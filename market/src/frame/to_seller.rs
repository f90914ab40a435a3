//! Frames from the buyer to the seller.

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::{BodyId, PayWord},
    keys::{Scheme, Signature},
};

use super::{HELLO_BYTES_MAX, LEAVES_MAX, Refusal, encode_index, encode_sized, index, sized, tag};

/// Frame from the buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToSeller {
    /// Request for the terms. Needs no channel.
    Ask(Ask),
    /// Opens or resumes a paid session.
    Hello(Hello),
    /// Payment.
    Tick(Tick),
    /// Request for missing keys.
    Again(Again),
    /// The buyer ends the session.
    Error(Refusal),
}

/// Request for the terms of an offer, with or without free samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ask {
    /// Id of the offer.
    pub offer: BodyId,
    /// Whether to send samples before the quote, within the offer's sample policy.
    pub sample: bool,
}

/// Opens or resumes a paid session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Channel that pays.
    pub channel: BodyId,
    /// Sequence of the first chunk whose readings the buyer lacks.
    pub next: u64,
    /// Highest index that the buyer has paid.
    pub paid: u32,
    /// Highest index up to which the buyer has all keys.
    pub keyed: u32,
    /// All leaf hashes of the pay chain. The ledger has their root.
    pub leaves: Vec<[u8; 32]>,
    /// Signature of the buyer's account over [`hello_digest`](crate::hello::hello_digest).
    pub signature: Signature,
}

/// Payment: an element of the pay chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick {
    /// Total number of ticks paid.
    pub index: u32,
    /// Element at that index.
    pub word: PayWord,
}

/// Request for all chunks and keys that were paid above an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Again {
    /// Highest index up to which the buyer has all keys.
    pub keyed: u32,
}

impl Encode for ToSeller {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Ask(ask) => {
                out.push(tag::ASK);
                ask.offer.encode(out);
                out.push(ask.sample.into());
            }
            Self::Hello(hello) => encode_sized(tag::HELLO, out, |out| hello.encode(out)),
            Self::Tick(tick) => {
                out.push(tag::TICK);
                encode_index(tick.index, out);
                tick.word.encode(out);
            }
            Self::Again(again) => {
                out.push(tag::AGAIN);
                encode_index(again.keyed, out);
            }
            Self::Error(refusal) => {
                out.push(tag::ERROR);
                refusal.encode(out);
            }
        }
    }
}

impl Decode for ToSeller {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            tag::ASK => Self::Ask(Ask { offer: BodyId::decode(reader)?, sample: flag(reader)? }),
            tag::HELLO => {
                let mut body = sized(reader, HELLO_BYTES_MAX)?;
                let hello = Hello::decode(&mut body)?;
                body.finish()?;
                Self::Hello(hello)
            }
            tag::TICK => Self::Tick(Tick { index: index(reader)?, word: PayWord::decode(reader)? }),
            tag::AGAIN => Self::Again(Again { keyed: index(reader)? }),
            tag::ERROR => Self::Error(Refusal::decode(reader)?),
            tag => {
                let field = "frame of a buyer";
                return Err(DecodeError::UnknownTag { field, actual: tag.into() });
            }
        })
    }
}

impl Encode for Hello {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        out.extend_from_slice(&self.next.to_le_bytes());
        encode_index(self.paid, out);
        encode_index(self.keyed, out);
        encode_list(&self.leaves, out);
        out.push(self.signature.scheme().tag());
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for Hello {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let channel = BodyId::decode(reader)?;
        let next = reader.u64()?;
        let paid = index(reader)?;
        let keyed = index(reader)?;
        if keyed > paid {
            let rule = "at most the paid index";
            return Err(DecodeError::NotCanonical { field: "keyed", rule });
        }
        let leaves = leaves(reader)?;
        let scheme = Scheme::decode(reader)?;
        let bytes = reader.take("signature", scheme.signature_bytes())?.to_vec();
        let signature = Signature::new(scheme, bytes.into()).map_err(|_| {
            DecodeError::NotCanonical { field: "signature", rule: "length of its scheme" }
        })?;
        Ok(Self { channel, next, paid, keyed, leaves, signature })
    }
}

/// Reads a list of digests, at most [`LEAVES_MAX`].
pub(crate) fn leaves(reader: &mut Reader<'_>) -> Result<Vec<[u8; 32]>, DecodeError> {
    let limit = LEAVES_MAX;
    let actual = usize::from(reader.u16()?);
    if actual > limit {
        return Err(DecodeError::TooLong { field: "leaves", limit, actual });
    }
    (0..actual).map(|_| reader.array()).collect()
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        actual => Err(DecodeError::UnknownTag { field: "flag", actual: actual.into() }),
    }
}
