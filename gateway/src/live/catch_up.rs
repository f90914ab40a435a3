//! Catch-up: reads the messages that a follower has missed from both stores, one page at a time.
//!
//! Invariant: a page has each wanted message below its end. The queue is read first, and the
//! reading of a final chunk replaces the same message from the queue.

use std::{collections::BTreeMap, ops::Range};

use weft_core::{device::AccountRef, time::Time};
use weft_sealed::access::{ChunkMessages, PrivateStream};

use super::{LiveReading, StreamFilter, reader::LiveReader};
use crate::{private::QueryError, queue::Content};

/// Maximum size of the readings of a page, in bytes.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Approximate size of a reading without its content, in bytes.
const READING_BYTES: usize = 256;

/// Readings in the order of their arrival, each with its device.
pub(super) struct Page {
    pub(super) readings: Vec<(AccountRef, LiveReading)>,
    /// Number of the message at which the next page begins.
    pub(super) end: u64,
}

/// The items with the lowest message numbers, as many as fit into a page.
struct Window<T> {
    /// Each item with its size.
    items: BTreeMap<u64, (T, usize)>,
    bytes: usize,
    /// The window has all inserted items below this number.
    end: u64,
}

impl<T> Window<T> {
    const fn new(end: u64) -> Self {
        Self { items: BTreeMap::new(), bytes: 0, end }
    }

    fn insert(&mut self, number: u64, item: T, bytes: usize) {
        if number >= self.end {
            return;
        }
        self.bytes += bytes;
        self.bytes -= self.items.insert(number, (item, bytes)).map_or(0, |(_, bytes)| bytes);
        while self.bytes > PAGE_BYTES_MAX
            && self.items.len() > 1
            && let Some((last, (_, bytes))) = self.items.pop_last()
        {
            self.bytes -= bytes;
            self.end = last;
        }
    }
}

impl Window<(AccountRef, LiveReading)> {
    fn add(&mut self, device: AccountRef, reading: LiveReading) {
        let bytes = READING_BYTES + reading.reading.bytes.len();
        self.insert(reading.message - 1, (device, reading), bytes);
    }
}

/// Returns the first page of the wanted messages with these `numbers`.
pub(super) fn read(
    reader: &LiveReader,
    numbers: &Range<u64>,
    filter: &StreamFilter,
) -> Result<Page, QueryError> {
    let mut window = Window::new(numbers.end);
    let first_new = reader.first_new()?;
    for device in reader.devices() {
        for entry in reader.entries(&device, numbers.start..window.end)? {
            let entry = entry?;
            if entry.id.0 >= window.end {
                break;
            }
            if matches!(&entry.content, Content::Private { stream, .. } if filter(stream.as_str()))
                && let Some((device, reading)) = reader.live.unproved(entry, first_new)
            {
                window.add(device, reading);
            }
        }
    }
    let scanner = &reader.scanner;
    let chunks = final_chunks(reader, &(numbers.start..window.end), filter)?;
    for (first, ((stream, ChunkMessages { sequence, messages }), _)) in chunks.items {
        if first >= window.end {
            break;
        }
        let page = scanner.store.read_remaining(&stream, Time::ZERO, sequence..sequence + 1);
        let Some(chunk) = scanner.wait(page)?.chunks.pop() else { continue };
        let is_proved = !chunk.is_rescued;
        for (item, reading) in chunk.readings {
            if let Some(number) = messages.get(usize::from(item))
                && *number >= numbers.start
            {
                let name = stream.name.clone();
                let live = LiveReading { stream: name, message: number + 1, is_proved, reading };
                window.add(stream.device, live);
            }
        }
    }
    let end = window.end.min(chunks.end);
    let readings = window.items.into_iter().take_while(|(number, _)| *number < end);
    Ok(Page { readings: readings.map(|(_, (reading, _))| reading).collect(), end })
}

/// Finds the first final chunks with messages in `numbers`, and opens none of them.
fn final_chunks(
    reader: &LiveReader,
    numbers: &Range<u64>,
    filter: &StreamFilter,
) -> Result<Window<(PrivateStream, ChunkMessages)>, QueryError> {
    let scanner = &reader.scanner;
    let mut window = Window::new(numbers.end);
    for stream in scanner.wait(scanner.store.streams())? {
        if !filter(stream.name.as_str()) {
            continue;
        }
        scanner.check_time()?;
        scanner.store.visit_messages(&stream, numbers.start, |chunk| {
            let first = chunk.messages.iter().copied().find(|number| *number >= numbers.start);
            let first = first.unwrap_or(u64::MAX);
            let bytes = READING_BYTES * chunk.messages.len();
            window.insert(first, (stream.clone(), chunk), bytes);
            first < window.end
        })?;
    }
    Ok(window)
}
