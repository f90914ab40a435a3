//! Stored readings: appends readings to their log, and reads a range of them in order.
//!
//! ```text
//! stream    content type 2 | name | for reports: 0 and the agreement 32
//! reading   cells back to its stream record 1 | time in ms 6 | content
//! ```
//!
//! A reading of up to 4 bytes takes one cell, whatever the length of its stream name.
//!
//! Invariant: a stream record is in the page of its readings, so that the same erasure frees both.

use core::ops::Range;

use weft_core::{
    codec::{Sink, SliceSink},
    digest::{BodyId, DIGEST_BYTES},
    params::STREAM_BYTES_MAX,
    tx::{ContentType, Reading},
};

use super::{
    JournalError, READING_BYTES_MAX,
    cell::{DATA_BYTES, Kind},
    log::{Driver, Log, Record, Slot},
};

/// First time that a record cannot hold, in ms.
pub(super) const TIME_LIMIT_MS: u64 = 1 << 48;

const TYPE_BYTES: usize = 2;
const STREAM_RECORD_BYTES_MAX: usize = TYPE_BYTES + STREAM_BYTES_MAX + 1 + DIGEST_BYTES;
const READING_HEAD_BYTES: usize = 7;

/// Stream name, content type and agreement of readings.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    record: [u8; STREAM_RECORD_BYTES_MAX],
    bytes: usize,
}

impl Stream {
    /// Stream of readings whose stream record is damaged. Its name is no UTF-8, and sorts last.
    const UNKNOWN: Self = {
        let mut record = [0xff; STREAM_RECORD_BYTES_MAX];
        [record[0], record[1]] = ContentType::RAW.0.to_le_bytes();
        Self { record, bytes: TYPE_BYTES + 1 }
    };

    /// Describes a checked reading, whose name has no zero byte.
    pub(super) fn new(reading: &Reading<'_>, agreement: Option<&BodyId>) -> Self {
        let mut record = [0; STREAM_RECORD_BYTES_MAX];
        let mut out = SliceSink::new(&mut record);
        out.put(&reading.content_type.0.to_le_bytes());
        out.put(reading.stream.as_bytes());
        if let Some(agreement) = agreement {
            out.put(&[0]);
            out.put(agreement.as_bytes());
        }
        Self { bytes: out.finish().unwrap_or(0), record }
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.name() == Self::UNKNOWN.name()
    }

    /// The name with its agreement, so that reports and plain readings never share a batch.
    pub(super) fn name(&self) -> &[u8] {
        self.record.get(TYPE_BYTES..self.bytes).unwrap_or_default()
    }

    /// The name on the ledger, and the agreement of reports.
    pub(super) fn split(&self) -> (&[u8], Option<&[u8]>) {
        let mut parts = self.name().splitn(2, |byte| *byte == 0);
        (parts.next().unwrap_or_default(), parts.next())
    }

    fn as_bytes(&self) -> &[u8] {
        self.record.get(..self.bytes).unwrap_or_default()
    }

    pub(super) const fn content_type(&self) -> ContentType {
        ContentType(u16::from_le_bytes([self.record[0], self.record[1]]))
    }

    fn read(flash: Driver<'_>, log: &Log, position: u32) -> Result<Option<Self>, JournalError> {
        let Some(record) = log.record(flash, position, Kind::Stream)? else { return Ok(None) };
        let mut stream = Self { bytes: record.bytes, ..Self::UNKNOWN };
        log.copy(flash, &record, 0, &mut SliceSink::new(&mut stream.record))?;
        Ok(Some(stream))
    }
}

/// A reading in flash.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredReading {
    pub(super) record: Record,
    pub(super) stream: Stream,
    /// Time or counter value, as it was recorded.
    pub(super) time_ms: u64,
}

impl StoredReading {
    pub(super) const fn content_bytes(&self) -> usize {
        self.record.bytes.saturating_sub(READING_HEAD_BYTES)
    }

    pub(super) fn put_content(
        &self,
        flash: Driver<'_>,
        log: &Log,
        out: &mut dyn Sink,
    ) -> Result<(), JournalError> {
        log.copy(flash, &self.record, READING_HEAD_BYTES, out)
    }
}

