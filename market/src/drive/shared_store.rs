//! Shared store: the chunks and payments of many streams, with one writer and one bundler.

use std::sync::Arc;

use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};
use weft_core::tx::StreamName;

use super::{
    batch_bundler::{BatchBundler, BatchRequest, QUEUE_MAX},
    batch_publisher::BatchPublisher,
    chunk_sealer::ChunkSealerError,
    group_commit::GroupCommitWriter,
    ledger::Ledger,
    seller_service::LedgerPermits,
};
use crate::store::{SellerRecords, SharedRecords, Store};

/// A store for many streams of one account. Dropping it ends the publishing of their batches.
pub struct SharedStore {
    pub(super) writer: GroupCommitWriter,
    pub(super) bundler: mpsc::Sender<BatchRequest>,
    /// Limits the ledger requests of all streams together.
    pub(super) permits: LedgerPermits,
    records: SharedRecords,
    trouble: watch::Receiver<String>,
    task: JoinHandle<()>,
}

impl SharedStore {
    /// Opens the store, and waits until the batches of an earlier run have their outcomes.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(
        store: Arc<dyn Store>,
        ledger: Arc<dyn Ledger>,
    ) -> Result<Self, ChunkSealerError> {
        let writer = GroupCommitWriter::start(store.clone());
        let records = SharedRecords(store);
        let (troubles, trouble) = watch::channel(String::new());
        let report = move |text: String| {
            troubles.send_if_modified(|last| std::mem::replace(last, text.clone()) != text);
        };
        let report_wait = report.clone();
        let report_wait =
            Arc::new(move |cause| report_wait(format!("new chunks wait on disk: {cause}")));
        let publisher = BatchPublisher { ledger, writer: writer.clone(), report_wait };
        let bundler = BatchBundler { publisher, records: records.clone() };
        for cause in bundler.recover().await? {
            report(format!("chunks of the last run are deleted: {cause}"));
        }
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let task = tokio::spawn(async move {
            if let Err(error) = bundler.run(queue).await {
                report(format!("publishing has stopped: {error}"));
            }
        });
        let permits = LedgerPermits::new();
        Ok(Self { writer, bundler: requests, permits, records, trouble, task })
    }

    /// The records of one stream.
    pub fn records(&self, stream: &StreamName) -> SellerRecords {
        self.records.of_stream(stream)
    }

    /// The newest failure that concerns all streams, for the operator.
    pub fn trouble(&self) -> watch::Receiver<String> {
        self.trouble.clone()
    }
}

impl Drop for SharedStore {
    fn drop(&mut self) {
        self.task.abort();
    }
}
