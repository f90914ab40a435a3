//! Real Weft nodes in virtual time, under faults.
//!
//! A [`World`] holds nodes, clients and Byzantine parties, and a network between them. A node is
//! the machine of `weft-core`, the checks in front of it and a store that can lose power. There is
//! no mock inside a node and no feature flag; only its environment is simulated. All events are in
//! one queue, ordered by time and then by insertion, and all randomness comes from one seed, so a
//! seed determines a run to the byte.
//!
//! - [`checkers`]: the invariants that every run must keep.
//! - [`world::faults`]: the faults. [`dst`] combines all of them, seed by seed.
//! - [`world::costs`], [`world::links`], [`world::transport`], [`world::disk`]: models of
//!   processing time, links, QUIC and disks. Latencies and rates are results of these models.
//! - [`market`]: a buyer and a seller of a paid stream on these nodes.
//!
//! Left out on purpose: sockets and TLS (`weft-net` has tests of its own) and real disks
//! (`weft-storage`). Signatures are simulated unless a world asks for ML-DSA ([`world::signer`]).

pub mod checkers;
pub mod dst;
pub mod market;
pub mod world;

use weft_sim_kernel as kernel;

pub use self::world::{Links, Node, Posting, Settings, World};
