//! Transactions: attachment, body and seal.
//!
//! The device signs only the body. Anyone may attach it: name two approved transactions and an
//! anchor, and do the proof of work. No id covers the seal, so signatures can be pruned.
//!
//! ```text
//! attachment   parents 2 x 32 | anchor 32 | nonce 8                                      104 bytes
//! body         version 1 | network 4 | issuer 32 | signer 1 or 33 | sequence 8 | time 8
//!              | expires 8 | beacon 32 | kind 1 | length 4 | content n                99 + n bytes
//! seal         scheme 1 | key 0 or pk (exactly when sequence is 0) | signature    1 + sig (+ pk)
//!
//! BodyId = H("weft.bdy", body)        TxId = H("weft.txn", parents | anchor | BodyId | nonce)
//! ```
//!
//! The id of a bundle covers a Merkle root in place of its members (`members`).
//!
//! Invariant: decoded values encode to the same bytes. [`admit`](crate::admit) checks work and
//! signature.

mod attachment;
#[cfg(feature = "alloc")]
mod body;
mod head;
#[cfg(feature = "alloc")]
mod members;
#[cfg(feature = "alloc")]
mod payload;
mod reading;
#[cfg(feature = "alloc")]
mod seal;
mod sealing;
#[cfg(feature = "alloc")]
mod transaction;

pub use attachment::{Attachment, CommitRef, WORK_PREFIX_BYTES, choose_parents};
#[cfg(feature = "alloc")]
pub use body::Body;
pub use head::{Head, NetworkId};
#[cfg(feature = "alloc")]
pub use members::{BodyReading, Opening};
#[cfg(feature = "alloc")]
pub use payload::{
    AgreementCall, AgreementProposal, AgreementSettlement, AgreementTopUp, AgreementVote, Bundle,
    BundleMember, CallInput, ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp,
    ChannelWithdraw, Claim, CountConsent, CountEnd, CountStart, Data, DescribedOffer, DeviceClaim,
    DeviceOperation, DevicePurchase, DeviceUpdate, GovernanceApproval, GovernanceProposal,
    GrantConfirmation, GrantIssuance, GrantRequest, GrantUpdate, KeyRotate, ModulePublication,
    Offer, OfferEnd, OfferUpdate, Output, Payload, RecoveryApproval, RecoveryPolicyUpdate,
    RecoveryStep, SelectorPublication, StreamName, Title, Transfer,
};
pub use reading::{ContentType, Reading};
#[cfg(feature = "alloc")]
pub use seal::Seal;
pub use sealing::{put_seal, seal_bytes};
#[cfg(feature = "alloc")]
pub use transaction::{SealedBody, Transaction};
