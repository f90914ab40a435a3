//! Frames between buyer and seller: ALPN `weft-market/1`, one bidirectional QUIC stream.
//!
//! ```text
//! from the buyer                                                                       bytes
//!  1 Tick     t 8 | p[t] 32                                                               41
//!  2 Ask      offer 32 | sample 1                                                         34
//!  3 Again    keyed 8                                                                      9
//!  4 Hello    length 4 | channel 32 | next 8 | paid 8 | keyed 8 | leaves 2 + 32 n
//!             | scheme 1 | signature                                             to 11,565
//!  9 AskPeriod  offer 32 | since 8 | until 8 | first 8 | end 8                            65
//! 10 AskProof   offer 32 | chunk 8                                                        41
//! 11 AskSupply  offer 32                                                                  33
//! 12 AskMeasured  the fields of AskPeriod                                                65
//! from the seller
//! 17 Quote    offer 32 | price 8 | unit 1 | first 8 | next 8 | lasting 8 | grace 8        74
//! 18 Welcome  paid 8 | p[paid] 32 | next 8                                                49
//! 19 Chunk    length 4 | sequence 8 | ticks 4 | end 8 | batch 32 | ciphertext   to 1,048,649
//! 20 Key      t 8 | Kc 32                                                                 41
//! 21 Sample   length 4 | sequence 8 | batch 32 | Kc 32 | ciphertext             to 1,048,669
//! 34 Period   first 8 | end 8 | readings 8 | ticks 8 | earliest 8 | latest 8              49
//! 35 Proof    length 4 | proof file                                             to 1,048,669
//! 36 NoProof  next 8                                                                       9
//! 37 Supply   state 1                                                                      2
//! from either
//! 32 Error    code 1 | expected 8 | retry after 4                                         14
//! ```
//!
//! The first byte is the tag. A frame of fixed length has no length field, so a payment takes
//! exactly 41 bytes on the stream. All other frames have a length after the tag, which counts the
//! following bytes. Integers are little-endian. Invariant: each frame has one encoding, and a frame
//! of one side is invalid on the other.
//!
//! The tags 5 to 8, 13, 22 to 31, 33 and 38 belong to private streams (`weft_sealed::access`).
//!
//! Left out on purpose: a version field, because the ALPN contains the version.

mod error;
#[cfg(not(target_family = "wasm"))]
mod inquiry;
mod period;
mod to_buyer;
mod to_seller;

use weft_core::{
    codec::{DecodeError, Reader},
    market::chain::CHAIN_MAX,
};
use weft_sealed::frame::{
    HEAD_BYTES, HELLO_BYTES_MAX, SEALED_BYTES_MAX, encode_sized, head, sized, tag,
};

pub use error::{Code, Refusal};
#[cfg(not(target_family = "wasm"))]
pub use inquiry::PROOF_BYTES_MAX;
#[cfg(not(target_family = "wasm"))]
pub use inquiry::{Inquiry, InquiryAnswer, Supply};
pub use period::{PeriodQuote, PeriodRequest};
pub use to_buyer::{Key, Quote, Sample, SealedChunk, ToBuyer, Welcome};
#[cfg(not(target_family = "wasm"))]
pub(crate) use to_seller::leaves;
pub use to_seller::{Again, Ask, Hello, Tick, ToSeller};
pub use weft_sealed::frame::{
    ALPN, CIPHERTEXT_BYTES_MAX, FRAME_BYTES_MAX, FrameError, LEAVES_MAX, Splitter,
};

/// Reads an index in a pay chain: 8 bytes, at most [`CHAIN_MAX`].
fn index(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    let index = reader.u64()?;
    u32::try_from(index)
        .ok()
        .filter(|index| *index <= CHAIN_MAX)
        .ok_or(DecodeError::NotCanonical { field: "index", rule: "at most 65,536" })
}

/// Encodes an index for [`index`].
fn encode_index(index: u32, out: &mut Vec<u8>) {
    out.extend_from_slice(&u64::from(index).to_le_bytes());
}
