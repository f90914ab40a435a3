//! Ready transaction: its parents are attached or queued, so that it can be admitted.

use alloc::sync::Arc;

use crate::{
    address::Address, admit::Verified, digest::KeyId, machine::interface::Source, time::Time,
    units::Position,
};

/// A transaction whose parents are attached or queued.
#[derive(Clone, Debug)]
pub(crate) struct ReadyTx {
    pub(crate) tx: Arc<Verified>,
    pub(crate) source: Source,
    /// The flow in fair queueing. The step sets it before admission.
    pub(crate) flow: Address,
    /// The time at which it arrived.
    pub(crate) since: Time,
    /// Whether new transactions may approve it. False for a transaction beyond the share of its
    /// issuer: other nodes may still have it queued, and would queue all its descendants too.
    pub(crate) is_offered: bool,
    /// Whether the transaction or one of its ancestors was queued. Then the conditions that held at
    /// its arrival must be checked again.
    pub(crate) was_queued: bool,
    /// As in [`Input::Admitted`](crate::machine::Input::Admitted).
    pub(crate) absent_below: Position,
}

impl ReadyTx {
    /// A transaction that has not been queued.
    pub(crate) const fn new(tx: Arc<Verified>, source: Source, since: Time) -> Self {
        let absent_below = Position::ZERO;
        let flow = Address::of(KeyId::ZERO);
        Self { tx, source, flow, since, is_offered: true, was_queued: false, absent_below }
    }

    /// Cost in fair queueing, in bytes.
    pub(super) fn cost(&self) -> u64 {
        self.byte_cost() + self.fuel_cost()
    }

    /// Cost of the length and of the members, in bytes. A local submission costs a quarter more.
    pub(super) fn byte_cost(&self) -> u64 {
        let members = self.tx.transaction().body.payload.member_bytes();
        let bytes = self.tx.bytes().len() as u64 + u64::from(members);
        match self.source {
            Source::Local => bytes + bytes / 4,
            Source::Gossip(_) | Source::Answer(_) => bytes,
        }
    }

    /// Cost of computing, in bytes.
    pub(super) fn fuel_cost(&self) -> u64 {
        self.tx.transaction().body.payload.fuel_bytes().into()
    }
}
