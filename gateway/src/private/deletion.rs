//! Deletion of private readings: sweeps erasures, applies retentions, and purges the files.
//!
//! Invariant: all three run under one lock, so a purge covers each deletion that marked it.

use std::{convert::Infallible, sync::Arc, time::Duration};

use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use weft_core::{
    device::AccountRef,
    time::{Span, Time},
};
use weft_sealed::{access::Deletion, store::StoreError};

use super::{ChunkConsumer, upkeep::Upkeep};
use crate::{device::REGISTRY_POLL_PERIOD, lock::lock, queue::CurrentStore, tick::next_tick};

/// Pause between two sweeps, which find the late readings of erased spans.
const SWEEP_PERIOD: Duration = Duration::from_secs(60);

/// Pause between two runs of the retentions, and between two purges for erasures.
const HOUR: Duration = Duration::from_secs(3_600);

/// Pause between two purges for retentions. A purge rewrites all tables.
const DAY: Duration = Duration::from_secs(86_400);

/// Pause before a purge. The messages of a chunk leave the queue just after the chunk is final.
const QUEUE_PAUSE: Duration = Duration::from_secs(2);

/// The task, with the earliest time of each step that is not part of each run.
pub(super) struct Deleter<'a> {
    upkeep: &'a Upkeep<'a>,
    consumer: &'a dyn ChunkConsumer,
    queue: &'a Arc<CurrentStore>,
    next_expiry: Instant,
    next_erasure_purge: Instant,
    next_expiry_purge: Instant,
}

impl Upkeep<'_> {
    /// Applies each change of the rules that a command has made without the management routes.
    pub(super) async fn follow_rules(&self) -> Infallible {
        loop {
            next_tick(REGISTRY_POLL_PERIOD).await;
            if self.chunks.rules.has_changed()
                && let Err(cause) = self.chunks.apply_rules().await
            {
                tracing::error!(cause, "cannot store the erasures");
            }
        }
    }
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
    pub(super) async fn run(mut self) -> Infallible {
        let chunks = self.upkeep.chunks;
        chunks.wait_until_checked().await;
        let mut rules = chunks.rules.retentions.subscribe();
        loop {
            let callers = std::mem::take(&mut *lock(&chunks.due_callers));
            if !callers.is_empty() {
                self.next_expiry = Instant::now();
                if let Err(error) = self.upkeep.erase_once(self.consumer).await {
                    tracing::error!(cause = chunks.report(&error), "cannot erase chunks");
                }
            }
            let retentions = rules.borrow_and_update().clone();
            if let Err(error) = self.run_once(&retentions).await {
                tracing::error!(cause = chunks.report(&error), "cannot delete private readings");
            }
            drop(callers);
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
