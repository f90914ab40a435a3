//! Index of the trace store: finds readings by the keys of `weft-trace`, and detects repeats.
//!
//! ```text
//! ie | partition 4 | index key 16 | order 24  -> nothing
//! in | partition 4 | name 16                  -> fingerprint 16 of the record with this name
//! is | origin 4                               -> number of invalid readings 8
//! iv                                          -> version; missing until a rebuild is complete
//! ```
//!
//! Partition 0 has the company's own and followed records. The copies for a partner are in the
//! partition with the number of their origin.
//!
//! Invariant: a partition has each record of a company once, however often streams repeat it.

use std::collections::HashMap;

use fjall::OwnedWriteBatch;
use weft_core::{
    address::Address,
    codec::{Encode as _, Reader},
    market::batch::Reading,
    tx::StreamName,
};
use weft_registry::EventStream;
use weft_trace::{INDEX_VERSION, IndexKey, Order, Record};

use super::{CHUNK, EpcisError, GAP, OriginNumber, TraceStore, key, key_fields};
use crate::upload::delivery_key;

const INDEX: u8 = b'i';
pub(super) const VERSION: &[u8] = b"iv";

/// Partition of the company's own and followed records.
pub(super) const MAIN_PARTITION: u32 = 0;

/// Entries that a rebuild removes per write.
const REMOVALS_MAX: usize = 16_384;

/// Identity of a record. Equal names with different fingerprints are a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    /// Digest of company and `eventID`. Declarations and master data are named by their content.
    pub(crate) name: [u8; 16],
    pub(crate) fingerprint: [u8; 16],
}

impl Identity {
    fn of(company: Address, record: &Record) -> Self {
        let company = company.to_bytes();
        let fingerprint = record.fingerprint();
        let name = match record.event().filter(|event| !event.is_declaration()) {
            Some(event) => delivery_key(&[&company, b"id", event.id().as_bytes()]),
            None => delivery_key(&[&company, b"content", &fingerprint]),
        };
        let half = |digest: [u8; 32]| digest.first_chunk().copied().unwrap_or_default();
        Self { name: half(name), fingerprint: half(fingerprint) }
    }
}

impl TraceStore {
    /// Returns the identity of a record of the company.
    pub(crate) fn identify(&self, record: &Record) -> Identity {
        Identity::of(self.device, record)
    }

    /// Returns the fingerprint of the record with this `name` in a stream of the company.
    pub(crate) fn fingerprint_in(
        &self,
        stream: &StreamName,
        name: &[u8; 16],
    ) -> Result<Option<[u8; 16]>, EpcisError> {
        self.partition(self.device, stream).map_or(Ok(None), |one| self.fingerprint(one, name))
    }

    /// Returns one warning per stream with invalid readings.
    pub(crate) fn warnings(&self) -> Result<Vec<String>, EpcisError> {
        let origins = self.origins.lock().clone();
        let mut warnings = Vec::new();
        for (number, origin) in origins {
            let role = if origin.device == self.device { "company" } else { "source" };
            let name = origin.name;
            let count = self.skipped(number)?;
            warnings.extend((count > 0).then(|| {
                format!("{role} {name}: invalid events skipped: {count}; see the gateway's log")
            }));
            let gap = self.database.prefix(key(GAP, &[&number.to_le_bytes()])).next();
            warnings.extend(gap.map(|_| {
                format!("{role} {name}: gap after a restore of its gateway; events can be missing")
            }));
        }
        Ok(warnings)
    }

    /// Returns the partition of a stream; `None` for a partner without stored copies.
    pub(super) fn partition(&self, device: Address, stream: &StreamName) -> Option<u32> {
        match EventStream::parse(stream.as_str()) {
            Some((_, EventStream::Partner)) if device == self.device => {
                self.number_of(device, stream)
            }
            _ => Some(MAIN_PARTITION),
        }
    }

