//! Live reader: joins the queue with the final chunks, for one operation on a blocking thread.
//!
//! Invariant: the queue is read first. A message leaves the queue only after its chunk is final, so
//! a message that the snapshot of the queue lacks is in a chunk of the later layout.

use std::{collections::BTreeSet, iter, ops::Range};

use weft_core::time::Time;
use weft_registry::DeviceName;
use weft_sealed::access::{ChunkMessages, PrivateStore, PrivateStream, StreamLayout};

use super::{JOURNAL_DEVICE, LiveReading, LiveReadings, device_name, journal::JOURNAL_SENDER};
use crate::{
    private::{
        QueryError, chunk_stream,
        series::{Found, MEMORY_BYTES_MAX, NAME_BYTES, Scanner, Scope, Segment},
    },
    queue::{Content, Entry},
};

/// Position of the first row of the queue. Of equal times, these rows are newer than any chunk.
pub(super) const QUEUE_POSITION: u64 = 1 << 63;

pub(super) struct LiveReader {
    pub(super) live: LiveReadings,
    pub(super) scanner: Scanner,
}

impl LiveReader {
    pub(super) fn new(live: LiveReadings, store: PrivateStore) -> Self {
        let scanner = Scanner::new(store, live.0.context.stop.clone());
        Self { live, scanner }
    }

    /// The sorted names of the streams that begin with `prefix`.
    pub(super) fn streams(&self, prefix: &str) -> Result<Vec<String>, QueryError> {
        let mut names = BTreeSet::new();
        let mut bytes = 0;
        let mut add = |stream: PrivateStream| {
            let name = stream.name.as_str();
            if name.starts_with(prefix) && !names.contains(name) && self.is_claimed(&stream) {
                bytes += NAME_BYTES + name.len();
                names.insert(name.to_owned());
            }
            if bytes > MEMORY_BYTES_MAX {
                return Err(QueryError::TooLarge("the names of streams; name each stream"));
            }
            Ok(())
        };
        for device in self.devices() {
            let start = format!("{device}/");
            if start.starts_with(prefix) || prefix.starts_with(&start) {
                for entry in self.entries(&device, 0..u64::MAX)? {
                    if let Content::Private { device, stream, .. } = entry?.content {
                        add(PrivateStream { device, name: stream })?;
                    }
                }
            }
        }
        self.scanner.wait(self.scanner.store.streams())?.into_iter().try_for_each(add)?;
        Ok(names.into_iter().collect())
    }

    /// Whether the stream has a chunk or a queued message.
    pub(super) fn has(&self, stream: &PrivateStream) -> Result<bool, QueryError> {
        let has_chunks = || Ok(self.scanner.wait(self.scanner.store.length(stream))? > 0);
        // The second look finds a chunk whose messages have just left the queue.
        if has_chunks()? || self.queued(stream, 0..u64::MAX)?.next().transpose()?.is_some() {
            return Ok(true);
        }
        has_chunks()
    }

    /// Visits the rows of a stream that are in no final chunk. Returns the layout of the others.
    pub(super) fn with_queued<E: From<QueryError>>(
        &self,
        stream: &PrivateStream,
        visit: impl FnOnce(&mut dyn Iterator<Item = Result<Found, QueryError>>) -> Result<(), E>,
    ) -> Result<StreamLayout, E> {
        let first_new = self.first_new()?;
        let mut entries = self.entries_of(stream, 0..u64::MAX)?;
        // An imported message counts too: its pending chunk must not hide a later, final one.
        let oldest = entries.next().transpose()?;
        let number = oldest.as_ref().map(|entry| entry.id.0);
        let layout = self.scanner.wait(self.scanner.store.layout(stream, number))?;
        let rows = |reading: Result<LiveReading, QueryError>| match reading {
            Ok(LiveReading { stream, message, reading, .. }) => {
                if layout.final_messages.contains(&(message - 1)) || !layout.filter.allows(&reading)
                {
                    return Vec::new();
                }
                Found::all_of(&stream, &reading, QUEUE_POSITION + message).map(Ok).collect()
            }
            Err(error) => vec![Err(error)],
        };
        let queued = self.unproved(oldest.map(Ok).into_iter().chain(entries), first_new);
        visit(&mut queued.flat_map(rows))?;
        Ok(layout)
    }

