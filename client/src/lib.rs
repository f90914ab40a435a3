//! Client library: builds, signs, attaches and tracks readings, for devices and hosts.
//!
//! Three layers. Without features, [`tiny`] seals readings on a microcontroller without an
//! allocator. Feature `alloc` (default) adds all kinds of bodies: a [`Builder`] creates [`Draft`]s,
//! a draft and a key create a sealed body, and an [`Attacher`] attaches the body to the Tangle in
//! bounded steps. This layer has no clock, socket, thread or random source; time, tips and random
//! numbers are arguments. The same feature adds [`offline`], which checks Grants and firmware
//! releases without a node. Feature `host` adds [`host`]: an HTTP client for nodes, a parallel
//! proof-of-work search, and a poster that assigns sequences and retries. Feature `peer` adds
//! [`peer`]: mutual authentication of devices without a node, also without std.
//!
//! **Invariant: a body is signed once.** Each retry sends the same bytes, so a reading is never
//! stored twice. A lost attachment is replaced without a new signature of the device.
//!
//! # From a reading to a transaction, on a device
//!
//! ```
//! use weft_client::{Attacher, Builder, AttachPoint};
//! use weft_core::{
//!     address::Address,
//!     codec::Encode as _,
//!     digest::TxId,
//!     keys::{DeviceKey, Scheme, Sign as _},
//!     time::Time,
//!     tx::{CommitRef, ContentType, NetworkId},
//!     units::Sequence,
//! };
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32])?;
//! let builder = Builder::new(NetworkId([1, 2, 3, 4]), Address::of(key.public_key().id()));
//! let sealed = builder
//!     .reading(Sequence(1), "hall/temp", ContentType::TEXT, b"21.4")?
//!     .time(Time::from_millis(1_760_000_000_000))
//!     .seal(&key)?;
//!
//! // Any node returns tips, anchor and work: GET /v1/tips. A device may also submit the sealed
//! // body to a gateway here and leave the attachment to it.
//! let point = AttachPoint { parents: [TxId::ZERO; 2], anchor: CommitRef::NONE, work_bits: 4 };
//! let mut attacher = Attacher::new(sealed, point, 0);
//! let transaction = loop {
//!     // Between two steps the device can serve its radio and watchdog, or sleep.
//!     if let Some(transaction) = attacher.step(256) {
//!         break transaction;
//!     }
//! };
//! assert!(transaction.to_bytes().len() < 2_700, "a small reading with its ML-DSA-44 signature");
//! # Ok(())
//! # }
//! ```

#![cfg_attr(not(test), no_std)]
#![forbid(unsafe_code)]

#[cfg(feature = "alloc")]
extern crate alloc;

pub mod tiny;

#[cfg(feature = "host")]
pub use weft_api as host;
pub use weft_device::AttachPoint;
#[cfg(feature = "peer")]
pub use weft_device::peer;
#[cfg(feature = "alloc")]
pub use weft_device::{Attacher, Builder, Draft, DraftError, offline, pairing};
