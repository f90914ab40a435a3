//! Blinding: hides the readings of a chunk behind the root of its batch.
//!
//! A batch shows the times of its readings and the Merkle root over them. A sensor has few possible
//! values, so anyone could test them all against that root.
//!
//! Invariant: the last reading of a blinded chunk has random bytes, and the time of the one before.

use weft_core::{
    codec::DecodeError,
    market::batch::{Chunk, Reading},
    tx::ContentType,
};
use weft_formats::signed::Signatures;

/// Length of the blinding, in bytes.
pub(super) const BLINDING_BYTES: usize = 32;

/// Makes a chunk of `readings` and a blinding with this content type.
pub fn blind(mut readings: Vec<Reading>, content_type: ContentType) -> Result<Chunk, DecodeError> {
    if let Some(time) = readings.last().map(|last| last.time) {
        readings.push(Reading { time, content_type, bytes: random::<BLINDING_BYTES>().into() });
    }
    Chunk::new(readings)
}

/// Makes a chunk of `readings` and a blinding that has their `signatures`.
pub fn blind_with_signatures(
    mut readings: Vec<Reading>,
    signatures: &Signatures,
) -> Result<Chunk, DecodeError> {
    readings.extend(readings.last().map(|last| signatures.record(random(), last.time)));
    Chunk::new(readings)
}

/// Returns random bytes for a key or a salt.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the library aborts if it has no random source");
    bytes
}