    /// The message `number` of a stream, from a final chunk or else from the queue.
    pub(super) fn message(
        &self,
        stream: &PrivateStream,
        number: u64,
    ) -> Result<Option<LiveReading>, QueryError> {
        let store = &self.scanner.store;
        let mut found = self.queued(stream, number..number + 1)?.next().transpose()?;
        let mut chunk = None;
        store.visit_messages(stream, number, |first| {
            chunk = Some(first);
            false
        })?;
        if let Some(ChunkMessages { sequence, messages }) = chunk
            && let Ok(place) = messages.binary_search(&number)
        {
            let page = store.read_remaining(stream, Time::ZERO, sequence..sequence + 1);
            let chunks = self.scanner.wait(page)?.chunks;
            let is_proved = !chunks.iter().any(|chunk| chunk.is_rescued);
            let mut readings = chunks.into_iter().flat_map(|chunk| chunk.readings);
            let remaining = readings.find(|(item, _)| usize::from(*item) == place);
            found = remaining.map(|(_, reading)| LiveReading {
                stream: stream.name.clone(),
                message: number + 1,
                is_proved,
                reading,
            });
        }
        let erasures = self.scanner.wait(store.erasure_filters(vec![stream.clone()]))?;
        Ok(found.filter(|found| erasures.iter().all(|filter| filter.allows(&found.reading))))
    }

    /// The segments with the final chunks of `layout`.
    pub(super) fn segments(
        &self,
        scope: &Scope,
        layout: &StreamLayout,
    ) -> Result<Vec<Segment>, QueryError> {
        if layout.is_in_fleet {
            return Ok(Vec::new());
        }
        self.live.0.outlines.segments(&self.scanner, scope, layout)
    }

    /// The names of the devices that can have private streams.
    pub(super) fn devices(&self) -> impl Iterator<Item = DeviceName> + use<> {
        Vec::from_iter(self.live.0.context.devices.claims().devices.keys().cloned()).into_iter()
    }

    /// Whether the stream belongs to the present claim of its name.
    pub(super) fn is_claimed(&self, stream: &PrivateStream) -> bool {
        self.live.claimed(stream.name.as_str()).as_ref() == Some(stream)
    }

    /// A snapshot of the synced messages of a device with these `numbers`.
    pub(super) fn entries(
        &self,
        device: &DeviceName,
        numbers: Range<u64>,
    ) -> Result<impl Iterator<Item = Result<Entry, QueryError>> + use<'_>, QueryError> {
        let queue = self.live.queue()?;
        let store = queue.store()?;
        let end = numbers.end.min(queue.arrivals.end()).max(numbers.start);
        let mut entries = store.snapshot_of(device, &(numbers.start..end));
        Ok(iter::from_fn(move || {
            // A failed queue is reopened only after its last user has dropped the store.
            let entry = store.failure().map(Err).or_else(|| entries.next())?;
            Some(self.scanner.check_time().and_then(|()| Ok(entry?)))
        }))
    }

    /// The number of the first message since the queue was opened.
    pub(super) fn first_new(&self) -> Result<u64, QueryError> {
        Ok(self.live.queue()?.store()?.first_new_id)
    }

    fn queued<'a>(
        &'a self,
        own: &'a PrivateStream,
        numbers: Range<u64>,
    ) -> Result<impl Iterator<Item = Result<LiveReading, QueryError>> + use<'a>, QueryError> {
        let first_new = self.first_new()?;
        Ok(self.unproved(self.entries_of(own, numbers)?, first_new))
    }

    /// The queued messages of one stream.
    pub(super) fn entries_of<'a>(
        &'a self,
        own: &'a PrivateStream,
        numbers: Range<u64>,
    ) -> Result<impl Iterator<Item = Result<Entry, QueryError>> + use<'a>, QueryError> {
        let device = if own.device == JOURNAL_DEVICE {
            Some(JOURNAL_SENDER.clone())
        } else {
            device_name(own.name.as_str())
        };
        let entries = device.map(|device| self.entries(&device, numbers)).transpose()?;
        let is_own = move |entry: &Entry| chunk_stream(entry).as_ref() == Some(own);
        Ok(entries.into_iter().flatten().filter(move |entry| entry.as_ref().map_or(true, is_own)))
    }

    /// The readings of `entries`. Imported ones can be read only from their chunk.
    fn unproved(
        &self,
        entries: impl Iterator<Item = Result<Entry, QueryError>>,
        first_new: u64,
    ) -> impl Iterator<Item = Result<LiveReading, QueryError>> {
        let convert = move |entry| self.live.unproved(entry, first_new).map(|(_, reading)| reading);
        entries.filter_map(move |entry| entry.map(convert).transpose())
    }
}
