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
//! The tags 5 to 8, 22 to 31 and 33 belong to private streams ([`access`](crate::access)).
//!
//! Left out on purpose: a version field, because the ALPN contains the version.

mod error;
#[cfg(not(target_family = "wasm"))]
mod inquiry;
mod period;
mod splitter;
mod to_buyer;
mod to_seller;

use weft_core::{
    codec::{DecodeError, Reader},
    market::{
        batch::CHUNK_BYTES_MAX,
        chain::{CHAIN_MAX, LEAF_EVERY},
    },
};

use crate::seal::TAG_BYTES;

pub use error::{Code, Refusal};
#[cfg(not(target_family = "wasm"))]
pub(crate) use inquiry::PROOF_BYTES_MAX;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use inquiry::{Inquiry, InquiryAnswer, Supply};
pub use period::{PeriodQuote, PeriodRequest};
pub use splitter::{FrameError, Splitter};
pub use to_buyer::{Key, Quote, Sample, SealedChunk, ToBuyer, Welcome};
#[cfg(not(target_family = "wasm"))]
pub(crate) use to_seller::leaves;
pub use to_seller::{Again, Ask, Hello, Tick, ToSeller};

/// Protocol name in the TLS handshake.
pub const ALPN: &[u8] = b"weft-market/1";

/// Maximum length of a ciphertext with its authentication tag, in bytes.
pub const CIPHERTEXT_BYTES_MAX: usize = CHUNK_BYTES_MAX + TAG_BYTES;

/// Maximum number of leaf hashes in a hello: those of the longest chain.
pub const LEAVES_MAX: usize = (CHAIN_MAX / LEAF_EVERY) as usize;

/// Maximum length of a hello's body, in bytes: all leaves, and a signature of ML-DSA-65.
const HELLO_BYTES_MAX: usize = 32 + 3 * 8 + 2 + 32 * LEAVES_MAX + 1 + 3_309;

/// Maximum length of the body of a chunk or a sample, in bytes.
pub(crate) const SEALED_BYTES_MAX: usize = 8 + 32 + 32 + CIPHERTEXT_BYTES_MAX;

/// Maximum length of the body of a request to a gateway, in bytes: above the longest key with its
/// signature.
pub(crate) const REQUEST_BYTES_MAX: usize = 8 << 10;

/// Length of tag and length field, in bytes.
const HEAD_BYTES: usize = 5;

/// Maximum length of a frame, in bytes. Limits the memory of a splitter.
pub const FRAME_BYTES_MAX: usize = HEAD_BYTES + SEALED_BYTES_MAX;

const _: () = assert!(HELLO_BYTES_MAX < SEALED_BYTES_MAX);

/// Tags of the frames.
pub(crate) mod tag {
    pub(super) const TICK: u8 = 1;
    pub(super) const ASK: u8 = 2;
    pub(super) const AGAIN: u8 = 3;
    pub(super) const HELLO: u8 = 4;
    pub(crate) const ACCESS: u8 = 5;
    pub(crate) const GET_RECEIPTS: u8 = 6;
    pub(crate) const GET_READINGS: u8 = 7;
    pub(crate) const GET_TOKEN: u8 = 8;
    pub(super) const ASK_PERIOD: u8 = 9;
    pub(super) const ASK_PROOF: u8 = 10;
    pub(super) const ASK_SUPPLY: u8 = 11;
    pub(super) const ASK_MEASURED: u8 = 12;
    pub(crate) const GET_COPY: u8 = 13;
    pub(super) const QUOTE: u8 = 17;
    pub(super) const WELCOME: u8 = 18;
    pub(super) const CHUNK: u8 = 19;
    pub(super) const KEY: u8 = 20;
    pub(super) const SAMPLE: u8 = 21;
    pub(crate) const ACCEPTED: u8 = 22;
    pub(crate) const RELEASED: u8 = 23;
    pub(crate) const RECEIPTS: u8 = 24;
    pub(crate) const UP_TO_DATE: u8 = 25;
    pub(crate) const DENIED: u8 = 26;
    pub(crate) const EXCERPT: u8 = 27;
    pub(crate) const PRUNED: u8 = 28;
    pub(crate) const ERASED: u8 = 29;
    pub(crate) const CUT: u8 = 30;
    pub(crate) const SKIPPED: u8 = 31;
    pub(super) const ERROR: u8 = 32;
    pub(crate) const TOKEN: u8 = 33;
    pub(super) const PERIOD: u8 = 34;
    pub(super) const PROOF: u8 = 35;
    pub(super) const NO_PROOF: u8 = 36;
    pub(super) const SUPPLY: u8 = 37;
}

/// Length of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    /// Fixed length in bytes, including the tag.
    Whole(usize),
    /// Variable length. The length field after the tag is at most this number.
    Upto(usize),
}

/// Length of the frames with this tag; `None` for an unknown tag.
const fn extent(tag: u8) -> Option<Extent> {
    Some(match tag {
        tag::TICK | tag::KEY | tag::ASK_PROOF => Extent::Whole(41),
        tag::ASK => Extent::Whole(34),
        tag::AGAIN | tag::NO_PROOF => Extent::Whole(9),
        tag::HELLO => Extent::Upto(HELLO_BYTES_MAX),
        tag::QUOTE => Extent::Whole(74),
        tag::ASK_PERIOD | tag::ASK_MEASURED => Extent::Whole(65),
        tag::WELCOME | tag::PERIOD => Extent::Whole(49),
        tag::CHUNK | tag::SAMPLE | tag::PROOF => Extent::Upto(SEALED_BYTES_MAX),
        tag::ERROR => Extent::Whole(14),
        tag::ACCESS
        | tag::GET_RECEIPTS
        | tag::GET_READINGS
        | tag::GET_TOKEN
        | tag::GET_COPY
        | tag::TOKEN => Extent::Upto(REQUEST_BYTES_MAX),
        tag::ACCEPTED | tag::ASK_SUPPLY => Extent::Whole(33),
        tag::RELEASED | tag::RECEIPTS | tag::EXCERPT | tag::ERASED | tag::CUT => {
            Extent::Upto(SEALED_BYTES_MAX)
        }
        tag::UP_TO_DATE | tag::PRUNED | tag::SKIPPED => Extent::Whole(9),
        tag::DENIED | tag::SUPPLY => Extent::Whole(2),
        _ => return None,
    })
}

/// Encodes tag and length field.
fn head(tag: u8, length: usize) -> [u8; HEAD_BYTES] {
    let length = u32::try_from(length).expect("all frames are shorter than 4 GiB");
    let [a, b, c, d] = length.to_le_bytes();
    [tag, a, b, c, d]
}

/// Appends a frame of variable length.
pub(crate) fn encode_sized(tag: u8, out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = Vec::new();
    body(&mut bytes);
    out.extend_from_slice(&head(tag, bytes.len()));
    out.extend_from_slice(&bytes);
}

/// Reads the body of a frame of variable length.
pub(crate) fn sized<'a>(reader: &mut Reader<'a>, limit: usize) -> Result<Reader<'a>, DecodeError> {
    reader.blob("frame", limit).map(Reader::new)
}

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
