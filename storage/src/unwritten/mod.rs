//! Write-behind overlay: lets the machine read batches that another thread has yet to write.
//!
//! **Invariant: each read has the answer that the store gives after all batches.** The store may
//! contain any prefix of the batches, and may advance during a read. So the overlay shares no lock
//! with the writer, and its owner can forget a written batch at any later time.
//!
//! Left out on purpose: reads for clients, which see the store alone.

mod layer;
mod view;

use std::{collections::VecDeque, sync::Arc};

use weft_core::machine::{Batch, Reads};

use self::{layer::Layer, view::View};
use crate::Store;

/// Batches that may wait while the writer is busy. Beyond this, the machine waits.
pub const WAITING_BATCHES_MAX: usize = 32;

/// Bytes that may wait while the writer is busy. Beyond this, the machine waits. Each own
/// checkpoint queues behind these bytes, which take about 10 ms to write.
pub const WAITING_BYTES_MAX: usize = 2 << 20;

/// The batches that the store may still lack, oldest first.
#[derive(Debug, Default)]
pub struct Unwritten(VecDeque<Layer>);

impl Unwritten {
    /// Adds the next batch. Call it before the store receives that batch.
    pub fn push(&mut self, batch: Arc<Batch>) {
        self.0.push_back(Layer::new(batch));
    }

    /// Number of batches.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Forgets all but the newest `count` batches. The store must contain the forgotten ones.
    pub fn keep_newest(&mut self, count: usize) {
        self.0.drain(..self.0.len().saturating_sub(count));
    }

    /// Reads `store` as if it contained all batches.
    pub fn over<'a>(&'a self, store: &'a dyn Store) -> impl Reads + 'a {
        View::new(&self.0, store)
    }
}

/// Size of the transactions, keys and records of a batch, in bytes.
pub fn batch_bytes(batch: &Batch) -> usize {
    let transactions = batch.attached.iter().map(|attached| attached.tx.bytes().len());
    let keys = batch.keys.iter().map(|key| key.as_bytes().len());
    let records = batch.records.iter();
    let records = records.map(|(_, key, value)| key.len() + value.map_or(0, bytes::Bytes::len));
    transactions.chain(keys).chain(records).sum()
}
