//! Write batch: atomic changes of the queue, durable when [`WriteBatch::commit`] returns.

use std::time::Instant;

use fjall::OwnedWriteBatch;
use weft_core::{codec::Encode as _, digest::BodyId, units::Sequence};
use weft_registry::DeviceName;

use super::{
    Content, Entry, NetworkBinding, Outgoing, Store, StoreError,
    deliveries::{DeliveryRecord, KnownDelivery},
    entry::InFlightRecord,
    quotas::{QuotaChange, Quotas, USAGE, WORK},
    receipts::{self, RECEIPTS_MAX},
    store::{GENESIS, NEXT_DELIVERY, NEXT_ID, NEXT_SEQUENCE, NODE, Usage, key, waiting},
};
use crate::receipt::Receipt;

/// Changes that become durable together.
pub(crate) struct WriteBatch<'a> {
    store: &'a Store,
    batch: OwnedWriteBatch,
    /// One above the last added message.
    next_id: Option<u64>,
    deliveries: Vec<DeliveryRecord>,
    quotas: Vec<QuotaChange>,
}

impl<'a> WriteBatch<'a> {
    pub(super) fn new(store: &'a Store) -> Self {
        Self {
            store,
            batch: store.database.batch(),
            next_id: None,
            deliveries: Vec::new(),
            quotas: Vec::new(),
        }
    }

    pub(super) fn insert(
        &mut self,
        key: impl Into<fjall::UserKey>,
        value: impl Into<fjall::UserValue>,
    ) {
        let key = key.into();
        let value = value.into();
        if Quotas::covers(&key) {
            self.quotas.push((key.clone(), Some(value.clone())));
        }
        self.batch.insert(&self.store.records, key, value);
    }

    pub(super) fn remove(&mut self, key: impl Into<fjall::UserKey>) {
        let key = key.into();
        if Quotas::covers(&key) {
            self.quotas.push((key.clone(), None));
        }
        self.batch.remove(&self.store.records, key);
    }

    /// Adds a waiting message.
    pub(crate) fn add_message(&mut self, entry: &Entry) {
        self.insert(waiting(entry.flow(), entry.id), entry.to_bytes());
        // Indexed before the write, for the next body of the group. A failed write ends the store.
        if matches!(entry.content, Content::Sealed(_)) {
            self.store.signed.lock().add(entry);
        }
        self.next_id = self.next_id.max(Some(entry.id.0 + 1));
        let expired = entry.id.0.checked_sub(RECEIPTS_MAX);
        if let Some(expired) = expired.filter(|expired| *expired < self.store.old_receipts) {
            self.remove(key(b'f', &expired.to_be_bytes()));
        }
    }

    /// Stores the key of delivery `number`.
    pub(crate) fn add_delivery(&mut self, number: u64, key: &[u8; 32], known: KnownDelivery) {
        let record = DeliveryRecord::new(number, key, known);
        self.insert(record.slot(), record.to_bytes());
        self.deliveries.push(record);
    }

    /// Sets the usage of `device`.
    pub(crate) fn set_usage(&mut self, device: &DeviceName, usage: Usage) {
        let Usage { day, messages, bytes, last } = usage;
        let value = [day, messages, bytes, last.as_millis()].map(u64::to_le_bytes).concat();
        self.insert(key(USAGE, device.as_str().as_bytes()), value);
    }

    /// Sets the proof of work for `device` on `day`.
    pub(crate) fn set_work(&mut self, device: &DeviceName, day: u64, work: u64) {
        let value = [day, work].map(u64::to_le_bytes).concat();
        self.insert(key(WORK, device.as_str().as_bytes()), value);
    }

    /// Binds the queue to a network.
    pub(crate) fn set_network(&mut self, network: NetworkBinding) {
        self.insert(GENESIS, network.genesis.0);
        if let Some(node) = network.node {
            self.insert(NODE, node);
        }
    }

    /// Moves waiting messages into a body in flight.
    pub(crate) fn mark_in_flight(&mut self, body: BodyId, outgoing: &Outgoing) {
        if let Some(in_flight) = InFlightRecord::of(outgoing) {
            self.insert(key(b'b', body.as_bytes()), in_flight.to_bytes());
        }
    }

    /// Removes a body in flight, so that its messages wait again.
    pub(crate) fn requeue(&mut self, body: BodyId) {
        self.remove(key(b'b', body.as_bytes()));
    }

    /// Removes a final body and its messages.
    pub(crate) fn finish(&mut self, body: BodyId, outgoing: &Outgoing) {
        self.remove(key(b'b', body.as_bytes()));
        self.remove_messages(&outgoing.entries);
    }

    /// Removes messages that are final.
    pub(crate) fn remove_messages(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.remove(waiting(entry.flow(), entry.id));
            match entry.content {
                Content::Sealed(_) => self.store.signed.lock().remove(entry, Instant::now()),
                Content::Private { .. } => self.store.remove_signed(entry.id, self),
                _ => {}
            }
        }
    }

    /// Stores the final receipt of messages.
    pub(crate) fn keep_receipt(&mut self, receipt: &Receipt) {
        receipts::records(receipt).for_each(|(slot, record)| self.insert(slot, record));
    }

    /// Lowers the next sequence, after the ledger has done so.
    pub(crate) fn restart_sequences(&mut self, next: Sequence) {
        *self.store.sequence() = next;
        self.insert(NEXT_SEQUENCE, next.0.to_le_bytes());
    }

    /// Makes the changes durable; concurrent callers share a sync. `sequence` is the highest one
    /// that the changes use, if any.
    pub(crate) fn commit(mut self, sequence: Option<Sequence>) -> Result<(), StoreError> {
        let store = self.store;
        if store.failure().is_some() {
            return Err(StoreError::Stopped);
        }
        if let Some(next) = self.next_id {
            self.insert(NEXT_ID, next.to_le_bytes());
        }
        if let Some(last) = self.deliveries.last() {
            let next = last.number + 1;
            self.insert(NEXT_DELIVERY, next.to_le_bytes());
        }
        // Locked until the batch is queued, so that a lower value never replaces a higher one.
        let mut mark = sequence.is_some().then(|| store.sequence());
        if let (Some(mark), Some(used)) = (&mut mark, sequence)
            && used >= **mark
        {
            **mark = Sequence(used.0 + 1);
            let value = mark.0.to_le_bytes();
            self.insert(NEXT_SEQUENCE, value);
        }
        store.enqueue(self.batch, self.quotas);
        drop(mark);
        store.synced.sync(|| store.write_and_sync())?;
        if !self.deliveries.is_empty() {
            let mut deliveries = store.deliveries();
            self.deliveries.into_iter().for_each(|record| deliveries.insert(record));
        }
        Ok(())
    }
}
