//! Reads: access to the store, and to the batch that is being written.
//!
//! Reads return values, not errors: the protocol has no answer to an unreadable disk, so the
//! adapter stops the node.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Attached, Batch, Table};
use crate::{
    address::Address,
    digest::{BodyId, KeyId, TxId},
    keys::PublicKey,
    message::PeerAddress,
    tx::Attachment,
    units::Position,
};

/// Entry of a transaction in the log of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Its position in the log.
    pub position: Position,
    /// Its id.
    pub id: TxId,
    /// Its parents, anchor and nonce.
    pub attachment: Attachment,
    /// Its body.
    pub body: BodyId,
    /// Its encoded length, in bytes.
    pub bytes: u32,
    /// Whether it was submitted to this node, which attaches its body again if that is needed.
    pub is_own: bool,
}

impl LogEntry {
    /// The entry of an attached transaction.
    ///
    /// # Panics
    /// Never: a transaction is below 32 KiB.
    pub fn of(attached: &Attached) -> Self {
        let Attached { position, is_own, tx, .. } = attached;
        Self {
            position: *position,
            id: tx.id(),
            attachment: tx.transaction().attachment,
            body: tx.body_id(),
            bytes: u32::try_from(tx.bytes().len()).expect("a transaction is below 32 KiB"),
            is_own: *is_own,
        }
    }
}

/// The store as the machine reads it. A written batch is readable at once.
pub trait Reads {
    /// The log entry of a transaction.
    fn entry(&self, id: &TxId) -> Option<LogEntry>;
    /// The bytes of a body and its seal.
    fn sealed_body(&self, id: &BodyId) -> Option<Bytes>;
    /// Whether the store has a body.
    fn has_body(&self, id: &BodyId) -> bool {
        self.sealed_body(id).is_some()
    }
    /// Attachments of the newest stored body of `issuer` with sequence 0. Empty for a store that
    /// cannot find that body.
    fn registration_attachments(&self, _issuer: &Address) -> Vec<TxId> {
        Vec::new()
    }
    /// A key.
    fn key(&self, id: &KeyId) -> Option<PublicKey>;
    /// Ids of at most `limit` keys at or above `from`, ascending. Empty for a store that cannot
    /// list its keys.
    fn key_ids(&self, _from: &KeyId, _limit: usize) -> Vec<KeyId> {
        Vec::new()
    }
    /// At most `limit` log entries at or above `from`, ascending.
    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry>;
    /// At most `limit` newest log entries, descending. Cost grows with `limit` alone.
    fn newest(&self, limit: usize) -> Vec<LogEntry>;
    /// The last written address book.
    fn addresses(&self) -> Vec<PeerAddress>;
    /// A record.
    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes>;
    /// At most `limit` records of `table` at or above `from`, ascending by key.
    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)>;
}

/// The store with the batch that is being written, so that the inputs of one group see each other's
/// writes.
pub(crate) struct View<'a> {
    pub(crate) pending: &'a Batch,
    pub(crate) store: &'a dyn Reads,
}
