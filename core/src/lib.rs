//! Protocol core of Weft: types, codec, keys, proof of work, admission and the protocol state
//! machine, without I/O.
//!
//! Two layers. The *ground* (everything but `machine`) is all that a device links: types, canonical
//! codec, digests, keys, proof of work, and [`admit`]. The *machine* (feature `machine`) is the
//! complete protocol of a node as one state machine with one input function and one output
//! structure.
//!
//! **Invariant: nothing here reads a clock, a socket, a disk, a random source or a global.** Time,
//! random seeds and disk reads are arguments; writes, messages and events are return values. The
//! crate is therefore `no_std`, and the simulator runs the same code as a node.
//!
//! Left out on purpose: threads, logs and metrics. `weft-node` derives them from inputs and
//! outputs.

#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::std_instead_of_core, clippy::std_instead_of_alloc, clippy::alloc_instead_of_core)]
// Machines round floats differently, and the rules return values instead of printing them.
#![cfg_attr(not(test), warn(clippy::float_arithmetic, clippy::print_stdout, clippy::print_stderr))]

#[cfg(feature = "alloc")]
extern crate alloc;
#[cfg(any(test, feature = "host"))]
extern crate std;

#[cfg(feature = "alloc")]
pub mod account;
pub mod address;
#[cfg(feature = "alloc")]
pub mod admit;
#[cfg(feature = "alloc")]
pub mod agreement;
#[cfg(feature = "alloc")]
pub mod authenticity;
#[cfg(feature = "alloc")]
pub mod checkpoint;
pub mod codec;
#[cfg(feature = "alloc")]
pub mod commit;
#[cfg(feature = "alloc")]
pub mod committee;
#[cfg(feature = "alloc")]
pub mod count;
#[cfg(feature = "alloc")]
pub mod device;
pub mod digest;
#[cfg(feature = "alloc")]
pub mod epoch;
#[cfg(feature = "alloc")]
pub mod fuzz;
#[cfg(feature = "alloc")]
pub mod genesis;
#[cfg(feature = "alloc")]
pub mod halt;
#[cfg(feature = "machine")]
pub mod ingest;
pub mod keys;
#[cfg(feature = "machine")]
pub mod machine;
#[cfg(feature = "alloc")]
pub mod market;
#[cfg(feature = "alloc")]
pub mod message;
#[cfg(feature = "alloc")]
pub mod object;
#[cfg(feature = "alloc")]
pub mod outcome;
pub mod params;
pub mod pow;
#[cfg(feature = "alloc")]
pub mod proof;
#[cfg(feature = "alloc")]
pub mod recovery;
#[cfg(feature = "alloc")]
pub mod replay;
#[cfg(feature = "alloc")]
pub mod state_proof;
#[cfg(feature = "alloc")]
pub mod statement;
pub mod time;
#[cfg(feature = "alloc")]
pub mod trie;
pub mod tx;
pub mod units;