/// Reads the complete readings of a range.
pub(super) struct Cursor<'a> {
    log: &'a Log,
    range: Range<u32>,
    /// The last stream record with its position, which the next reading probably shares.
    stream: Option<(u32, Stream)>,
    /// Passed cells that belong to no complete record.
    pub(super) damaged_cells: u32,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(log: &'a Log, range: Range<u32>) -> Self {
        let range = range.start.max(log.start())..range.end;
        Self { log, range, stream: None, damaged_cells: 0 }
    }

    pub(super) fn next(
        &mut self,
        flash: Driver<'_>,
    ) -> Result<Option<StoredReading>, JournalError> {
        while let Some(position) = self.range.next() {
            match self.log.slot(flash, position)? {
                Slot::Empty => {}
                Slot::Damaged => self.damaged_cells += 1,
                Slot::Record(record) => {
                    self.range.start = record.end;
                    if record.first.kind == Kind::Reading {
                        return self.resolve(flash, record).map(Some);
                    }
                }
            }
        }
        Ok(None)
    }

    fn resolve(
        &mut self,
        flash: Driver<'_>,
        record: Record,
    ) -> Result<StoredReading, JournalError> {
        let [distance, a, b, c, d, e, f, ..] = record.first.data;
        let position = record.start.saturating_sub(distance.into());
        let stream = match self.stream {
            Some((known, stream)) if known == position => stream,
            _ => Stream::read(flash, self.log, position)?.unwrap_or(Stream::UNKNOWN),
        };
        self.stream = Some((position, stream));
        Ok(StoredReading { record, stream, time_ms: u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) })
    }
}

/// Returns the longest content that fits a page together with the record of `stream`, in bytes.
pub(super) fn content_limit(log: &Log, stream: &Stream) -> usize {
    let cells = log.page_room().saturating_sub(log.cells(stream.bytes));
    READING_BYTES_MAX.min((cells as usize * DATA_BYTES).saturating_sub(READING_HEAD_BYTES))
}

/// Appends a checked reading, and returns whether the flash kept it.
///
/// Erases no page with a position from `keep` on.
pub(super) fn append(
    flash: Driver<'_>,
    log: &mut Log,
    keep: u32,
    stream: &Stream,
    content: &[u8],
    time_ms: u64,
) -> Result<bool, JournalError> {
    let cells = log.cells(READING_HEAD_BYTES + content.len());
    let known = match log.find_room(flash, cells)? {
        Some(start) => find_stream(flash, log, start, stream)?.map(|distance| (start, distance)),
        None => None,
    };
    let (start, distance) = match known {
        Some(known) => known,
        None => {
            let stream_cells = log.cells(stream.bytes);
            let start = log.make_room(flash, stream_cells + cells, keep)?;
            if !log.append(flash, start, Kind::Stream, stream.as_bytes(), &[])? {
                return Ok(false);
            }
            (start + stream_cells, stream_cells.to_le_bytes()[0])
        }
    };
    let [a, b, c, d, e, f, ..] = time_ms.to_le_bytes();
    log.append(flash, start, Kind::Reading, &[distance, a, b, c, d, e, f], content)
}

/// Returns the distance from `start` back to a record of `stream` in the same page.
///
/// Follows the references of earlier readings, so that the usual search ends after a few cells.
fn find_stream(
    flash: Driver<'_>,
    log: &Log,
    start: u32,
    stream: &Stream,
) -> Result<Option<u8>, JournalError> {
    let first = log.page_start(start).max(start.saturating_sub(u8::MAX.into()));
    let mut rejected = None;
    for position in (first..start).rev() {
        let Some(earlier) = log.record(flash, position, Kind::Reading)? else { continue };
        let target = position.saturating_sub(earlier.first.data[0].into());
        if target < first || rejected == Some(target) {
            continue;
        }
        let is_same = |other: Stream| other.as_bytes() == stream.as_bytes();
        if Stream::read(flash, log, target)?.is_some_and(is_same) {
            return Ok(u8::try_from(start - target).ok());
        }
        rejected = Some(target);
    }
    Ok(None)
}
