//! Shared store: the chunks and payments of many streams, with one writer and one bundler.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};
use weft_core::{keys::KeyError, tx::StreamName};
use weft_market::store::{SellerRecords, SharedRecords, Store};
use weft_sealed::store::group_commit::GroupCommitWriter;

use super::{
    LedgerPermits,
    batch_bundler::{BatchBundler, BatchRequest, BundlerQueue, QUEUE_MAX},
    batch_publisher::BatchPublisher,
    describe_failure,
};
use crate::{MarketError, ledger::Ledger};

/// The failure of the key that has ended a task, which sets it before it closes its queue.
pub(super) type KeyFailure = Arc<OnceLock<KeyError>>;

/// A store for many streams of one account. Dropping it ends the publishing of their batches.
pub struct SharedStore {
    pub(super) writer: GroupCommitWriter,
    bundler: mpsc::Sender<BatchRequest>,
    /// The sealer of a stream and each of its batches in flight hold a receiver.
    usage: Mutex<BTreeMap<StreamName, watch::Sender<()>>>,
    /// Limits the ledger requests of all streams together.
    pub(super) permits: LedgerPermits,
    records: SharedRecords,
    trouble: watch::Receiver<String>,
    pub(super) key_failure: KeyFailure,
    task: JoinHandle<()>,
}

impl SharedStore {
    /// Opens the store, and waits until the batches of an earlier run have their outcomes.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(store: Arc<dyn Store>, ledger: Arc<dyn Ledger>) -> Result<Self, MarketError> {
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
        let key_failure = KeyFailure::default();
        let bundler =
            BatchBundler { key_failure: key_failure.clone(), publisher, records: records.clone() };
        for cause in bundler.recover().await? {
            report(format!("chunks of the last run are deleted: {cause}"));
        }
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let task = tokio::spawn(async move {
            if let Err(error) = bundler.run(queue).await {
                report(format!("publishing has stopped: {}", describe_failure(&error)));
            }
        });
        let permits = LedgerPermits::new();
        Ok(Self {
            writer,
            bundler: requests,
            usage: Mutex::default(),
            permits,
            records,
            trouble,
            key_failure,
            task,
        })
    }

    /// The records of one stream.
    pub fn records(&self, stream: &StreamName) -> SellerRecords {
        self.records.of_stream(stream)
    }

    /// The newest failure that concerns all streams, for the operator.
    pub fn trouble(&self) -> watch::Receiver<String> {
        self.trouble.clone()
    }

    /// Whether a failure has ended the publishing for all streams.
    pub fn has_stopped(&self) -> bool {
        self.bundler.is_closed()
    }

    /// The failure of the key, if that has ended the publishing.
    pub fn key_failure(&self) -> Option<&KeyError> {
        self.key_failure.get()
    }

    /// Waits until the batches of a stopped sale have their outcomes on disk. Before that, the
    /// records lack their chunks, and the next sale would seal their readings again.
    pub async fn await_idle(&self, stream: &StreamName) {
        self.usage_of(stream).closed().await;
    }

    pub(super) fn queue_of(&self, stream: &StreamName) -> BundlerQueue {
        BundlerQueue { requests: self.bundler.clone(), usage: self.usage_of(stream).subscribe() }
    }

    fn usage_of(&self, stream: &StreamName) -> watch::Sender<()> {
        let mut usage = self.usage.lock();
        usage.entry(stream.clone()).or_default().clone()
    }
}

impl Drop for SharedStore {
    fn drop(&mut self) {
        self.task.abort();
    }
}
