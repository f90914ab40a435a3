//! Upkeep of private streams: posts roots of receipts, and erases chunks that are no longer needed.
//!
//! Invariant: only an answer of the node erases a whole stream. A wrong claim erases nothing.
//!
//! Deletion sweeps erasures, applies retentions, and purges the files.
//!
//! Invariant: all three run under one lock, so a purge covers each deletion that marked it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use weft_api::codes;
use weft_core::codec::Encode as _;
use weft_core::device::AccountRef;
use weft_core::time::{Span, Time};
use weft_core::tx::ContentType;
use weft_registry::DeviceName;
use weft_sealed::access::{
    AccessHost as _, Deletion, PrivateStore, PrivateStream, ROOT_STREAM, ReceiptRoot,
};
use weft_sealed::store::StoreError;

use super::ChunkStore;
use super::service::NodeHost;
use crate::device::REGISTRY_POLL_PERIOD;
use crate::ingest::Ingest;
use crate::live::JOURNAL_DEVICE;
use crate::metrics::Metrics;
use crate::queue::{Content, CurrentStore, Incoming};
use crate::tick::next_tick;
use crate::upload::{Delivery, delivery_key};

/// Pause between two runs of each task.
const PERIOD: Duration = Duration::from_secs(60);

/// Pauses before the first search for the space of deleted chunks, and between two searches.
const RECLAIM_START: Duration = Duration::from_secs(3_600);
const RECLAIM_PERIOD: Duration = Duration::from_secs(86_400);

/// Name under which the queue schedules the roots, like the messages of a device.
const ROOT_SENDER: &str = "@access";

/// Pause between two sweeps, which find the late readings of erased spans.
const SWEEP_PERIOD: Duration = Duration::from_secs(60);

/// Pause between two runs of the retentions, and between two purges for erasures.
const HOUR: Duration = Duration::from_secs(3_600);

/// Pause between two purges for retentions. A purge rewrites all tables.
const DAY: Duration = Duration::from_secs(86_400);

/// Pause before a purge. The messages of a chunk leave the queue just after the chunk is final.
const QUEUE_PAUSE: Duration = Duration::from_secs(2);

/// A part of the gateway that copies chunks.
pub(crate) trait ChunkConsumer: Send + Sync {
    /// Whether the chunks of `stream` must not be erased yet.
    fn needs<'a>(&'a self, stream: &'a PrivateStream) -> BoxFuture<'a, bool>;
}

/// The periodic tasks.
pub(super) struct Upkeep<'a> {
    pub(super) ingest: &'a Ingest,
    pub(super) chunks: &'a ChunkStore,
    pub(super) host: &'a NodeHost,
    pub(super) store: &'a PrivateStore,
}

