//! Batches: plans a round, and writes the readings of one of its streams as a body.
//!
//! Invariant: a body follows from the state, the flash and the sender alone. So a message has the
//! same id after each start, and the ledger applies it at most once.

use core::cmp::Ordering;

use weft_core::{
    codec::Sink,
    params::STREAM_BYTES_MAX,
    tx::{ContentType, Head, Reading},
};

use super::{
    super::report::{self, REPORT_BYTES, REPORT_FUEL_MAX, estimate_fuel},
    BATCH_READINGS_MAX, JournalError, UNKNOWN_STREAM,
    cell::checksum,
    dating::{self, TIME_MIN_MS},
    log::{Driver, Log},
    readings::{Cursor, Stream},
    state::State,
};

/// Bytes of a batch per reading, in addition to its content: time, content type and length.
pub(super) const MEMBER_HEAD_BYTES: usize = 14;
/// Longest content of a payload without its readings: stream, content type and count.
pub(super) const BATCH_HEAD_BYTES_MAX: usize = 1 + STREAM_BYTES_MAX + 2 + 2;

/// Streams whose batches a plan measures separately. Further ones count towards the last.
const TALLIES: usize = 32;

/// Size of the batch of one stream, or of several streams with the same checksum.
#[derive(Clone, Copy, Default)]
struct Tally {
    checksum: u32,
    readings: usize,
    bytes: usize,
}

/// Returns the end of the longest round whose batches have at most `room` bytes of readings each.
/// The round ends at `limit` at the latest.
pub(super) fn plan_round(
    flash: Driver<'_>,
    log: &Log,
    state: &State,
    room: usize,
    limit: u32,
) -> Result<u32, JournalError> {
    let mut tallies = [Tally::default(); TALLIES];
    let mut cursor = Cursor::new(log, state.tail..limit);
    let mut end = state.tail;
    while let Some(reading) = cursor.next(flash)? {
        let checksum = checksum(0, reading.stream.name());
        let [own @ .., shared] = &mut tallies;
        let found = own.iter_mut().find(|it| it.readings == 0 || it.checksum == checksum);
        let tally = found.unwrap_or(shared);
        let bytes = tally.bytes + MEMBER_HEAD_BYTES + reading.content_bytes();
        let mut readings = tally.readings + 1;
        if bytes > room || readings > BATCH_READINGS_MAX {
            break;
        }
        if reading.stream.split().1.is_some() {
            let is_alone = dating::time_ms(state, &reading) < TIME_MIN_MS;
            let fits = bytes + REPORT_BYTES <= room && fuel(readings, bytes) <= REPORT_FUEL_MAX;
            if !fits || is_alone && readings > 1 {
                break;
            }
            readings = if is_alone { BATCH_READINGS_MAX } else { readings };
        }
        *tally = Tally { checksum, readings, bytes };
        end = reading.record.end;
    }
    Ok(end)
}

/// Returns the fuel for a report whose encoded readings have `bytes`.
fn fuel(readings: usize, bytes: usize) -> u32 {
    estimate_fuel(readings, bytes.saturating_sub(readings * MEMBER_HEAD_BYTES))
}

/// Returns the last stream that the open round has delivered.
///
/// After damage to that stream, the round begins again, which repeats streams and skips none.
pub(super) fn last_delivered(
    flash: Driver<'_>,
    log: &Log,
    state: &State,
) -> Result<Option<Stream>, JournalError> {
    let Some(position) = state.delivered else { return Ok(None) };
    let reading = Cursor::new(log, position..position.saturating_add(1)).next(flash)?;
    Ok(reading.map(|reading| reading.stream).filter(|stream| !stream.is_unknown()))
}

/// The readings of one stream in the open round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    pub(super) stream: Stream,
    /// Position of the first reading.
    pub(super) first: u32,
    pub(super) readings: u16,
    /// Length of the encoded readings, in bytes.
    bytes: usize,
    /// Latest time of a reading.
    pub(super) newest_ms: u64,
    /// Declared fuel, if the readings are sent as a report.
    fuel: Option<u32>,
}