    /// Adds the index entries of a chunk to `batch`.
    pub(super) fn index_chunk(
        &self,
        number: OriginNumber,
        first: u64,
        readings: &[Reading],
        batch: &mut OwnedWriteBatch,
    ) -> Result<(), EpcisError> {
        let origin = self.origin(number)?;
        let partition = self.partition(origin.device, &origin.stream).unwrap_or(number);
        let mut added = HashMap::new();
        let mut faults = Vec::new();
        let without_blinding = readings.iter().take(readings.len().saturating_sub(1));
        for (position, reading) in (first..).zip(without_blinding) {
            let record = Record::from_reading(&reading.bytes);
            let Ok(record) = record.map_err(|error| faults.push(error.to_string())) else {
                continue;
            };
            let Identity { name, fingerprint } = Identity::of(origin.device, &record);
            match added.get(&name).copied().or(self.fingerprint(partition, &name)?) {
                Some(known) if known == fingerprint => {}
                Some(_) => faults.push("its eventID exists with other content".to_owned()),
                None => {
                    added.insert(name, fingerprint);
                    batch.insert(&self.records, name_key(partition, &name), fingerprint);
                    let order = record.order(reading.time.as_millis().cast_signed(), position);
                    for key in record.keys() {
                        batch.insert(&self.records, entry_key(partition, key, order), []);
                    }
                }
            }
        }
        if let Some(cause) = faults.first() {
            let count = faults.len() as u64;
            tracing::warn!(stream = %origin.stream, count, ?cause, "invalid events skipped");
            let total = self.skipped(number)? + count;
            batch.insert(&self.records, skipped_key(number), total.to_le_bytes());
        }
        Ok(())
    }

    /// Builds the index from the readings, unless the index is complete and of this version.
    pub(super) fn restore_index(&self) -> Result<(), EpcisError> {
        if self.records.get(VERSION)?.is_some_and(|version| *version == [INDEX_VERSION]) {
            return Ok(());
        }
        tracing::info!(dir = %self.directory.path().display(), "building the trace index");
        // Backwards, so that the first write removes the version.
        let mut entries = self.database.prefix([INDEX]).rev().peekable();
        while entries.peek().is_some() {
            let mut batch = self.database.batch();
            for entry in entries.by_ref().take(REMOVALS_MAX) {
                batch.remove(&self.records, entry.key()?);
            }
            self.database.write(batch)?;
        }
        for chunk in self.database.prefix([CHUNK]) {
            let first = u64::from_be_bytes(key_fields(&chunk.key()?).array()?);
            let (origin, readings) = self.chunk(first)?;
            let mut batch = self.database.batch();
            self.index_chunk(origin, first, &readings, &mut batch)?;
            self.database.write(batch)?;
        }
        let mut batch = self.database.batch();
        batch.insert(&self.records, VERSION, [INDEX_VERSION]);
        self.commit(batch)
    }

    fn fingerprint(&self, partition: u32, name: &[u8; 16]) -> Result<Option<[u8; 16]>, EpcisError> {
        let found = self.records.get(name_key(partition, name))?;
        Ok(found.map(|value| Reader::new(&value).array()).transpose()?)
    }

    fn skipped(&self, origin: OriginNumber) -> Result<u64, EpcisError> {
        let found = self.records.get(skipped_key(origin))?;
        Ok(found.map_or(Ok(0), |value| Reader::new(&value).u64())?)
    }
}

pub(super) fn entry_key(partition: u32, index: IndexKey, order: Order) -> Vec<u8> {
    key(INDEX, &[b"e", &partition.to_le_bytes(), &index.0, &order.to_bytes()])
}

fn name_key(partition: u32, name: &[u8; 16]) -> Vec<u8> {
    key(INDEX, &[b"n", &partition.to_le_bytes(), name])
}

fn skipped_key(origin: OriginNumber) -> Vec<u8> {
    key(INDEX, &[b"s", &origin.to_le_bytes()])
}