impl Upkeep<'_> {
    /// Posts the roots over new receipts at once, and then after each period.
    pub(super) async fn post_roots(&self) -> ! {
        self.chunks.wait_until_checked().await;
        loop {
            if let Err(error) = self.store.post_roots(|root| self.enqueue(root)).await {
                tracing::error!(cause = self.chunks.report(&error), "cannot post receipts");
            }
            sleep(PERIOD).await;
        }
    }

    /// Erases the streams of sold and retired devices, after each period or change of a device.
    pub(super) async fn erase_streams(&self, consumer: &dyn ChunkConsumer) -> ! {
        let devices = &self.ingest.devices;
        let count_names = || devices.registry().devices.len() + devices.claims().devices.len();
        let mut changes = devices.changes();
        let mut names = count_names();
        loop {
            if let Err(error) = self.erase_once(consumer).await {
                tracing::error!(cause = self.chunks.report(&error), "cannot erase chunks");
            }
            // An addition ends no stream, and must not cost a look at each other device.
            let other_change = async {
                while changes.changed().await.is_ok() {
                    let before = std::mem::replace(&mut names, count_names());
                    if names <= before {
                        break;
                    }
                }
            };
            // A timeout begins the next run, too.
            let _ = timeout(PERIOD, other_change).await;
        }
    }

    /// Deletes the fleet chunks that are older than `keep`, and reports the oldest unread one.
    pub(super) async fn prune_fleet(&self, keep: Span, metrics: &Metrics) -> ! {
        loop {
            let now = self.host.now();
            let store = self.store;
            let pruned = store.prune_fleet(self.host.cutoff(keep)).await;
            match pruned.and(store.oldest_unread().await) {
                Ok(oldest) => metrics.fleet_unread(now.since(oldest.unwrap_or(now))),
                Err(error) => {
                    tracing::error!(cause = self.chunks.report(&error), "cannot prune the fleet");
                }
            }
            sleep(PERIOD.min(Duration::from_millis(keep.as_millis()))).await;
        }
    }

    /// Frees the disk space of deleted chunks once a day.
    pub(super) async fn reclaim_space(&self) -> ! {
        sleep(RECLAIM_START).await;
        loop {
            if let Err(error) = self.store.reclaim().await {
                tracing::error!(cause = self.chunks.report(&error), "cannot free disk space");
            }
            sleep(RECLAIM_PERIOD).await;
        }
    }

    /// Applies each change of the rules that a command has made without the management routes.
    pub(super) async fn follow_rules(&self) -> ! {
        loop {
            next_tick(REGISTRY_POLL_PERIOD).await;
            if self.chunks.rules.has_changed()
                && let Err(cause) = self.chunks.apply_rules().await
            {
                tracing::error!(cause, "cannot store the erasures");
            }
        }
    }

    /// Returns whether the queue has stored the root. The queue drops a repeat.
    async fn enqueue(&self, root: ReceiptRoot) -> bool {
        let bytes = root.to_bytes();
        let delivery = Delivery::Once(delivery_key(&[ROOT_STREAM.as_bytes(), &bytes]));
        let content = Content::Reading {
            stream: ROOT_STREAM.to_owned(),
            content_type: ContentType::ACCESS_RECEIPTS,
            time: Time::ZERO,
            bytes,
        };
        let sender = ROOT_SENDER.parse().expect("the name is valid");
        let (incoming, stored) = Incoming::unmetered(sender, content, delivery);
        self.ingest.queue.send(incoming).await.is_ok() && matches!(stored.await, Ok(Ok(_)))
    }

    /// Looks at one stream of each device, so the number of streams costs nothing until a sale.
    async fn erase_once(&self, consumer: &dyn ChunkConsumer) -> Result<(), StoreError> {
        let fleet = PrivateStream::fleet().device;
        let mut after = None;
        while let Some(first) = self.store.next_device(after).await? {
            let device = *after.insert(first.device);
            if [fleet, JOURNAL_DEVICE].contains(&device)
                || self.is_in_use(&first)
                || !self.is_of_earlier_owner(&first).await
            {
                continue;
            }
            let mut page = self.store.streams_of(device, None).await?;
            while !page.is_empty() {
                for stream in page.iter().filter(|stream| !self.is_in_use(stream)) {
                    if consumer.needs(stream).await {
                        continue;
                    }
                    let _deleting = self.chunks.deleting.lock().await;
                    // First the mark, so that a crash leaves no deleted key without a purge.
                    self.store.mark_erased().await?;
                    if self.store.erase(stream).await? {
                        let stream = &stream.name;
                        tracing::info!(%stream, "chunks erased: device sold or retired");
                    }
                }
                page = self.store.streams_of(device, page.last()).await?;
            }
        }
        Ok(())
    }

    /// Whether the gateway accepts further readings for the stream. Saves a request to the node.
    fn is_in_use(&self, stream: &PrivateStream) -> bool {
        let name = stream.name.as_str().split('/').next();
        name.and_then(|name| name.parse::<DeviceName>().ok()).is_some_and(|name| {
            self.ingest.devices.is_enabled(&name)
                && self.ingest.devices.claim(&name) == Some(stream.device)
        })
    }

    async fn is_of_earlier_owner(&self, stream: &PrivateStream) -> bool {
        let Ok(kind) = self.host.kind().await else { return false };
        match self.host.node.device(&stream.device.address.text(kind)).await {
            // A node that lags can show an earlier generation, which must erase nothing.
            Ok(device) => device.generation > stream.device.generation,
            Err(error) => error.has_code(codes::RETIRED),
        }
    }
}

/// The task, with the earliest time of each step that is not part of each run.
pub(super) struct Deleter<'a> {
    upkeep: &'a Upkeep<'a>,
    consumer: &'a dyn ChunkConsumer,
    queue: &'a Arc<CurrentStore>,
    next_expiry: Instant,
    next_erasure_purge: Instant,
    next_expiry_purge: Instant,
}

