//! What devices and hosts share: bodies, their attachment, and checks without a node.
//!
//! The package has no clock, socket, thread or random source; time, tips and random numbers are
//! arguments. Without features, it allocates nothing. With the feature `alloc` (default), a
//! `Builder` creates drafts, a draft and a key create a sealed body, and an `Attacher` attaches the
//! body to the Tangle in bounded steps. The feature `peer` adds the mutual authentication of
//! devices. Firmware uses these items through `weft-client`.
//!
//! **Invariant: a body is signed once.** Each retry sends the same bytes, so a reading is never
//! stored twice. A lost attachment is replaced without a new signature of the device.

#![cfg_attr(not(test), no_std)]
#![forbid(unsafe_code)]

#[cfg(feature = "alloc")]
extern crate alloc;

#[cfg(feature = "alloc")]
mod attach;
mod attach_point;
#[cfg(feature = "alloc")]
mod draft;
#[cfg(feature = "alloc")]
pub mod offline;
#[cfg(feature = "alloc")]
pub mod pairing;
mod pairing_topic;
#[cfg(feature = "peer")]
pub mod peer;
mod work;

#[cfg(feature = "alloc")]
pub use attach::Attacher;
pub use attach_point::AttachPoint;
#[cfg(feature = "alloc")]
pub use draft::{Builder, Draft, DraftError};
pub use pairing_topic::{PAIRING_TIME, PairingTopic};
pub use work::{Sealed, Work};

/// Stream of the body that registers a device. The reading in this body is empty.
pub const REGISTRATION_STREAM: &str = "device";
