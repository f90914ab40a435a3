//! Frames from the seller to the buyer.

use bytes::Bytes;
use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{BodyId, PayWord},
    market::terms::Unit,
    time::Span,
    units::Amount,
};

use super::{HEAD_BYTES, Refusal, SEALED_BYTES_MAX, encode_index, head, index, sized, tag};

/// Frame from the seller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToBuyer {
    /// Terms of the offer.
    Quote(Quote),
    /// Response to a valid hello.
    Welcome(Welcome),
    /// Sealed chunk with its price.
    Chunk(SealedChunk),
    /// Key of a paid chunk.
    Key(Key),
    /// Free sample: a sealed chunk with its key.
    Sample(Sample),
    /// The seller refuses a request, or cannot continue at the moment.
    Error(Refusal),
}

/// Terms of an offer, equal to those on the ledger, and the available chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quote {
    /// Id of the offer.
    pub offer: BodyId,
    /// Price of a tick, in base units.
    pub price: Amount,
    /// Unit that costs one tick.
    pub unit: Unit,
    /// Sequence of the oldest stored chunk.
    pub first: u64,
    /// Sequence of the next chunk, one above the newest.
    pub next: u64,
    /// Minimum remaining time of a channel at the hello.
    pub lasting: Span,
    /// Minimum grace of a channel.
    pub grace: Span,
}

/// State of a channel at the seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// Highest index that the seller was paid.
    pub paid: u32,
    /// Element of the pay chain at that index, as a proof; zeros at index 0.
    pub word: PayWord,
    /// Sequence of the first new chunk. Paid chunks without a key are sent again before it.
    pub next: u64,
}

/// Sealed chunk with its price.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedChunk {
    /// Sequence in the stream.
    pub sequence: u64,
    /// Price in ticks; never 0.
    pub ticks: u32,
    /// Index of the payment for this chunk. Identifies the chunk even if other frames are lost.
    pub end: u32,
    /// Body that contains the sealed batch.
    pub batch: BodyId,
    /// Ciphertext, at most [`CIPHERTEXT_BYTES_MAX`](super::CIPHERTEXT_BYTES_MAX) bytes.
    pub ciphertext: Bytes,
}

/// Key of a paid chunk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Key {
    /// Index of the payment.
    pub index: u32,
    /// Key of the chunk.
    pub key: [u8; 32],
}

/// Free sample: a sealed chunk with its key.
#[derive(Clone, PartialEq, Eq)]
pub struct Sample {
    /// Sequence in the stream.
    pub sequence: u64,
    /// Body that contains the sealed batch.
    pub batch: BodyId,
    /// Key of the chunk.
    pub key: [u8; 32],
    /// Ciphertext.
    pub ciphertext: Bytes,
}

impl SealedChunk {
    /// Encodes the frame up to the ciphertext. The driver writes the shared ciphertext after these
    /// bytes, without copying it.
    pub fn frame_head(&self) -> Vec<u8> {
        let fields = 8 + 4 + 8 + 32;
        let mut out = Vec::with_capacity(HEAD_BYTES + fields);
        out.extend_from_slice(&head(tag::CHUNK, fields + self.ciphertext.len()));
        out.extend_from_slice(&self.sequence.to_le_bytes());
        out.extend_from_slice(&self.ticks.to_le_bytes());
        encode_index(self.end, &mut out);
        self.batch.encode(&mut out);
        out
    }
}

impl Sample {
    /// Encodes the frame up to the ciphertext, as [`SealedChunk::frame_head`] does.
    pub fn frame_head(&self) -> Vec<u8> {
        let fields = 8 + 32 + 32;
        let mut out = Vec::with_capacity(HEAD_BYTES + fields);
        out.extend_from_slice(&head(tag::SAMPLE, fields + self.ciphertext.len()));
        out.extend_from_slice(&self.sequence.to_le_bytes());
        self.batch.encode(&mut out);
        out.extend_from_slice(&self.key);
        out
    }
}

impl Encode for ToBuyer {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Quote(quote) => {
                out.push(tag::QUOTE);
                quote.encode(out);
            }
            Self::Welcome(welcome) => {
                out.push(tag::WELCOME);
                encode_index(welcome.paid, out);
                welcome.word.encode(out);
                out.extend_from_slice(&welcome.next.to_le_bytes());
            }
            Self::Chunk(chunk) => {
                out.extend_from_slice(&chunk.frame_head());
                out.extend_from_slice(&chunk.ciphertext);
            }
            Self::Key(key) => {
                out.push(tag::KEY);
                encode_index(key.index, out);
                out.extend_from_slice(&key.key);
            }
            Self::Sample(sample) => {
                out.extend_from_slice(&sample.frame_head());
                out.extend_from_slice(&sample.ciphertext);
            }
            Self::Error(refusal) => {
                out.push(tag::ERROR);
                refusal.encode(out);
            }
        }
    }
}

impl Decode for ToBuyer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            tag::QUOTE => Self::Quote(Quote::decode(reader)?),
            tag::WELCOME => Self::Welcome(Welcome {
                paid: index(reader)?,
                word: PayWord::decode(reader)?,
                next: reader.u64()?,
            }),
            tag::CHUNK => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                Self::Chunk(SealedChunk {
                    sequence: body.u64()?,
                    ticks: ticks(&mut body)?,
                    end: index(&mut body)?,
                    batch: BodyId::decode(&mut body)?,
                    ciphertext: ciphertext(&mut body)?,
                })
            }
            tag::KEY => Self::Key(Key { index: index(reader)?, key: reader.array()? }),
            tag::SAMPLE => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                Self::Sample(Sample {
                    sequence: body.u64()?,
                    batch: BodyId::decode(&mut body)?,
                    key: body.array()?,
                    ciphertext: ciphertext(&mut body)?,
                })
            }
            tag::ERROR => Self::Error(Refusal::decode(reader)?),
            tag => {
                let field = "frame of a seller";
                return Err(DecodeError::UnknownTag { field, actual: tag.into() });
            }
        })
    }
}

impl Encode for Quote {
    fn encode(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
        self.price.encode(out);
        self.unit.encode(out);
        for number in [self.first, self.next, self.lasting.as_millis(), self.grace.as_millis()] {
            out.extend_from_slice(&number.to_le_bytes());
        }
    }
}

impl Decode for Quote {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            offer: BodyId::decode(reader)?,
            price: Amount::decode(reader)?,
            unit: Unit::decode(reader)?,
            first: reader.u64()?,
            next: reader.u64()?,
            lasting: Span::from_millis(reader.u64()?),
            grace: Span::from_millis(reader.u64()?),
        })
    }
}

fn ticks(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    match reader.u32()? {
        0 => Err(DecodeError::NotCanonical { field: "ticks", rule: "at least 1" }),
        ticks => Ok(ticks),
    }
}

/// Reads the rest of a body.
fn ciphertext(body: &mut Reader<'_>) -> Result<Bytes, DecodeError> {
    let limit = super::CIPHERTEXT_BYTES_MAX;
    let actual = body.remaining();
    if actual > limit {
        return Err(DecodeError::TooLong { field: "ciphertext", limit, actual });
    }
    Ok(Bytes::copy_from_slice(body.rest()))
}

impl core::fmt::Debug for Key {
    /// Omits the key.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Key").field("index", &self.index).finish_non_exhaustive()
    }
}

impl core::fmt::Debug for Sample {
    /// Omits the key and the ciphertext.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Sample").field("sequence", &self.sequence).finish_non_exhaustive()
    }
}
