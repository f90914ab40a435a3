//! Sealing: one ciphertext per chunk for all buyers, and the key that a payment buys.
//!
//! [`weft_sealed::seal`] has the construction. A buyer checks a chunk before it pays, and opens the
//! chunk afterwards.

mod check;

#[cfg(not(target_family = "wasm"))]
pub(crate) use weft_sealed::seal::random;
#[cfg(not(target_family = "wasm"))]
pub use weft_sealed::seal::{ChunkLimits, Chunker, ChunkerError, Sealed, StreamSecret, seal};
pub use weft_sealed::seal::{OpenError, TAG_BYTES, open};

pub(crate) use self::check::check_price;
pub use self::check::{BatchMismatch, check_chunk, check_ciphertext, ticks};
