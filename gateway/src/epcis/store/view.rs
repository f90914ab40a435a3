//! Views of the trace store: the records that one query or trace may see.
//!
//! Invariant: a view reads one snapshot, so a trace sees each chunk completely or not at all.
//!
//! The evidence of a trace is its readings with their Merkle paths, and the proofs of their
//! batches.
//!
//! Invariant: a trace file has no reading that the trace does not name.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use fjall::{Guard, Readable as _, Snapshot};
use weft_core::commit::merkle::Path;
use weft_core::tx::StreamName;
use weft_trace::{
    Company, Entry, FileBatch, FileReading, IndexKey, Lookup, Order, Record, Scan, Trace, TraceFile,
};

use super::index::{MAIN_PARTITION, entry_key};
use super::{
    CHUNK, EpcisError, Origin, PROOF, PostedBatch, READING, StoredReading, TraceStore, position_key,
};

/// Selection of records by their stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Own and followed records.
    All,
    /// The records of the company.
    Own,
    /// The copies in the stream of a partner.
    Partner(StreamName),
}

/// The records of a scope at one moment.
pub(crate) struct View<'a> {
    pub(super) store: &'a TraceStore,
    snapshot: Snapshot,
    /// `None` for an empty view.
    partition: Option<u32>,
    shows_sources: bool,
}

impl TraceStore {
    pub(crate) fn view(&self, scope: &Scope) -> View<'_> {
        let partition = match scope {
            Scope::All | Scope::Own => Some(MAIN_PARTITION),
            Scope::Partner(stream) => self.number_of(self.device, stream),
        };
        let snapshot = self.database.snapshot();
        let shows_sources = *scope == Scope::All;
        View { store: self, snapshot, partition, shows_sources }
    }
}

impl Lookup for View<'_> {
    type Error = EpcisError;

    fn scan(
        &self,
        key: IndexKey,
        range: RangeInclusive<Order>,
        scan: Scan,
        limit: usize,
    ) -> Result<Vec<Order>, EpcisError> {
        let Some(partition) = self.partition else { return Ok(Vec::new()) };
        let [first, last] = [range.start(), range.end()].map(|end| entry_key(partition, key, *end));
        let entries = self.snapshot.range(&self.store.records, first..=last);
        let order = |entry: Guard| {
            Ok(Order::from_bytes(entry.key()?.last_chunk().copied().unwrap_or_default()))
        };
        match scan {
            Scan::Ascending => entries.take(limit).map(order).collect(),
            Scan::Descending => entries.rev().take(limit).map(order).collect(),
        }
    }

    fn entry(&self, position: u64) -> Result<Option<Entry>, EpcisError> {
        let StoredReading { origin: number, item, reading } = self.store.read(READING, position)?;
        let origin = self.store.origin(number)?;
        if origin.device != self.store.device && !self.shows_sources {
            return Ok(None);
        }
        Ok(Some(Entry {
            record: Record::from_reading(&reading.bytes)?,
            // The Grant names the device. The issuer of a batch without proof is only a claim.
            company: Company { id: self.store.company_id(origin.device), name: origin.name },
            recorded: reading.time.as_millis().cast_signed(),
            proved: !self.store.unproved.lock().contains(&(number, position - u64::from(item))),
        }))
    }
}

impl View<'_> {
    /// Returns the file of a trace over this view.
    pub(crate) fn trace_file(&self, trace: &Trace) -> Result<TraceFile, EpcisError> {
        let store = self.store;
        let mut file = TraceFile::new(trace);
        let mut wanted = BTreeSet::from_iter(trace.evidence.iter().copied());
        while let Some(position) = wanted.pop_first() {
            let first = position - u64::from(store.read::<StoredReading>(READING, position)?.item);
            let (origin, readings) = store.chunk(first)?;
            let mut proven = Vec::new();
            for ((item, reading), path) in (0_u16..).zip(&readings).zip(Path::all(&readings)) {
                let at = first + u64::from(item);
                if at == position || wanted.remove(&at) {
                    proven.push(FileReading::new(item, reading, &path));
                }
            }
            // A file names a company by the two values that its proofs show.
            let issuer = store.read::<PostedBatch>(CHUNK, first)?.issuer.text(store.kind);
            let Origin { stream, name, .. } = store.origin(origin)?;
            let (device, _) = stream.as_str().split_once('/').unwrap_or_default();
            let company = Company { id: format!("{issuer}/{device}"), name };
            let proof = store.records.get(position_key(PROOF, first))?;
            file.batches.push(FileBatch::new(&company, proof.as_deref(), proven));
        }
        Ok(file)
    }
}