impl Batch {
    /// Returns the first undelivered batch of the open round.
    pub(super) fn find(
        flash: Driver<'_>,
        log: &Log,
        state: &State,
    ) -> Result<Option<Self>, JournalError> {
        let delivered = last_delivered(flash, log, state)?;
        let mut cursor = Cursor::new(log, state.tail..state.round_end);
        let mut found: Option<Self> = None;
        while let Some(reading) = cursor.next(flash)? {
            let stream = reading.stream;
            let first = reading.record.start;
            if delivered.is_some_and(|delivered| stream.name() <= delivered.name()) {
                continue;
            }
            let empty = Self { stream, first, readings: 0, bytes: 0, newest_ms: 0, fuel: None };
            let batch = found.get_or_insert(empty);
            match stream.name().cmp(batch.stream.name()) {
                Ordering::Greater => continue,
                Ordering::Less => *batch = empty,
                Ordering::Equal => {}
            }
            batch.readings = batch.readings.saturating_add(1);
            batch.bytes += MEMBER_HEAD_BYTES + reading.content_bytes();
            batch.newest_ms = batch.newest_ms.max(dating::time_ms(state, &reading));
        }
        if let Some(batch) = found.as_mut().filter(|batch| batch.stream.split().1.is_some()) {
            let estimate = fuel(batch.readings.into(), batch.bytes).min(REPORT_FUEL_MAX);
            batch.fuel =
                [estimate, REPORT_FUEL_MAX].get(usize::from(state.failed_reports)).copied();
        }
        Ok(found)
    }

    /// Length of the payload, in bytes, as the proof of work counts it.
    pub(super) fn content_bytes(&self) -> usize {
        let readings = if self.is_bare() { self.bytes - MEMBER_HEAD_BYTES } else { 2 + self.bytes };
        self.fuel.map_or(0, |_| REPORT_BYTES) + 1 + self.name().len() + 2 + readings
    }

    /// Writes the body: `head`, and a data payload or a report with the readings.
    pub(super) fn put_body(
        &self,
        flash: Driver<'_>,
        log: &Log,
        state: &State,
        head: &Head,
        out: &mut impl Sink,
    ) -> Result<(), JournalError> {
        let length = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes();
        head.put(out);
        out.put(&[self.fuel.map_or(Reading::KIND, |_| report::KIND)]);
        out.put(&length(self.content_bytes()));
        if let Some((fuel, agreement)) = self.fuel.zip(self.stream.split().1) {
            out.put(agreement);
            out.put(&fuel.to_le_bytes());
        }
        out.put(&length(self.name().len())[..1]);
        out.put(self.name());
        if self.is_bare() {
            out.put(&self.stream.content_type().0.to_le_bytes());
        } else {
            out.put(&ContentType::BATCH.0.to_le_bytes());
            out.put(&self.readings.to_le_bytes());
        }
        self.put_readings(flash, log, state, out)
    }

    fn put_readings(
        &self,
        flash: Driver<'_>,
        log: &Log,
        state: &State,
        out: &mut dyn Sink,
    ) -> Result<(), JournalError> {
        let mut cursor = Cursor::new(log, self.first..state.round_end);
        let mut bytes = 0;
        while let Some(reading) = cursor.next(flash)? {
            if reading.stream.name() == self.stream.name() {
                let length = u32::try_from(reading.content_bytes()).unwrap_or(u32::MAX);
                if !self.is_bare() {
                    out.put(&dating::time_ms(state, &reading).to_le_bytes());
                    out.put(&reading.stream.content_type().0.to_le_bytes());
                    out.put(&length.to_le_bytes());
                }
                reading.put_content(flash, log, out)?;
                bytes += MEMBER_HEAD_BYTES + reading.content_bytes();
            }
        }
        // A flash that reads differently each time must not cause a malformed batch.
        if bytes == self.bytes { Ok(()) } else { Err(JournalError::Flash) }
    }

    /// Whether the payload is one reading outside of a batch, which gets the time of its commit.
    const fn is_bare(&self) -> bool {
        self.fuel.is_some() && self.readings == 1 && self.newest_ms < TIME_MIN_MS
    }

    fn name(&self) -> &[u8] {
        if self.stream.is_unknown() { UNKNOWN_STREAM.as_bytes() } else { self.stream.split().0 }
    }
}
