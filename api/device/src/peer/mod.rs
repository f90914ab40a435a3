//! Mutual authentication of two devices without a node, and delegation tokens.
//!
//! ```text
//! Initiator                                                                     Responder
//!     -- 1 Hello:   network, responder, epoch, nonce, ephemeral ML-KEM-768 key -->
//!     <- 2 Answer:  nonce, KEM ciphertext, { statement, signature } ---------------
//!     -- 3 Finish:  { statement with Grants, tokens and request, signature } ----->
//!     <- 4 Result:  { validity or refusal } ---------------------------------------
//!     <- 5 Data:    { bytes } ---------------------------------------------------->
//! ```
//!
//! The handshake follows SIGMA-I, with a KEM in place of Diffie-Hellman and an AEAD in place of the
//! MAC. State proofs take the place of certificates. docs/spec/peers.md has rules and bytes.
//!
//! The caller supplies the transport, a monotonic timer (`uptime`), and 32 fresh random bytes per
//! handshake. The caller also ends a handshake that takes too long, and repeats a lost frame with
//! the same bytes.
//!
//! Invariants:
//! - A [`Session`] exists only if the peer signed this transcript, in its role, with the key that
//!   the ledger names for its address.
//! - A frame that fails with [`PeerError::Discarded`] changes no state. So a repeated, reflected or
//!   altered frame cannot end a handshake or a session.
//! - The time of a [`Verifier`] never decreases.
//!
//! Left out on purpose: resumption, and proofs of absence. A revocation takes effect when the last
//! proof from before the revocation exceeds the maximum age.

mod applicant;
mod credentials;
mod error;
mod evidence;
mod frame;
#[doc(hidden)]
pub mod fuzz;
mod initiator;
#[doc(hidden)]
pub mod model;
mod policy;
mod responder;
mod schedule;
mod session;
mod statement;
mod token;
mod verifier;

pub use self::{
    applicant::{Admitted, Applicant, Refused},
    credentials::{Credentials, Identity},
    error::{PeerError, Refusal},
    frame::{FRAME_BYTES_MAX, FrameKind},
    initiator::{Initiator, Target},
    policy::Policy,
    responder::Responder,
    session::Session,
    statement::Request,
    token::{DelegationToken, TokenError},
    verifier::Verifier,
};
