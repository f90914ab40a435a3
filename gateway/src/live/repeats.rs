//! Stored points: the readings of a private stream with which the write API compares new points.

use tokio::task::spawn_blocking;
use weft_core::time::Time;
use weft_sealed::access::PrivateStream;
use weft_series::{
    Selector,
    repeats::{RepeatFinder, Version},
};

use super::{LiveReadings, reader::LiveReader};
use crate::{
    private::{
        QueryError,
        series::{Found, Scope},
    },
    repeats::{Candidates, StreamTimes, WantedTags},
};

/// Number of the newest chunks that a read without the index covers.
const NEWEST_CHUNKS: u64 = 1_024;

impl LiveReadings {
    /// Returns the times at which a stream can have readings.
    pub(crate) async fn stored_times(
        &self,
        stream: PrivateStream,
    ) -> Result<StreamTimes, QueryError> {
        self.read_for_writer(move |reader| {
            let mut times = StreamTimes::default();
            let layout = reader.with_queued::<QueryError>(&stream, |rows| {
                for found in rows {
                    times.add(&Version::of(&found?.decoded));
                }
                Ok(())
            })?;
            for segment in reader.segments(&Scope::whole(stream), &layout)? {
                times.add_posted(segment.extent.times);
            }
            Ok(times)
        })
        .await
    }

    /// Shows `finder` the stored readings that can have the times of `candidates` and these `tags`.
    pub(crate) async fn compare(
        &self,
        stream: PrivateStream,
        candidates: Candidates,
        tags: WantedTags,
        mut finder: RepeatFinder,
    ) -> Result<RepeatFinder, QueryError> {
        self.read_for_writer(move |reader| {
            // The queue is read first, but has the newest versions.
            let mut queued = Vec::new();
            let layout = reader.with_queued::<QueryError>(&stream, |rows| {
                if candidates.can_be_queued {
                    for found in rows {
                        let decoded = found?.decoded;
                        queued.extend(finder.needs(decoded.time).then(|| Version::of(&decoded)));
                    }
                }
                Ok(())
            })?;
            let scope = Scope::whole(stream);
            let all = Selector::default();
            for segment in reader.segments(&scope, &layout)? {
                let catalog = segment.catalog.as_ref();
                if candidates.overlap(&segment.extent.times)
                    && catalog.is_none_or(|it| it.selected(&all).any(|it| tags.admit(it)))
                {
                    reader.scanner.visit(&scope, segment.chunks, |found| {
                        finder.add_stored(&found.decoded);
                        Ok(())
                    })?;
                }
            }
            queued.into_iter().for_each(|version| finder.add_stored_version(version));
            Ok(finder)
        })
        .await
    }

    /// Returns the readings with `wanted` times in the queue and in the newest chunks, in the order
    /// in which they were stored. Needs no index, and opens no chunk from before `since`.
    pub(crate) async fn newest_versions(
        &self,
        stream: PrivateStream,
        since: Time,
        wanted: impl Fn(u64) -> bool + Send + 'static,
    ) -> Result<Vec<Version>, QueryError> {
        self.read_for_writer(move |reader| {
            let select =
                |found: Found| wanted(found.decoded.time).then(|| Version::of(&found.decoded));
            let mut queued = Vec::new();
            let layout = reader.with_queued::<QueryError>(&stream, |rows| {
                for found in rows {
                    queued.extend(select(found?));
                }
                Ok(())
            })?;
            if layout.is_in_fleet {
                return Ok(queued);
            }
            let scope = Scope { stream, since };
            let mut versions = Vec::new();
            let mut start = layout.kept.end.saturating_sub(NEWEST_CHUNKS).max(layout.kept.start);
            // The queue has supplied the readings of the pending chunks.
            for end in layout.pending.iter().copied().chain([layout.kept.end]) {
                reader.scanner.visit(&scope, start..end, |found| {
                    versions.extend(select(found));
                    Ok(())
                })?;
                start = start.max(end + 1);
            }
            versions.append(&mut queued);
            Ok(versions)
        })
        .await
    }

    /// Takes no turn among the queries, because a live point must not wait for an export. The
    /// request slots of the write API limit these reads.
    async fn read_for_writer<T: Send + 'static>(
        &self,
        read: impl FnOnce(&LiveReader) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let store = self.store().await.map_err(|error| QueryError::Queue(error.to_string()))?;
        let reader = LiveReader::new(self.clone(), store.ok_or(QueryError::NoService)?);
        spawn_blocking(move || read(&reader)).await.map_err(|_| QueryError::NoService)?
    }
}
