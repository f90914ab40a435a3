//! Pending records: captured and durable in the queue or a chunk, but not yet in the trace store.
//!
//! Invariant: a record leaves this set only after the store has the record.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::RangeInclusive,
};

use weft_core::tx::StreamName;
use weft_registry::EventStream;
use weft_trace::{Company, Entry, IndexKey, Lookup, Order, Record, Scan};

use crate::epcis::{
    EpcisError, Scope, View,
    store::{Identity, TraceStore},
};

/// Position of the first pending record, above all positions of the store.
const FIRST_POSITION: u64 = 1 << 63;

/// Size of the pending readings of a company from which captures are refused, in bytes. This is
/// the default quota of a day.
const BYTES_MAX: usize = 64 << 20;

/// The pending records of one company.
#[derive(Default)]
pub(super) struct PendingRecords {
    /// By position, in the order of capture.
    records: BTreeMap<u64, PendingRecord>,
    fingerprints: BTreeMap<StreamName, HashMap<[u8; 16], [u8; 16]>>,
    /// Index of the records for withdrawals, without the copies for partners.
    index: BTreeSet<([u8; 16], Order)>,
    bytes: usize,
}

pub(super) struct PendingRecord {
    pub(super) stream: StreamName,
    pub(super) reading: Vec<u8>,
    /// Number of the capture; 0 for a capture before the start.
    job: u64,
    name: [u8; 16],
    keys: Vec<IndexKey>,
    order: Order,
}

/// The company's own records, stored or pending. A record that is both appears twice.
pub(super) struct OwnRecords<'a> {
    stored: View<'a>,
    pending: &'a PendingRecords,
    pub(super) company: Company,
}

impl PendingRecords {
    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }

    /// Whether a record of the capture `job` or of an earlier capture is pending.
    pub(super) fn has_up_to(&self, job: u64) -> bool {
        self.records.values().next().is_some_and(|first| first.job <= job)
    }

    /// Returns the position of the next record.
    pub(super) fn end(&self) -> u64 {
        self.records.keys().next_back().map_or(FIRST_POSITION, |last| last + 1)
    }

    pub(super) fn since(&self, position: u64) -> impl Iterator<Item = &PendingRecord> {
        self.records.range(position..).map(|(_, record)| record)
    }

    /// Returns the fingerprint of the pending or stored record with this `name` in `stream`.
    pub(super) fn fingerprint(
        &self,
        store: &TraceStore,
        stream: &StreamName,
        name: &[u8; 16],
    ) -> Result<Option<[u8; 16]>, EpcisError> {
        match self.fingerprints.get(stream).and_then(|names| names.get(name)) {
            Some(fingerprint) => Ok(Some(*fingerprint)),
            None => store.fingerprint_in(stream, name),
        }
    }

    /// Adds `record` with a new salt. Returns false if `stream` has the record already.
    pub(super) fn add(
        &mut self,
        store: &TraceStore,
        stream: &StreamName,
        record: &Record,
        job: u64,
    ) -> Result<bool, EpcisError> {
        let Identity { name, fingerprint } = store.identify(record);
        if let Some(known) = self.fingerprint(store, stream, &name)? {
            return match record.event().filter(|_| known != fingerprint) {
                Some(event) => Err(EpcisError::Conflict(event.id().to_owned())),
                None => Ok(false),
            };
        }
        let mut salt = [0; 16];
        aws_lc_rs::rand::fill(&mut salt).expect("the library aborts if it has no random source");
        let reading = record.to_reading(salt);
        let order = record.order(0, self.end());
        let keys = match EventStream::parse(stream.as_str()) {
            Some((_, EventStream::Company)) => record.withdrawal_keys(),
            _ => Vec::new(),
        };
        self.index.extend(keys.iter().map(|key| (key.0, order)));
        self.fingerprints.entry(stream.clone()).or_default().insert(name, fingerprint);
        self.bytes += reading.len();
        let record = PendingRecord { stream: stream.clone(), reading, job, name, keys, order };
        self.records.insert(order.position, record);
        Ok(true)
    }

    /// Removes the oldest records, as far as the store has them.
    pub(super) fn prune(&mut self, store: &TraceStore) -> Result<(), EpcisError> {
        while let Some(first) = self.records.first_entry()
            && store.fingerprint_in(&first.get().stream, &first.get().name)?.is_some()
        {
            let record = first.remove();
            self.forget(&record);
        }
        Ok(())
    }

    /// Removes the records from `position` on, because their capture was refused.
    pub(super) fn truncate(&mut self, position: u64) {
        self.records.split_off(&position).values().for_each(|record| self.forget(record));
    }

    pub(super) fn with_store<'a>(&'a self, store: &'a TraceStore) -> OwnRecords<'a> {
        let company = Company { id: store.address(), name: String::new() };
        OwnRecords { stored: store.view(&Scope::Own), pending: self, company }
    }

    fn forget(&mut self, record: &PendingRecord) {
        for key in &record.keys {
            self.index.remove(&(key.0, record.order));
        }
        if let Some(names) = self.fingerprints.get_mut(&record.stream) {
            names.remove(&record.name);
        }
        self.bytes -= record.reading.len();
    }
}

impl Lookup for OwnRecords<'_> {
    type Error = EpcisError;

    fn scan(
        &self,
        key: IndexKey,
        range: RangeInclusive<Order>,
        scan: Scan,
        limit: usize,
    ) -> Result<Vec<Order>, EpcisError> {
        let pending = self.pending.index.range((key.0, *range.start())..=(key.0, *range.end()));
        let mut orders = self.stored.scan(key, range, scan, limit)?;
        orders.extend(pending.map(|(_, order)| *order));
        orders.sort();
        if matches!(scan, Scan::Descending) {
            orders.reverse();
        }
        orders.truncate(limit);
        Ok(orders)
    }

    fn entry(&self, position: u64) -> Result<Option<Entry>, EpcisError> {
        let Some(pending) = self.pending.records.get(&position) else {
            return self.stored.entry(position);
        };
        let record = Record::from_reading(&pending.reading)?;
        let company = self.company.clone();
        Ok(Some(Entry { record, company, recorded: pending.order.recorded, proved: false }))
    }
}
