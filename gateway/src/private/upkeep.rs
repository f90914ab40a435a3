//! Upkeep of private streams: posts roots of receipts, and erases chunks that are no longer needed.
//!
//! Invariant: only an answer of the node erases a whole stream. A wrong claim erases nothing.

use std::{convert::Infallible, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};
use weft_client::host::codes;
use weft_core::{
    codec::Encode as _,
    time::{Span, Time},
    tx::ContentType,
};
use weft_sealed::{
    access::{AccessHost as _, PrivateStore, PrivateStream, ROOT_STREAM, ReceiptRoot},
    store::StoreError,
};

use super::{ChunkStore, service::NodeHost};
use crate::{
    device::DeviceName,
    ingest::Ingest,
    live::JOURNAL_DEVICE,
    metrics::Metrics,
    queue::{Content, Incoming},
    upload::{Delivery, delivery_key},
};

/// Pause between two runs of each task.
const PERIOD: Duration = Duration::from_secs(60);

/// Pauses before the first search for the space of deleted chunks, and between two searches.
const RECLAIM_START: Duration = Duration::from_secs(3_600);
const RECLAIM_PERIOD: Duration = Duration::from_secs(86_400);

/// Name under which the queue schedules the roots, like the messages of a device.
const ROOT_SENDER: &str = "@access";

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
    pub(super) async fn post_roots(&self) -> Infallible {
        self.chunks.wait_until_checked().await;
        loop {
            if let Err(error) = self.store.post_roots(|root| self.enqueue(root)).await {
                tracing::error!(cause = self.chunks.report(&error), "cannot post receipts");
            }
            sleep(PERIOD).await;
        }
    }

    /// Erases the streams of sold and retired devices, after each period or change of a device.
    pub(super) async fn erase_streams(&self, consumer: &dyn ChunkConsumer) -> Infallible {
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
    pub(super) async fn prune_fleet(&self, keep: Span, metrics: &Metrics) -> Infallible {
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
    pub(super) async fn reclaim_space(&self) -> Infallible {
        sleep(RECLAIM_START).await;
        loop {
            if let Err(error) = self.store.reclaim().await {
                tracing::error!(cause = self.chunks.report(&error), "cannot free disk space");
            }
            sleep(RECLAIM_PERIOD).await;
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
    pub(super) async fn erase_once(&self, consumer: &dyn ChunkConsumer) -> Result<(), StoreError> {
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
            Ok(device) => device.generation > stream.device.generation,
            Err(error) => error.has_code(codes::RETIRED),
        }
    }
}
