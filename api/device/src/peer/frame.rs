//! Frames: the kinds, and the fields that are not encrypted.
//!
//! ```text
//! Hello:   1 | version 1 | network 4 | responder 32 | epoch 4 | nonce 32 | KEM key 1,184
//! Answer:  2 | nonce 32 | KEM ciphertext 1,088 | encrypted
//! others:  kind 1 | encrypted
//! ```

use alloc::vec::Vec;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    tx::NetworkId,
};

/// Maximum length of a frame, in bytes. One certificate of 100 validators takes 180 kB.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

const VERSION: u8 = 1;
const NONCE_BYTES: usize = 32;
/// Lengths of ML-KEM-768 (FIPS 203 table 3).
const KEM_KEY_BYTES: usize = 1_184;
const KEM_CIPHERTEXT_BYTES: usize = 1_088;

/// The kind of a frame: its first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[repr(u8)]
pub enum FrameKind {
    /// First frame of the initiator.
    Hello = 1,
    /// First frame of the responder.
    Answer = 2,
    /// Second frame of the initiator.
    Finish = 3,
    /// Second frame of the responder.
    Result = 4,
    /// A message of a session.
    Data = 5,
}

impl FrameKind {
    /// The kind that `frame` claims, for dispatch. The claim is not authenticated.
    pub fn of(frame: &[u8]) -> Option<Self> {
        let all = [Self::Hello, Self::Answer, Self::Finish, Self::Result, Self::Data];
        all.into_iter().find(|kind| frame.first() == Some(&(*kind as u8)))
    }
}

/// The first frame.
pub(super) struct Hello {
    pub(super) network: NetworkId,
    pub(super) responder: Address,
    /// The epoch whose committee the initiator trusts.
    pub(super) epoch: u32,
    pub(super) nonce: [u8; NONCE_BYTES],
    pub(super) kem_key: [u8; KEM_KEY_BYTES],
}

/// The fields of an Answer before its encrypted part.
pub(super) struct AnswerHeader {
    pub(super) nonce: [u8; NONCE_BYTES],
    pub(super) kem_ciphertext: [u8; KEM_CIPHERTEXT_BYTES],
}

impl Encode for Hello {
    fn encode(&self, out: &mut Vec<u8>) {
        [FrameKind::Hello as u8, VERSION].encode(out);
        self.network.0.encode(out);
        self.responder.encode(out);
        self.epoch.to_le_bytes().encode(out);
        self.nonce.encode(out);
        self.kem_key.encode(out);
    }
}

impl Decode for Hello {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        expect_byte(reader, "frame kind", FrameKind::Hello as u8)?;
        expect_byte(reader, "handshake version", VERSION)?;
        Ok(Self {
            network: NetworkId(reader.array()?),
            responder: Address::decode(reader)?,
            epoch: reader.u32()?,
            nonce: reader.array()?,
            kem_key: reader.array()?,
        })
    }
}

impl Encode for AnswerHeader {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(FrameKind::Answer as u8);
        self.nonce.encode(out);
        self.kem_ciphertext.encode(out);
    }
}

impl Decode for AnswerHeader {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        expect_byte(reader, "frame kind", FrameKind::Answer as u8)?;
        Ok(Self { nonce: reader.array()?, kem_ciphertext: reader.array()? })
    }
}

fn expect_byte(reader: &mut Reader<'_>, field: &'static str, byte: u8) -> Result<(), DecodeError> {
    match reader.u8()? {
        actual if actual == byte => Ok(()),
        actual => Err(DecodeError::UnknownTag { field, actual: actual.into() }),
    }
}
