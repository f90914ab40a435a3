//! Citable transaction: the facts that citations depend on.

use crate::{address::Address, digest::TxId, machine::interface::LogEntry, tx::Body, units::Round};

/// The facts of an attached transaction that citations depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Citable {
    pub(crate) id: TxId,
    pub(crate) parents: [TxId; 2],
    pub(crate) anchor: Round,
    /// The flow in fair queueing: the issuer of an authentic body.
    pub(crate) issuer: Address,
    /// Cost in fair queueing: the length, the members of a bundle, and the cost of computing.
    pub(crate) bytes: u32,
}

impl Citable {
    pub(crate) fn new(entry: &LogEntry, body: &Body, flow: Address) -> Self {
        let parents = entry.attachment.parents;
        let anchor = entry.attachment.anchor.round;
        let bytes = entry.bytes + body.payload.member_bytes() + body.payload.fuel_bytes();
        Self { id: entry.id, parents, anchor, issuer: flow, bytes }
    }
}
