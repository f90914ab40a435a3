//! Public points: reads the points of a public stream from the queue and from the node.
//!
//! Invariant: the queue is read first. A message leaves it only when it is final, and the node
//! answers with all final readings, so no point is missed.

use std::{sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::timeout};
use weft_api::{NodeClient, TimePage, TimeQuery};
use weft_core::{address::Address, time::Time};
use weft_registry::DeviceName;
use weft_series::repeats::{RepeatFinder, Version};

use super::{Candidates, StreamTimes};
use crate::queue::{Content, CurrentStore, StoreError};

/// Longest wait for one answer of the node. Telegraf waits 5 s for the gateway.
const NODE_TIME: Duration = Duration::from_secs(4);

/// Readings of a page.
const PAGE_MAX: u16 = 1_000;

/// The readings that the gateway has signed, or will sign.
pub(crate) struct PublicPoints {
    pub(crate) account: Address,
    pub(crate) node: NodeClient,
    pub(crate) current: Arc<CurrentStore>,
}

impl PublicPoints {
    pub(super) async fn times(
        &self,
        device: &DeviceName,
        stream: &str,
    ) -> Result<StreamTimes, String> {
        let add = |times: &mut StreamTimes, version: Version| times.add(&version);
        let mut times = self.fold_queued(device, stream, StreamTimes::default(), add).await?;
        let page = self.page(stream, TimeQuery { limit: Some(1), ..TimeQuery::default() }).await?;
        match page.issuers.iter().find(|it| Some(&it.issuer) == page.issuer.as_ref()) {
            Some(own) => times.add_posted(own.first_time..own.last_time.saturating_add(1)),
            // The page lists only the first issuers.
            None if page.more || !page.readings.is_empty() => times.add_posted(0..u64::MAX),
            None => {}
        }
        Ok(times)
    }

    /// Shows `finder` the stored readings at the times of `candidates`.
    pub(super) async fn compare(
        &self,
        device: &DeviceName,
        stream: &str,
        candidates: &Candidates,
        finder: &mut RepeatFinder,
    ) -> Result<(), String> {
        let mut queued = Vec::new();
        if candidates.can_be_queued {
            let wanted = candidates.clone();
            let add = move |queued: &mut Vec<Version>, version: Version| {
                if wanted.first_from(version.time_ms()) == Some(version.time_ms()) {
                    queued.push(version);
                }
            };
            queued = self.fold_queued(device, stream, queued, add).await?;
        }
        let mut since = candidates.first_from(0);
        let mut after = None;
        while let Some(start) = since {
            let query = TimeQuery {
                since: Some(Time::from_millis(start)),
                until: candidates.times.last().map(|last| Time::from_millis(last + 1)),
                after: after.take(),
                limit: Some(PAGE_MAX),
                ..TimeQuery::default()
            };
            let page = self.page(stream, query).await?;
            page.readings.iter().for_each(|reading| finder.add_stored(&reading.decoded));
            if !page.more {
                break;
            }
            // Skips the history between two candidates.
            let reached = page.readings.last().map(|reading| reading.decoded.time);
            match reached.map(|reached| candidates.first_from(reached)) {
                Some(next) if next != reached => since = next,
                _ => after = Some(page.next),
            }
        }
        queued.into_iter().for_each(|version| finder.add_stored_version(version));
        Ok(())
    }

    async fn page(&self, stream: &str, query: TimeQuery) -> Result<TimePage, String> {
        let request = async {
            let issuer = Some(self.account.text(self.node.kind().await?));
            self.node.readings_by_time(stream, &TimeQuery { issuer, ..query }).await
        };
        let answer = timeout(NODE_TIME, request).await.map_err(|_| "the node does not answer")?;
        answer.map_err(|error| error.to_string())
    }

    /// Passes each queued reading of a stream to `add`, in the order of their arrival.
    async fn fold_queued<T: Send + 'static>(
        &self,
        device: &DeviceName,
        stream: &str,
        mut result: T,
        add: impl Fn(&mut T, Version) + Send + 'static,
    ) -> Result<T, String> {
        let current = self.current.clone();
        let device = device.clone();
        let own = stream.to_owned();
        let task = spawn_blocking(move || {
            let store = current.store()?;
            for entry in store.snapshot_of(&device, &(0..u64::MAX)) {
                if let Content::Reading { stream, content_type, time, bytes } = entry?.content
                    && stream == own
                {
                    for row in weft_formats::decode(&own, content_type, &bytes, time.as_millis()) {
                        add(&mut result, Version::of(&row));
                    }
                }
            }
            Ok(result)
        });
        task.await.unwrap_or(Err(StoreError::Stopped)).map_err(|error| error.to_string())
    }
}
