//! Count payloads: start and end the counting of streams (docs/spec/counted-streams.md).
//!
//! ```text
//! 35 start   issuer 32 | count 2, streams | 0, or 1 and the key and the signature of the consent
//! 36 end     issuer 32 | count 2, streams
//! ```
//!
//! Invariant: [`admit`](crate::admit) verifies the signature of a consent, which is valid for one
//! payer and sequence. The ledger checks that the key is in force.

use alloc::vec::Vec;

use super::{KeyRotate, StreamName};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    digest::{DIGEST_BYTES, GenesisId, Hasher},
    keys::{KeyError, PublicKey, Sign, Signature},
    units::Sequence,
};

/// Starts to count streams, and locks a bond for each. Streams that are counted are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountStart {
    /// The account that posts the readings.
    pub issuer: Address,
    /// 1 to [`Self::STREAMS_MAX`] streams, ascending.
    pub streams: Vec<StreamName>,
    /// The consent of `issuer`. That account itself and the owner of its Device need none.
    pub consent: Option<CountConsent>,
}

/// The consent of an issuer that another account counts its streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountConsent {
    /// The current key of the issuer.
    pub key: PublicKey,
    /// The signature of the key over [`CountStart::message`].
    pub signature: Signature,
}

/// Ends counts, as their payer or as the owner of the payer's or the issuer's Device. Streams that
/// are not counted are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountEnd {
    /// The account that posts the readings.
    pub issuer: Address,
    /// 1 to [`CountStart::STREAMS_MAX`] streams, ascending.
    pub streams: Vec<StreamName>,
}

impl CountStart {
    /// Maximum number of streams in one payload.
    pub const STREAMS_MAX: usize = 64;

    /// Adds the consent of the issuer's current `key`, for this `payer` and `sequence`.
    pub fn with_consent(
        self,
        genesis: &GenesisId,
        payer: &Address,
        sequence: Sequence,
        key: &dyn Sign,
    ) -> Result<Self, KeyError> {
        let signature = key.sign(&self.message(genesis, payer, sequence))?;
        let consent = CountConsent { key: key.public_key().clone(), signature };
        Ok(Self { consent: Some(consent), ..self })
    }

    /// The message of a consent: `H("weft.cnt", genesis id | payer | sequence | issuer | streams)`.
    pub fn message(
        &self,
        genesis: &GenesisId,
        payer: &Address,
        sequence: Sequence,
    ) -> [u8; DIGEST_BYTES] {
        let mut bytes = genesis.to_bytes();
        payer.encode(&mut bytes);
        sequence.encode(&mut bytes);
        self.issuer.encode(&mut bytes);
        encode_list(&self.streams, &mut bytes);
        Hasher::personal(b"weft.cnt").chain(&bytes).finish()
    }

    /// Length without the consent, in bytes.
    pub(super) fn content_bytes(&self) -> usize {
        DIGEST_BYTES + 3 + self.streams.iter().map(|one| 1 + one.as_str().len()).sum::<usize>()
    }
}

fn decode_streams(reader: &mut Reader<'_>) -> Result<Vec<StreamName>, DecodeError> {
    super::ascending("streams", reader.list("streams", CountStart::STREAMS_MAX)?)
}

impl Encode for CountStart {
    fn encode(&self, out: &mut Vec<u8>) {
        self.issuer.encode(out);
        encode_list(&self.streams, out);
        encode_option(self.consent.as_ref(), out);
    }
}

impl Decode for CountStart {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            issuer: Address::decode(reader)?,
            streams: decode_streams(reader)?,
            consent: reader.option("consent")?,
        })
    }
}

impl Encode for CountConsent {
    fn encode(&self, out: &mut Vec<u8>) {
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for CountConsent {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(reader)?;
        Ok(Self { key, signature })
    }
}

impl Encode for CountEnd {
    fn encode(&self, out: &mut Vec<u8>) {
        self.issuer.encode(out);
        encode_list(&self.streams, out);
    }
}

impl Decode for CountEnd {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { issuer: Address::decode(reader)?, streams: decode_streams(reader)? })
    }
}
