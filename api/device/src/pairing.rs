//! Pairing: a device signs a claim or a presence check, in pairing mode only.
//!
//! A gateway delivers a request at `dn/DEVICE/TOPIC`, and the device answers at `ctl/DEVICE/TOPIC`.
//!
//! ```text
//! topic      request                                answer
//! claim      genesis id 32 | owner 32 | sequence 8  0, or 1 and the payload DeviceClaim
//! presence   nonce 32                               0, or 1 and address 32 | key | signature
//! ```
//!
//! The answer 0 means "not in pairing mode".
//!
//! Invariant: one press of the button signs one request. A repeat of that request gets the same
//! answer, because the first answer may be lost.
//!
//! ```
//! use weft_device::pairing::{PairingResponder, PairingTopic, PresenceProof, decode_answer};
//! use weft_core::{
//!     address::Address,
//!     keys::{DeviceKey, DeviceVerifier, Scheme, Sign as _},
//!     time::Time,
//! };
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32])?;
//! let mut device = PairingResponder::new(Address::of(key.public_key().id()), None);
//! let (nonce, now) = ([9; 32], Time::from_millis(5_000));
//! device.start_pairing(now);
//! let answer = device.handle_request(PairingTopic::Presence, &nonce, &key, now)?;
//!
//! let proof: PresenceProof = decode_answer(&answer)?.ok_or("not in pairing mode")?;
//! proof.verify(&nonce, &DeviceVerifier)?;
//! # Ok(())
//! # }
//! ```

use alloc::vec::Vec;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    device::BatchProof,
    digest::{DIGEST_BYTES, GenesisId, Hasher},
    keys::{KeyError, PublicKey, Sign, Signature, SignatureError, Verify},
    time::Time,
    tx::{DeviceClaim, KeyRotate},
    units::Sequence,
};

pub use crate::{PAIRING_TIME, PairingTopic};

/// Random number of a presence check, which the verifier uses once.
pub type Nonce = [u8; 32];

/// Request for the consent of a device to its first owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClaimRequest {
    /// The network.
    pub genesis: GenesisId,
    /// The account that claims.
    pub owner: Address,
    /// The sequence of the body with the claim.
    pub sequence: Sequence,
}

/// Statement of a device that it is in pairing mode now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PresenceProof {
    /// The account of the device.
    pub device: Address,
    /// The signing key. A verifier compares its id with the current key of the account.
    pub key: PublicKey,
    /// The signature over `H("weft.prs", nonce | device)`.
    pub signature: Signature,
}

/// The device's side of pairing. Time is an argument, and may count from the start of the device.
#[derive(Clone, Debug)]
pub struct PairingResponder {
    device: Address,
    batch: Option<BatchProof>,
    /// End of the pairing mode.
    until: Time,
    /// The request that the last press of the button signed.
    signed: Option<(PairingTopic, Vec<u8>)>,
}

/// Reason why a request gets no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PairingError {
    /// The sender of the request is at fault.
    #[error("invalid pairing request: {0}")]
    Request(#[from] DecodeError),
    /// The key of the device failed.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// Decodes the answer of a device; `None` if the device is not in pairing mode.
pub fn decode_answer<T: Decode>(bytes: &[u8]) -> Result<Option<T>, DecodeError> {
    let mut reader = Reader::new(bytes);
    let answer = reader.option("answer")?;
    reader.finish().map(|()| answer)
}

impl PairingResponder {
    /// Creates the responder of `device`, which adds `batch` to each claim.
    pub const fn new(device: Address, batch: Option<BatchProof>) -> Self {
        Self { device, batch, until: Time::ZERO, signed: None }
    }

    /// Starts the pairing mode for [`PAIRING_TIME`]. Only an action of a person at the device, such
    /// as the press of a button, may call this function.
    pub fn start_pairing(&mut self, now: Time) {
        self.until = now + PAIRING_TIME;
        self.signed = None;
    }

    /// Returns the answer to a request. `key` is the current key of the device.
    pub fn handle_request(
        &mut self,
        topic: PairingTopic,
        request: &[u8],
        key: &dyn Sign,
        now: Time,
    ) -> Result<Vec<u8>, PairingError> {
        let mut answer = Vec::new();
        if !self.may_sign(topic, request, now) {
            encode_option::<PresenceProof>(None, &mut answer);
            return Ok(answer);
        }
        let device = self.device;
        match topic {
            PairingTopic::Claim => {
                let ClaimRequest { genesis, owner, sequence } = ClaimRequest::from_bytes(request)?;
                let claim = DeviceClaim::new(&genesis, &owner, sequence, device, key)?;
                let claim = DeviceClaim { batch: self.batch.clone(), ..claim };
                encode_option(Some(&claim), &mut answer);
            }
            PairingTopic::Presence => {
                let mut reader = Reader::new(request);
                let nonce = reader.array()?;
                reader.finish()?;
                let signature = key.sign(&presence_message(&nonce, &device))?;
                let proof = PresenceProof { device, key: key.public_key().clone(), signature };
                encode_option(Some(&proof), &mut answer);
            }
        }
        self.signed = Some((topic, request.to_vec()));
        Ok(answer)
    }

    /// Returns the request that was signed since the last start of the pairing mode.
    pub fn signed(&self) -> Option<(PairingTopic, &[u8])> {
        self.signed.as_ref().map(|(topic, request)| (*topic, request.as_slice()))
    }

    fn may_sign(&self, topic: PairingTopic, request: &[u8], now: Time) -> bool {
        // A counter that restarts must not reopen the mode.
        let is_open = now < self.until && self.until <= now + PAIRING_TIME;
        is_open && self.signed().is_none_or(|signed| signed == (topic, request))
    }
}

impl PresenceProof {
    /// Verifies that [`Self::key`] signed `nonce` for [`Self::device`].
    pub fn verify(&self, nonce: &Nonce, verify: &dyn Verify) -> Result<(), SignatureError> {
        verify.verify(&self.key, &presence_message(nonce, &self.device), &self.signature)
    }
}

fn presence_message(nonce: &Nonce, device: &Address) -> [u8; DIGEST_BYTES] {
    Hasher::personal(b"weft.prs").chain(nonce).chain(device.first_key().as_bytes()).finish()
}

impl Encode for ClaimRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        self.genesis.encode(out);
        self.owner.encode(out);
        self.sequence.0.to_le_bytes().encode(out);
    }
}

impl Decode for ClaimRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let genesis = GenesisId::decode(reader)?;
        let owner = Address::decode(reader)?;
        Ok(Self { genesis, owner, sequence: Sequence(reader.u64()?) })
    }
}

impl Encode for PresenceProof {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for PresenceProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let device = Address::decode(reader)?;
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(reader)?;
        Ok(Self { device, key, signature })
    }
}
