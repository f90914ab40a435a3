//! Capture plan: decides which streams get which records of a document.
//!
//! Invariant: afterwards, each stream with a withdrawn event has its declaration, in any order of
//! arrival. A repeat plans whatever an interrupted capture left out.

use weft_core::tx::StreamName;
use weft_trace::{Event, Lookup as _, Order, Record, declaration_orders, withdrawn_orders};

use super::{PackedRecords, pending::PendingRecords, preview::original_of};
use crate::epcis::{EpcisError, store::TraceStore};

/// Numbers of records in a capture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CaptureCounts {
    /// New records.
    pub(super) stored: usize,
    /// Records that the company had already.
    pub(super) repeated: usize,
    /// New copies for partners.
    pub(super) shared: usize,
}

/// Planner of one capture, which adds the new readings to `pending`.
pub(super) struct CapturePlanner<'a> {
    pub(super) store: &'a TraceStore,
    pub(super) pending: &'a mut PendingRecords,
    /// All streams of the company, also those of former partners.
    pub(super) streams: &'a [StreamName],
    pub(super) job: u64,
}

impl CapturePlanner<'_> {
    pub(super) fn plan(
        mut self,
        records: &PackedRecords,
        own: &StreamName,
        partner: Option<&StreamName>,
    ) -> Result<CaptureCounts, EpcisError> {
        let start = self.pending.end();
        let mut stored = 0;
        for packed in records.iter() {
            let record = self.stored_spelling(packed.unpack()?)?;
            stored += usize::from(self.add(own, &record)?);
        }
        for packed in records.iter().filter(|one| partner.is_some() || one.is_declaration) {
            let record = &self.stored_spelling(packed.unpack()?)?;
            if let Some(partner) = partner {
                self.share(record, partner)?;
            }
            if let Some(declaration) = record.event().filter(|event| event.is_declaration()) {
                self.distribute(record, declaration)?;
            }
        }
        let shared = self.pending.since(start).count() - stored;
        Ok(CaptureCounts { stored, repeated: records.iter().len() - stored, shared })
    }

    /// Replaces an event without an own id by the stored event with its content, so that company
    /// and partners know the event by one id.
    fn stored_spelling(&self, record: Record) -> Result<Record, EpcisError> {
        let Some(event) = record.event().filter(|event| event.has_derived_id()) else {
            return Ok(record);
        };
        let is_equal =
            |one: &Record| one.event().map(Event::content_digest) == Some(event.content_digest());
        Ok(original_of(self.store, self.pending, event)?.filter(is_equal).unwrap_or(record))
    }

    /// Copies a record after its declarations, so the partner never traces a withdrawn event.
    fn share(&mut self, record: &Record, partner: &StreamName) -> Result<(), EpcisError> {
        if let Some(event) = record.event().filter(|event| !event.is_declaration()) {
            let own = self.pending.with_store(self.store);
            for order in declaration_orders(&own, &own.company.id, event)? {
                let Some(declaration) = self.record(order)? else { continue };
                self.add(partner, &declaration)?;
            }
        }
        self.add(partner, record).map(drop)
    }

    /// Copies a declaration to each stream with an event that the declaration withdraws.
    fn distribute(&mut self, record: &Record, declaration: &Event) -> Result<(), EpcisError> {
        let own = self.pending.with_store(self.store);
        for order in withdrawn_orders(&own, &own.company.id, declaration)? {
            let Some(withdrawn) = self.record(order)? else { continue };
            let name = self.store.identify(&withdrawn).name;
            for stream in self.streams {
                if self.pending.fingerprint(self.store, stream, &name)?.is_some() {
                    self.add(stream, record)?;
                }
            }
        }
        Ok(())
    }

    fn record(&self, order: Order) -> Result<Option<Record>, EpcisError> {
        Ok(self.pending.with_store(self.store).entry(order.position)?.map(|entry| entry.record))
    }

    fn add(&mut self, stream: &StreamName, record: &Record) -> Result<bool, EpcisError> {
        self.pending.add(self.store, stream, record, self.job)
    }
}
