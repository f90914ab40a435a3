//! Framing: the tags and lengths of all frames on the one QUIC stream of a session.
//!
//! The first byte is the tag. A frame of fixed length has no length field. All other frames have a
//! length after the tag, which counts the following bytes. Paid and private streams share one
//! protocol and so one table of tags, which lets a splitter limit each frame before it buffers it.

mod splitter;

use weft_core::{
    codec::{DecodeError, Reader},
    market::{
        batch::CHUNK_BYTES_MAX,
        chain::{CHAIN_MAX, LEAF_EVERY},
    },
};

pub use self::splitter::{FrameError, Splitter};
use crate::seal::TAG_BYTES;

/// Label of the exported keying material. The context is empty.
pub const EXPORTER_LABEL: &[u8] = b"EXPORTER-weft-market-1";

/// Keying material that only the two ends of one TLS connection know.
pub type Exporter = [u8; 32];

/// Protocol name in the TLS handshake.
pub const ALPN: &[u8] = b"weft-market/1";

/// Maximum length of a ciphertext with its authentication tag, in bytes.
pub const CIPHERTEXT_BYTES_MAX: usize = CHUNK_BYTES_MAX + TAG_BYTES;

/// Maximum number of leaf hashes in a hello: those of the longest chain.
pub const LEAVES_MAX: usize = (CHAIN_MAX / LEAF_EVERY) as usize;

/// Maximum length of a hello's body, in bytes: all leaves, and a signature of ML-DSA-65.
pub const HELLO_BYTES_MAX: usize = 32 + 3 * 8 + 2 + 32 * LEAVES_MAX + 1 + 3_309;

/// Maximum length of the body of a chunk or a sample, in bytes.
pub const SEALED_BYTES_MAX: usize = 8 + 32 + 32 + CIPHERTEXT_BYTES_MAX;

/// Maximum length of the body of a request to a gateway, in bytes: above the longest key with its
/// signature.
pub const REQUEST_BYTES_MAX: usize = 8 << 10;

/// Length of tag and length field, in bytes.
pub const HEAD_BYTES: usize = 5;

/// Maximum length of a frame, in bytes. Limits the memory of a splitter.
pub const FRAME_BYTES_MAX: usize = HEAD_BYTES + SEALED_BYTES_MAX;

const _: () = assert!(HELLO_BYTES_MAX < SEALED_BYTES_MAX);

/// Tags of the frames.
#[expect(missing_docs, reason = "the module of each frame documents it")]
pub mod tag {
    pub const TICK: u8 = 1;
    pub const ASK: u8 = 2;
    pub const AGAIN: u8 = 3;
    pub const HELLO: u8 = 4;
    pub const ACCESS: u8 = 5;
    pub const GET_RECEIPTS: u8 = 6;
    pub const GET_READINGS: u8 = 7;
    pub const GET_TOKEN: u8 = 8;
    pub const ASK_PERIOD: u8 = 9;
    pub const ASK_PROOF: u8 = 10;
    pub const ASK_SUPPLY: u8 = 11;
    pub const ASK_MEASURED: u8 = 12;
    pub const GET_COPY: u8 = 13;
    pub const GET_SIGNED: u8 = 14;
    pub const QUOTE: u8 = 17;
    pub const WELCOME: u8 = 18;
    pub const CHUNK: u8 = 19;
    pub const KEY: u8 = 20;
    pub const SAMPLE: u8 = 21;
    pub const ACCEPTED: u8 = 22;
    pub const RELEASED: u8 = 23;
    pub const RECEIPTS: u8 = 24;
    pub const UP_TO_DATE: u8 = 25;
    pub const DENIED: u8 = 26;
    pub const EXCERPT: u8 = 27;
    pub const PRUNED: u8 = 28;
    pub const ERASED: u8 = 29;
    pub const CUT: u8 = 30;
    pub const SKIPPED: u8 = 31;
    pub const ERROR: u8 = 32;
    pub const TOKEN: u8 = 33;
    pub const PERIOD: u8 = 34;
    pub const PROOF: u8 = 35;
    pub const NO_PROOF: u8 = 36;
    pub const SUPPLY: u8 = 37;
    pub const IMPORTED: u8 = 38;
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
        | tag::GET_SIGNED
        | tag::TOKEN => Extent::Upto(REQUEST_BYTES_MAX),
        tag::ACCEPTED | tag::ASK_SUPPLY => Extent::Whole(33),
        tag::RELEASED | tag::RECEIPTS | tag::EXCERPT | tag::ERASED | tag::CUT => {
            Extent::Upto(SEALED_BYTES_MAX)
        }
        tag::UP_TO_DATE | tag::PRUNED | tag::SKIPPED | tag::IMPORTED => Extent::Whole(9),
        tag::DENIED | tag::SUPPLY => Extent::Whole(2),
        _ => return None,
    })
}

/// Encodes tag and length field.
pub fn head(tag: u8, length: usize) -> [u8; HEAD_BYTES] {
    let length = u32::try_from(length).expect("all frames are shorter than 4 GiB");
    let [a, b, c, d] = length.to_le_bytes();
    [tag, a, b, c, d]
}

/// Appends a frame of variable length.
pub fn encode_sized(tag: u8, out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = Vec::new();
    body(&mut bytes);
    out.extend_from_slice(&head(tag, bytes.len()));
    out.extend_from_slice(&bytes);
}

/// Reads the body of a frame of variable length.
pub fn sized<'a>(reader: &mut Reader<'a>, limit: usize) -> Result<Reader<'a>, DecodeError> {
    reader.blob("frame", limit).map(Reader::new)
}
