//! Errors of a time stamp. The authority, or the author of a report, causes each of them.

use crate::ANSWER_BYTES_MAX;

/// The reason why an answer or a stamp is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StampError {
    #[error("it is no time stamp by RFC 3161 in DER")]
    Malformed,
    #[error("it exceeds {} KiB", ANSWER_BYTES_MAX >> 10)]
    TooLarge,
    #[error("the authority has rejected the request with the status {0}")]
    Rejected(u8),
    #[error("it stamps other data")]
    OtherData,
    #[error("it answers another request")]
    OtherNonce,
    #[error("it lacks the certificate of its signer")]
    NoCertificate,
    #[error("it has a digest other than SHA-256, SHA-384 or SHA-512")]
    Digest,
    #[error("its signature is wrong, or is none of RSA, Ed25519, or ECDSA with a NIST curve")]
    Signature,
    #[error("the certificate of its signer lacks the key usage timeStamping")]
    KeyUsage,
    #[error("a certificate of its signer was not valid at the time of the stamp")]
    Validity,
    #[error("no trusted certificate vouches for its signer")]
    Untrusted,
    #[error("the certificates of its signer are unusable: {0}")]
    Chain(String),
    #[error("it stamps another stream, or other readings than those of the proof")]
    OtherHistory,
    #[error("it has another time or signer than the report states")]
    OtherClaim,
}
