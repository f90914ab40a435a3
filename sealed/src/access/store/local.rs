//! Local reads: the gateway opens its own chunks, to index their readings.
//!
//! Invariant: no key is returned. The readings stay at the gateway, so there is no access receipt.

use weft_core::{
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
};

use super::{PrivateStore, PrivateStream, chunks::ChunkHead, numbered};
use crate::{
    seal,
    store::{StoreError, Table},
};

/// An opened chunk of this gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocalChunk {
    /// Body that contains the batch; `None` until the batch is final.
    pub body: Option<BodyId>,
    /// The batch.
    pub batch: SealedBatch,
    /// All readings, with the blinding as the last one.
    pub readings: Vec<Reading>,
}

impl PrivateStore {
    /// Opens the chunk `sequence` of a stream; `None` if no such chunk is stored. The chunk can
    /// have readings of an erasure that is not swept yet, unlike [`Self::read_remaining`].
    pub async fn read_local(
        &self,
        stream: &PrivateStream,
        sequence: u64,
    ) -> Result<Option<LocalChunk>, StoreError> {
        let stream = stream.key();
        let _rewriting = self.rewriting.read().await;
        let chunk = self.records.query(move |records| {
            let head = records.head(&stream, sequence)?;
            let found = head.zip(records.0.read(Table::Ciphertext, &numbered(&stream, sequence))?);
            let Some((ChunkHead { batch, key, body }, ciphertext)) = found else { return Ok(None) };
            let chunk = seal::open(&batch, &key, &ciphertext);
            let chunk = chunk.map_err(|_| StoreError::Damaged { what: "a private chunk" })?;
            let body = (!body.is_zero()).then_some(body);
            Ok(Some(LocalChunk { body, batch, readings: chunk.into_readings() }))
        });
        chunk.await
    }
}
