//! The requests of pairing, for devices with and without an allocator.

use weft_core::{
    address::Address,
    codec::{DecodeError, Reader},
    digest::{DIGEST_BYTES, Hasher},
    time::Span,
};

/// Duration of the pairing mode.
pub const PAIRING_TIME: Span = Span::from_secs(120);

/// Kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PairingTopic {
    /// A request for the consent to a first owner, answered by a claim.
    Claim,
    /// A nonce, answered by a proof of presence.
    Presence,
}

impl PairingTopic {
    /// Returns the last level of the topic.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Claim => "claim",
            Self::Presence => "presence",
        }
    }

    /// Returns the digest that `device` signs for `request`.
    pub fn message(
        self,
        request: &[u8],
        device: Address,
    ) -> Result<[u8; DIGEST_BYTES], DecodeError> {
        let (domain, request_bytes) = match self {
            Self::Claim => (b"weft.own", 2 * DIGEST_BYTES + 8),
            Self::Presence => (b"weft.prs", DIGEST_BYTES),
        };
        let mut reader = Reader::new(request);
        let hasher = Hasher::personal(domain).chain(reader.take("request", request_bytes)?);
        reader.finish().map(|()| hasher.chain(device.first_key().as_bytes()).finish())
    }
}
