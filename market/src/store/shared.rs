//! Records of a seller with many streams, beside the scopes of these streams.
//!
//! ```text
//! Single   "bundle" | sequence 8   sealed body with batches, until that body is final
//! Single   "known"                 account sequence 8: one above the last such body
//! Single   "served" | scope 16     empty; the stream was served when "known" was written
//! ```
//!
//! Invariant: one write stores a body and the ciphertexts of all its batches. Their chunk records
//! follow with the write that removes the body.

use std::sync::Arc;

use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    tx::{SealedBody, StreamName},
};

use super::{
    Scope, SellerRecords, Store, StoreError, StoredChunk, Table, WriteBatch, drop_chunk,
    finish_chunk, records_below,
    seller::{KNOWN, put_number},
};

const BUNDLE: &[u8] = b"bundle";
const SERVED: &[u8] = b"served";

/// Typed access to a store with many streams. All methods block.
#[derive(Clone)]
pub struct SharedRecords(pub Arc<dyn Store>);

impl SharedRecords {
    /// The records of one stream.
    pub fn of_stream(&self, stream: &StreamName) -> SellerRecords {
        SellerRecords::in_shared(self.0.clone(), stream)
    }

    /// The names of all streams that the store has ever had.
    pub fn streams(&self) -> Result<Vec<StreamName>, StoreError> {
        let mut names = Vec::new();
        let mut from = Vec::new();
        loop {
            let page = self.0.list(Table::Single, &from, super::PAGE)?;
            let Some((last, _)) = page.last() else { return Ok(names) };
            from = [last.as_slice(), &[0]].concat();
            let named = page.iter().filter(|(key, _)| key.get(16..) == Some(b"stream"));
            let parse = |name| StreamName::parse(str::from_utf8(name).ok()?).ok();
            names.extend(named.filter_map(|(_, name)| parse(name)));
        }
    }

    /// Notes that the stream knows all its batches, also those of the following bodies.
    pub fn mark_served(batch: &mut WriteBatch, scope: Scope) {
        batch.put(Table::Single, &[SERVED, &scope.0].concat(), Vec::new());
    }

    /// Passes the known sequences of the last run on to its streams. No other stream may take them
    /// over: a newer copy of the store can have sealed chunks of a stream that has not started.
    pub fn end_run(&self) -> Result<(), StoreError> {
        let known = SellerRecords::new(self.0.clone()).known_until()?;
        let mut batch = WriteBatch::default();
        for (key, _) in records_below(&*self.0, Table::Single, SERVED)? {
            let scope = Scope(*key.last_chunk().ok_or(StoreError::Damaged { what: "a stream" })?);
            let own = SellerRecords::new(scope.view(self.0.clone())).known_until()?;
            if let Some(known) = known.filter(|_| known > own) {
                let mut raised = WriteBatch::default();
                put_number(&mut raised, KNOWN, known);
                batch.extend(scope.apply(raised));
            }
            batch.remove(Table::Single, &key);
        }
        batch.remove(Table::Single, KNOWN);
        self.0.write(&batch)
    }

    /// Reads the bodies that are not known to be final, in the order of their sequences.
    pub fn open_bodies(&self) -> Result<Vec<SealedBody>, StoreError> {
        let found = records_below(&*self.0, Table::Single, BUNDLE)?;
        let bodies = found.iter().map(|(_, bytes)| SealedBody::from_bytes(bytes).ok());
        bodies.collect::<Option<_>>().ok_or(StoreError::Damaged { what: "a bundle" })
    }

    /// Writes a body before it is sent, in place of the `earlier` one with the same batches.
    pub fn put_body(batch: &mut WriteBatch, body: &SealedBody, earlier: Option<&SealedBody>) {
        match earlier {
            Some(earlier) => batch.remove(Table::Single, &body_key(earlier)),
            None => put_number(batch, KNOWN, body.body.sequence.0.saturating_add(1)),
        }
        batch.put(Table::Single, &body_key(body), body.to_bytes());
    }

    /// Creates the write that ends an open body, and returns its chunks. `applied` is the version
    /// of the body that took effect. Without one, the chunks are deleted.
    pub fn end_body(
        &self,
        sealed: &SealedBody,
        applied: Option<BodyId>,
    ) -> Result<(WriteBatch, Vec<StoredChunk>), StoreError> {
        let mut all = WriteBatch::default();
        let mut chunks = Vec::new();
        all.remove(Table::Single, &body_key(sealed));
        for reading in sealed.body.readings() {
            let invalid = || StoreError::Damaged { what: "a bundle" };
            let stream = &reading.data.stream;
            let batch = reading.data.sealed_batch();
            let batch = batch.ok_or_else(invalid)?;
            let mut own = WriteBatch::default();
            match applied {
                Some(id) => {
                    let ciphertext = self.of_stream(stream).ciphertext(batch.chunk)?;
                    let length = ciphertext.and_then(|bytes| bytes.len().try_into().ok());
                    let length = length.ok_or_else(invalid)?;
                    let body = id.member(reading.member);
                    let mut chunk = StoredChunk { batch, length, body, waiting: None };
                    finish_chunk(&mut own, &mut chunk);
                    chunks.push(chunk);
                }
                None => drop_chunk(&mut own, batch.chunk),
            }
            all.extend(Scope::of(stream).apply(own));
        }
        Ok((all, chunks))
    }
}

fn body_key(sealed: &SealedBody) -> Vec<u8> {
    [BUNDLE, &sealed.body.sequence.0.to_be_bytes()].concat()
}