impl<'a> Deleter<'a> {
    pub(super) fn new(
        upkeep: &'a Upkeep<'a>,
        consumer: &'a dyn ChunkConsumer,
        queue: &'a Arc<CurrentStore>,
    ) -> Self {
        let now = Instant::now();
        let next_expiry = now;
        let next_erasure_purge = now;
        let next_expiry_purge = now + HOUR;
        Self { upkeep, consumer, queue, next_expiry, next_erasure_purge, next_expiry_purge }
    }

    /// Runs after each period, after each change of the rules, and for a backup.
    pub(super) async fn run(mut self) -> ! {
        let chunks = self.upkeep.chunks;
        chunks.wait_until_checked().await;
        let mut rules = chunks.rules.retentions.subscribe();
        loop {
            // Taken before the run, so that no backup is answered by a run that began before its
            // call.
            let callers = std::mem::take(&mut *chunks.due_callers.lock());
            let mut erased = Ok(());
            if !callers.is_empty() {
                self.next_expiry = Instant::now();
                erased = self.upkeep.erase_once(self.consumer).await;
            }
            let retentions = rules.borrow_and_update().clone();
            let deleted = self.run_once(&retentions).await;
            let result = deleted.and(erased).map_err(|error| chunks.report(&error));
            if let Err(cause) = &result {
                tracing::error!(cause = cause.as_str(), "cannot delete private readings");
            }
            for caller in callers {
                // A backup can have been cancelled meanwhile.
                let _ = caller.send(result.clone());
            }
            tokio::select! {
                _ = rules.changed() => self.next_expiry = Instant::now(),
                () = chunks.due_wanted.notified() => {}
                () = sleep(SWEEP_PERIOD) => {}
            }
        }
    }

    async fn run_once(&mut self, retentions: &[(AccountRef, Span)]) -> Result<(), StoreError> {
        let Upkeep { store, host, chunks, .. } = self.upkeep;
        let _deleting = chunks.deleting.lock().await;
        let now = Instant::now();
        // Each run sweeps again, because a reading of an erased span can arrive late.
        for device in store.devices_with_erasures().await? {
            self.delete(device, None).await?;
        }
        // Without a compared clock, each cutoff is zero.
        if now >= self.next_expiry && host.cutoff(Span::from_millis(0)) > Time::ZERO {
            for (device, keep) in retentions {
                self.delete(*device, Some(host.cutoff(*keep))).await?;
            }
            self.next_expiry = now + HOUR;
        }
        if now >= self.next_erasure_purge && store.needs_purge(Deletion::Erasure).await? {
            self.next_erasure_purge = now + HOUR;
            self.purge(Deletion::Erasure).await?;
        } else if now >= self.next_expiry_purge && store.needs_purge(Deletion::Expiry).await? {
            self.next_expiry_purge = now + DAY;
            self.purge(Deletion::Expiry).await?;
        }
        Ok(())
    }

    /// Deletes the chunks of a device before `limit`, or without a limit its erased readings.
    async fn delete(&self, device: AccountRef, limit: Option<Time>) -> Result<(), StoreError> {
        let store = self.upkeep.store;
        let mut page = store.streams_of(device, None).await?;
        while !page.is_empty() {
            for stream in &page {
                if self.consumer.needs(stream).await {
                    continue;
                }
                let name = stream.name.as_str();
                if let Some(limit) = limit {
                    let chunks = store.expire(stream, limit).await?;
                    tracing::debug!(stream = name, chunks, "retention applied");
                } else if let chunks @ 1.. = store.sweep(stream).await? {
                    tracing::info!(stream = name, chunks, "erased readings deleted");
                }
            }
            page = store.streams_of(device, page.last()).await?;
        }
        Ok(())
    }

    /// Removes the deleted keys from the files of the store, and the messages from those of the
    /// queue. After a failure the mark stays, and so the purge is repeated.
    async fn purge(&self, reason: Deletion) -> Result<(), StoreError> {
        sleep(QUEUE_PAUSE).await;
        let store = self.upkeep.store;
        let queue = self.queue.clone();
        let is_store_purged = store.purge().await?;
        match spawn_blocking(move || queue.store()?.purge()).await {
            Ok(Ok(true)) if is_store_purged => {
                store.mark_purged(reason).await?;
                tracing::info!("deleted readings are purged from the files");
            }
            Ok(Err(error)) => tracing::error!(%error, "cannot purge deleted readings"),
            _ => tracing::warn!("deleted readings remain in the files until the next purge"),
        }
        Ok(())
    }
}
