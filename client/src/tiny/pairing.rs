//! Pairing without an allocator: a device signs a claim or a presence check, in pairing mode only.
//!
//! A gateway delivers a request at `dn/DEVICE/TOPIC`, and the device answers at `ctl/DEVICE/TOPIC`.
//! docs/spec/peers.md has the bytes, which equal those of `weft_client::pairing`.
//!
//! Invariant: one press of the button signs one request. A repeat of that request gets the same
//! answer, because the first answer may be lost.

use weft_core::{
    address::Address,
    codec::{Sink as _, SliceSink},
    digest::DIGEST_BYTES,
    keys::{Scheme, Signer},
    time::Time,
};

pub use weft_device::{PAIRING_TIME, PairingTopic};

use super::SealError;

/// Returns the length of the longest answer, without a batch proof, in bytes.
pub const fn answer_bytes(scheme: Scheme) -> usize {
    1 + DIGEST_BYTES + 1 + scheme.public_key_bytes() + scheme.signature_bytes() + 1
}

/// The device's side of pairing. Time is an argument, and may count from the start of the device.
/// The time must not wrap, because a return to the time of a press would repeat that press.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Pairing<'a> {
    device: Address,
    batch: &'a [u8],
    /// End of the pairing mode.
    until: Time,
    /// The digest that the last press of the button signed.
    signed: Option<[u8; DIGEST_BYTES]>,
}

impl<'a> Pairing<'a> {
    /// Creates the pairing of `device`. `batch` is the encoded batch proof of its manufacturer,
    /// which each claim contains, or is empty.
    pub const fn new(device: Address, batch: &'a [u8]) -> Self {
        Self { device, batch, until: Time::ZERO, signed: None }
    }

    /// Starts the pairing mode for [`PAIRING_TIME`]. Only an action of a person at the device, such
    /// as the press of a button, may call this function.
    pub fn start(&mut self, now: Time) {
        self.until = now + PAIRING_TIME;
        self.signed = None;
    }

    /// Writes the answer to a request into `out`, and returns its length. `signer` is the current
    /// key of the device. An answer of one byte means "not in pairing mode".
    pub fn handle_request(
        &mut self,
        topic: PairingTopic,
        request: &[u8],
        signer: &impl Signer,
        now: Time,
        out: &mut [u8],
    ) -> Result<usize, SealError> {
        let message = topic.message(request, self.device)?;
        // A counter that wraps or restarts must not reopen the mode.
        if now >= self.until || now + PAIRING_TIME < self.until {
            self.until = Time::ZERO;
        }
        let may_sign = now < self.until && self.signed.is_none_or(|signed| signed == message);
        let mut out = SliceSink::new(out);
        out.put(&[may_sign.into()]);
        if may_sign {
            // Also if the call fails, `out` can hold the signature.
            self.signed = Some(message);
            out.put(self.device.first_key().as_bytes());
            out.put(&[signer.scheme().tag()]);
            signer.put_public_key(&mut out)?;
            signer.put_signature(&message, &mut out)?;
            if topic == PairingTopic::Claim {
                out.put(&[(!self.batch.is_empty()).into()]);
                out.put(self.batch);
            }
        }
        Ok(out.finish()?)
    }
}

#[cfg(all(test, feature = "alloc"))]
mod tests {
    use std::assert_matches;

    use weft_core::{
        codec::{Decode as _, Encode as _},
        device::BatchProof,
        digest::KeyId,
        keys::{DeviceKey, SeedKey},
    };

    use super::*;
    use crate::pairing::PairingResponder;

    const SEED: [u8; 32] = [7; 32];
    /// The account has another first key, as after a sale.
    const DEVICE: Address = Address::of(KeyId([3; 32]));

    #[test]
    fn answers_equal_those_of_the_responder_with_an_allocator() {
        use PairingTopic::{Claim, Presence};
        let key = DeviceKey::from_seed(Scheme::MlDsa44, &SEED).unwrap();
        let signer = SeedKey::new(Scheme::MlDsa44, &SEED).unwrap();
        let proof = [&[5; 52][..], &[1], &[6; 32]].concat();
        let claim: [u8; 72] = core::array::from_fn(|index| index.to_le_bytes()[0]);
        // A press of the button, the time in s, the request, and whether it is signed.
        let steps: [(bool, u64, PairingTopic, &[u8], bool); 10] = [
            (false, 0, Claim, &claim, false),
            (true, 10, Claim, &claim, true),
            (false, 11, Claim, &[2; 72], false),
            (false, 12, Presence, &[9; 32], false),
            (false, 129, Claim, &claim, true),
            (false, 130, Claim, &claim, false),
            (true, 140, Presence, &[9; 32], true),
            (false, 141, Claim, &claim, false),
            (false, 1, Presence, &[9; 32], false),
            (true, 2, Claim, &claim, true),
        ];
        for batch in [None, Some(BatchProof::from_bytes(&proof).unwrap())] {
            let encoded = batch.as_ref().map(|batch| batch.to_bytes()).unwrap_or_default();
            let mut ours = Pairing::new(DEVICE, &encoded);
            let mut theirs = PairingResponder::new(DEVICE, batch);
            let mut out = vec![0; answer_bytes(Scheme::MlDsa44) + encoded.len()];
            for (is_pressed, seconds, topic, request, is_signed) in steps {
                let now = Time::from_millis(1_000 * seconds);
                if is_pressed {
                    ours.start(now);
                    theirs.start_pairing(now);
                }
                let bytes = ours.handle_request(topic, request, &signer, now, &mut out).unwrap();
                let expected = theirs.handle_request(topic, request, &key, now).unwrap();
                assert!(out[..bytes] == expected, "at {seconds} s");
                assert_eq!(bytes > 1, is_signed, "at {seconds} s");
            }
        }
    }

    #[test]
    fn request_of_another_length_is_refused_and_leaves_the_pairing_mode_on() {
        let signer = SeedKey::new(Scheme::MlDsa44, &SEED).unwrap();
        let (mut pairing, mut out) =
            (Pairing::new(DEVICE, &[]), [0; answer_bytes(Scheme::MlDsa44)]);
        pairing.start(Time::ZERO);
        let mut claim = |request: &[u8]| {
            pairing.handle_request(PairingTopic::Claim, request, &signer, Time::ZERO, &mut out)
        };
        for length in [0, 32, 71, 73] {
            assert_matches!(claim(&[1; 73][..length]), Err(SealError::Shape(_)), "{length}");
        }
        assert_eq!(claim(&[1; 72]), Ok(answer_bytes(Scheme::MlDsa44)));
    }
}
