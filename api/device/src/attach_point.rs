//! Attachment point: parents, anchor and required proof of work for a new attachment.

use weft_core::{digest::TxId, tx::CommitRef};

/// Parents, anchor and required work of a new attachment. A node returns all three: `GET /v1/tips`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttachPoint {
    /// Two transactions to approve, in any order. Zero stands for the anchor's commit. Both are
    /// equal only if both are zero: see [`choose_parents`](weft_core::tx::choose_parents).
    pub parents: [TxId; 2],
    /// Reference of a recent commit.
    pub anchor: CommitRef,
    /// Number of zero bits that the network requires for a small transaction.
    pub work_bits: u8,
}
