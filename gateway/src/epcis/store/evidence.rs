//! Evidence of a trace: its readings with their Merkle paths, and the proofs of their batches.
//!
//! Invariant: a trace file has no reading that the trace does not name.

use std::collections::BTreeSet;

use weft_core::commit::merkle::Path;
use weft_trace::{Company, FileBatch, FileReading, Trace, TraceFile};

use super::{
    CHUNK, EpcisError, Origin, PROOF, PostedBatch, READING, StoredReading, View, position_key,
};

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
