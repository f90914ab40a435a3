//! Ordered transactions: the input of execution.

use alloc::{boxed::Box, sync::Arc};

use crate::{
    admit::Verified,
    codec::Decode as _,
    digest::{BodyId, TxId},
    machine::interface::Reads,
    tx::{Attachment, Body, SealedBody},
};

/// A transaction that a commit orders.
pub(crate) struct OrderedTx {
    pub(crate) id: TxId,
    pub(crate) body_id: BodyId,
    pub(crate) attachment: Attachment,
    body: OrderedBody,
}

/// Body of an ordered transaction: shared with the live DAG, or read from the store.
enum OrderedBody {
    Live(Arc<Verified>),
    Stored(Box<Body>),
}

impl OrderedTx {
    /// A transaction in memory.
    pub(crate) fn live(tx: Arc<Verified>) -> Self {
        let attachment = tx.transaction().attachment;
        Self { id: tx.id(), body_id: tx.body_id(), attachment, body: OrderedBody::Live(tx) }
    }

    /// A transaction in the store.
    ///
    /// # Panics
    /// If it is not attached.
    pub(crate) fn stored(id: &TxId, reads: &dyn Reads) -> Self {
        let entry = reads.entry(id).expect("an ordered transaction is attached");
        let sealed = reads.sealed_body(&entry.body).expect("an attached transaction has its body");
        let sealed = SealedBody::from_bytes(&sealed).expect("a stored body decodes");
        let body = OrderedBody::Stored(sealed.body.into());
        Self { id: *id, body_id: entry.body, attachment: entry.attachment, body }
    }

    pub(crate) fn body(&self) -> &Body {
        match &self.body {
            OrderedBody::Live(tx) => &tx.transaction().body,
            OrderedBody::Stored(body) => body,
        }
    }
}
