//! Tiny client: seals readings on a microcontroller, without an allocator.
//!
//! A [`Device`] assigns sequences from flash and seals readings into memory of the caller. The
//! sealed bytes can be sent over any link to any gateway. [`Work`] attaches them to the Tangle, for
//! devices that talk to nodes directly.
//!
//! ```text
//! reading + time -> head and payload -> digest -> signature     seal.rs
//! sequence, reserved in advance                                 flash.rs
//! parents, anchor -> nonce, in bounded steps                    `Work`
//! ```
//!
//! Invariant: **a sequence never signs two bodies**, whenever the power fails. The registration,
//! sequence 0, may be sealed repeatedly and has the same bytes each time.
//!
//! A device that sleeps or is offline uses the [`journal`], which keeps its readings in flash.
//! A device also makes and verifies a [`payment`], seals a [`Report`] for an agreement, and answers
//! a claim ([`pairing`]).
//!
//! Left out on purpose: links, because only the firmware knows its radio, and all other payloads,
//! which `Builder` creates.

mod flash;
pub mod journal;
pub mod pairing;
mod payload;
pub mod payment;
mod report;
mod seal;

pub use flash::{Flash, FlashError, RECORD_BYTES, RESERVED, SLOTS, Sequences};
pub use report::{REPORT_BYTES, REPORT_FUEL_MAX, Report};
pub use seal::{SealError, seal, sealed_bytes};
pub use weft_core::{
    address::Address,
    keys::{SeedKey, Signer},
};
pub use weft_device::{REGISTRATION_STREAM, Sealed, Work};

use weft_core::{
    keys::Scheme,
    time::Time,
    tx::{CommitRef, ContentType, Head, NetworkId, Reading},
    units::Sequence,
};

/// Clock of the device. A device without a clock returns [`Time::ZERO`].
pub trait Clock {
    /// Current time of the device, for information only.
    fn now(&mut self) -> Time;
}

/// Random source for the seed of a new device. The output must be unpredictable. Signatures need no
/// randomness.
pub trait Random {
    /// Fills `bytes`. Returns false on failure; the caller must then discard `bytes`.
    fn fill(&mut self, bytes: &mut [u8]) -> bool;

    /// Returns a new seed, or `None` on failure. A source that returns 32 equal bytes counts as
    /// stuck (NIST SP 800-90B section 4.4.1) or switched off.
    fn seed(&mut self) -> Option<[u8; Scheme::SEED_BYTES]> {
        let mut seed = [0; Scheme::SEED_BYTES];
        self.fill_seed(&mut seed).then_some(seed)
    }

    /// As [`Self::seed`], but leaves no copy of the seed on the stack. Returns false on failure.
    fn fill_seed(&mut self, seed: &mut [u8; Scheme::SEED_BYTES]) -> bool {
        let is_filled = self.fill(seed);
        let [first, rest @ ..] = &*seed;
        is_filled && rest.iter().any(|byte| byte != first)
    }
}

/// Device with a key, a clock and flash.
#[derive(Debug)]
pub struct Device<S, F, C> {
    network: NetworkId,
    address: Address,
    signer: S,
    sequences: Sequences<F>,
    clock: C,
}

impl<S: Signer, F: Flash, C: Clock> Device<S, F, C> {
    /// Starts the device and reads the next sequence from `flash`. `signer` is the account's first
    /// key; for a rotated key, add [`Self::sign_for`].
    pub fn open(network: NetworkId, signer: S, flash: F, clock: C) -> Result<Self, FlashError> {
        let address = Address::of(signer.key_id());
        Ok(Self { network, address, signer, sequences: Sequences::open(flash)?, clock })
    }

    /// Signs for an existing account whose key was replaced by that of the signer, as after a sale.
    /// Such a device does not register, and each sealed reading is 32 bytes longer.
    ///
    /// `next` is above all sequences that the account has used, or zero if the flash has kept them.
    pub fn sign_for(&mut self, address: Address, next: Sequence) {
        self.address = address;
        self.sequences.skip_to(next);
    }

    /// Account address of the device.
    pub const fn address(&self) -> Address {
        self.address
    }

    /// Writes the body that registers the account, and returns its description. The bytes are the
    /// same each time, so the body may be sent until a receipt says that it is final.
    pub fn register(&self, out: &mut [u8]) -> Result<Sealed, SealError> {
        let reading =
            Reading { stream: REGISTRATION_STREAM, content_type: ContentType::RAW, bytes: &[] };
        let head = Head { signer: None, ..self.head(Sequence::ZERO, Time::ZERO) };
        seal(&head, &reading, &self.signer, out)
    }

    /// Seals a reading into `out` and returns its description. [`sealed_bytes`] returns the
    /// required length. Keep the bytes until they are delivered: they cannot be produced again.
    ///
    /// A refused reading or a short buffer uses no sequence.
    pub fn seal(&mut self, reading: &Reading<'_>, out: &mut [u8]) -> Result<Sealed, SealError> {
        seal::fits(&self.head(Sequence::ZERO, Time::ZERO), reading, self.signer.scheme(), out)?;
        let sequence = self.sequences.take()?;
        let time = self.clock.now();
        let head = self.head(sequence, time);
        seal(&head, reading, &self.signer, out)
    }

    fn head(&self, sequence: Sequence, time: Time) -> Head {
        Head {
            network: self.network,
            issuer: self.address,
            signer: Some(self.signer.key_id()).filter(|key| *key != self.address.first_key()),
            sequence,
            time,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
        }
    }
}

#[cfg(all(test, feature = "alloc"))]
mod tests;
