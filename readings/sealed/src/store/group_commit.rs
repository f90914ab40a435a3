//! Group-commit writer: one sync makes all batches durable that arrived during the previous one.
//!
//! Invariant: a batch is acknowledged after its sync, and batches are written in the order of their
//! arrival. At most one sync is in flight, and the queue is bounded.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tokio::{
    sync::{mpsc, oneshot},
    task::spawn_blocking,
};
use weft_core::digest::BodyId;

use crate::store::{Scope, Store, StoreError, WriteBatch};

/// Maximum number of queued batches. Callers wait while the queue is full.
const QUEUE_MAX: usize = 4_096;

/// Writes batches to a store, many with one sync. Cheap to clone.
#[derive(Clone, Debug)]
pub struct GroupCommitWriter {
    requests: mpsc::Sender<WriteRequest>,
    counts: Arc<Counts>,
    scope: Option<Scope>,
}

#[derive(Debug)]
struct WriteRequest {
    batch: WriteBatch,
    done: oneshot::Sender<Result<(), String>>,
}

#[derive(Debug, Default)]
struct Counts {
    batches: AtomicU64,
    syncs: AtomicU64,
}

impl GroupCommitWriter {
    /// Writes to `store` until the last clone is dropped.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(store: Arc<dyn Store>) -> Self {
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let counts = Arc::<Counts>::default();
        tokio::spawn(write_all(store, queue, counts.clone()));
        Self { requests, counts, scope: None }
    }

    /// A writer for one scope of the store, which shares the syncs of this one.
    #[must_use]
    pub fn scoped(&self, scope: Scope) -> Self {
        Self { scope: Some(scope), ..self.clone() }
    }

    /// A writer for the purchase of `offer` in the store of a subscription.
    #[must_use]
    pub fn for_offer(&self, offer: BodyId) -> Self {
        self.scoped(Scope::of_offer(offer))
    }

    /// Writes `batch`, and returns once it is on disk.
    pub async fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        if batch.is_empty() {
            return Ok(());
        }
        self.enqueue(self.scope.iter().fold(batch, |batch, scope| scope.apply(batch))).await
    }

    /// Returns once all earlier batches are on disk, also those of callers that have given up.
    pub async fn flush(&self) -> Result<(), StoreError> {
        self.enqueue(WriteBatch::default()).await
    }

    async fn enqueue(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let stopped = |cause: String| StoreError::Stopped { cause };
        let (done, result) = oneshot::channel();
        let request = WriteRequest { batch, done };
        self.requests.send(request).await.map_err(|_| stopped(SHUTDOWN.to_owned()))?;
        result.await.map_err(|_| stopped(SHUTDOWN.to_owned()))?.map_err(stopped)
    }

    /// Number of batches written so far, and number of syncs.
    pub fn counts(&self) -> (u64, u64) {
        let Counts { batches, syncs } = &*self.counts;
        (batches.load(Ordering::Relaxed), syncs.load(Ordering::Relaxed))
    }
}

const SHUTDOWN: &str = "the program is shutting down";

async fn write_all(
    store: Arc<dyn Store>,
    mut queue: mpsc::Receiver<WriteRequest>,
    counts: Arc<Counts>,
) {
    let mut requests = Vec::new();
    while queue.recv_many(&mut requests, QUEUE_MAX).await > 0 {
        let mut batch = WriteBatch::default();
        let mut callers = Vec::with_capacity(requests.len());
        for request in requests.drain(..) {
            batch.extend(request.batch);
            callers.push(request.done);
        }
        let target = store.clone();
        let batches = callers.len();
        let written = match spawn_blocking(move || target.write(&batch)).await {
            Ok(written) => written.map_err(|error| error.to_string()),
            Err(_) => Err(SHUTDOWN.to_owned()),
        };
        counts.batches.fetch_add(batches as u64, Ordering::Relaxed);
        counts.syncs.fetch_add(1, Ordering::Relaxed);
        for done in callers {
            // An error means that the caller has dropped its future.
            let _ = done.send(written.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use parking_lot::{Condvar, Mutex};
    use tokio::sync::Notify;

    use super::*;
    use crate::store::{MemoryStore, Table};

    /// Store whose writes block until the test releases them.
    #[derive(Default)]
    struct BlockedStore {
        inner: MemoryStore,
        is_open: Mutex<bool>,
        opened: Condvar,
        entered: Notify,
    }

    impl Store for BlockedStore {
        fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
            self.entered.notify_one();
            self.opened.wait_while(&mut self.is_open.lock(), |is_open| !*is_open);
            self.inner.write(batch)
        }

        fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
            self.inner.read(table, key)
        }

        fn list(
            &self,
            table: Table,
            from: &[u8],
            limit: usize,
        ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
            self.inner.list(table, from, limit)
        }
    }

    fn batch(value: u8) -> WriteBatch {
        let mut batch = WriteBatch::default();
        batch.put(Table::Counter, b"k", vec![value]);
        batch
    }

    #[tokio::test]
    async fn batches_that_arrive_during_a_sync_share_the_next_one() {
        let store = Arc::new(BlockedStore::default());
        let writer = GroupCommitWriter::start(store.clone());
        let write = |value| {
            let writer = writer.clone();
            tokio::spawn(async move { writer.write(batch(value)).await })
        };
        let mut writes = vec![write(0)];
        store.entered.notified().await;
        // The first write blocks until all others are queued.
        writes.extend((1..100).map(write));
        while writer.requests.capacity() > QUEUE_MAX - 99 {
            tokio::task::yield_now().await;
        }
        assert_eq!(store.read(Table::Counter, b"k").unwrap(), None);
        *store.is_open.lock() = true;
        store.opened.notify_all();
        for write in writes {
            write.await.unwrap().unwrap();
        }
        assert_eq!(writer.counts(), (100, 2), "the first alone, the rest together");
        assert_eq!(store.read(Table::Counter, b"k").unwrap().unwrap(), [99][..], "in order");
    }

    #[tokio::test]
    async fn a_flush_waits_for_the_batch_of_a_cancelled_caller() {
        let store = Arc::new(BlockedStore::default());
        let writer = GroupCommitWriter::start(store.clone());
        tokio::select! {
            _ = writer.write(batch(1)) => panic!("the store is blocked"),
            () = store.entered.notified() => {}
        }
        let open = async {
            tokio::task::yield_now().await;
            *store.is_open.lock() = true;
            store.opened.notify_all();
        };
        let flush_and_read = async {
            writer.flush().await.unwrap();
            store.read(Table::Counter, b"k").unwrap()
        };
        assert!(tokio::join!(flush_and_read, open).0.is_some());
    }

    #[tokio::test]
    async fn a_failed_write_is_reported_to_its_caller_in_the_same_words() {
        struct FullStore;
        impl Store for FullStore {
            fn write(&self, _: &WriteBatch) -> Result<(), StoreError> {
                Err(StoreError::Stopped { cause: "disk full".into() })
            }

            fn read(&self, _: Table, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
                Ok(None)
            }

            fn list(
                &self,
                _: Table,
                _: &[u8],
                _: usize,
            ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
                Ok(Vec::new())
            }
        }
        let writer = GroupCommitWriter::start(Arc::new(FullStore));
        assert_eq!(writer.write(batch(1)).await.unwrap_err().to_string(), "disk full");
    }
}
