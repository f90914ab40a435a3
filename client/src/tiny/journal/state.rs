//! Delivery state: the undelivered readings, the open round and the next sequence, as one record.
//!
//! A *round* is a range of readings that is fixed before its first message is sent. Each of its
//! streams makes one message, in the order of the names. A record is a list of LEB128 numbers, and
//! omits the zeros at its end:
//!
//! ```text
//! state    flags | sequence | tail | round end - tail | delivered - tail + 1, or 0 | 3 datings
//!          | number and sequence of the last order | commit and leaf of the last accepted payment
//!          | known time | 3 rates
//! dating   end - tail | end - start | offset in ms
//! known    position - tail | counter in ms | time in ms
//! rate     2 * (rate XOR 2^24), plus 1 if the dating is spread
//! ```
//!
//! Format 1 ends before the known time, so its datings have the rate 1.
//!
//! Invariant: the newest readable record holds, and its page is never erased. An older record
//! frees no more readings than a newer one.

use weft_core::codec::{Sink as _, SliceSink};

use super::{
    JournalError,
    cell::Kind,
    log::{Driver, Log},
    readings::TIME_LIMIT_MS,
};

/// Number of datings that can wait for the delivery of their readings.
pub(super) const DATINGS_MAX: usize = 3;

/// Failures of a report after which its readings are sent as plain ones.
pub(super) const FAILED_REPORTS_MAX: u8 = 2;

/// Rate of a counter without drift.
pub(super) const RATE_ONE: u32 = 1 << 24;

const FIELDS: usize = 5 + 3 * DATINGS_MAX + 4 + 3 + DATINGS_MAX;
/// Longest record, in bytes: 5 for a position, a leaf or a rate, 6 for a counter, 7 for an offset
/// or a time, and 10 for other numbers. With the smallest pages, the nine distances take 3 bytes
/// each, so a record fits each page.
const RECORD_BYTES_MAX: usize =
    1 + 10 + 3 * 5 + DATINGS_MAX * (3 * 5 + 7) + (3 * 10 + 5) + (5 + 6 + 7);
const REGISTERED: u64 = 1;
const CONFIRMED: u64 = 2;
/// Unit of the two bits of the flags that count failed reports.
const FAILED_REPORT: u64 = 4;

/// Converts the counter values of a range of readings to times. An unused one is all zero.
///
/// Packed, as [`KnownTime`], because existing firmware reserves 320 bytes for a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C, packed)]
pub(super) struct Dating {
    pub(super) start: u32,
    pub(super) end: u32,
    /// Time at the counter value 0. If the dating is spread, the time at `start`.
    pub(super) offset_ms: u64,
    /// The ms per [`RATE_ONE`] ms of the counter. If the dating is spread, the ms per cell.
    pub(super) rate: u32,
    /// Whether the times are estimated from the positions of the readings.
    pub(super) is_spread: bool,
}

/// A value of the counter with its time, for the readings from `position` on. All zero if unset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C, packed(4))]
pub(super) struct KnownTime {
    pub(super) position: u32,
    pub(super) counter_ms: u64,
    pub(super) time_ms: u64,
}

impl KnownTime {
    pub(super) const fn is_set(self) -> bool {
        self.time_ms > 0
    }
}

/// Delivery state. Positions are those of the log of readings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    /// Whether the registration has had a final answer.
    pub(super) is_registered: bool,
    /// Whether the ledger has applied a message since the journal chose its range of sequences.
    pub(super) is_confirmed: bool,
    /// Sequence of the present or next message; 0 before the first round.
    pub(super) sequence: u64,
    /// All readings before this position are delivered.
    pub(super) tail: u32,
    /// End of the open round, which begins at `tail`. Equals `tail` without a round.
    pub(super) round_end: u32,
    /// A reading of the last stream that the open round has delivered.
    pub(super) delivered: Option<u32>,
    pub(super) datings: [Dating; DATINGS_MAX],
    pub(super) known_time: KnownTime,
    /// Times that the present batch has had too little fuel.
    pub(super) failed_reports: u8,
    /// Number of the last payment order, and the only sequence that this number ever has.
    pub(super) order_number: u64,
    pub(super) order_sequence: u64,
    /// Commit and leaf of the last accepted payment.
    pub(super) accepted: (u64, u32),
}

impl State {
    pub(super) const fn has_round(&self) -> bool {
        self.round_end > self.tail
    }

    /// The first sequence above those of the present message and of the last order.
    pub(super) fn following_sequence(&self) -> u64 {
        self.sequence.max(self.order_sequence).saturating_add(1)
    }

    /// End of the readings whose times no longer change.
    pub(super) fn fixed_end(&self) -> u32 {
        let end = self.round_end.max(self.known_time.position);
        self.datings.iter().map(|dating| dating.end).fold(end, u32::max)
    }

    pub(super) fn free_datings(&self) -> usize {
        self.datings.iter().filter(|dating| dating.end == 0).count()
    }

    /// Adds a dating, unless it is empty or all are in use.
    pub(super) fn add_dating(&mut self, dating: Dating) {
        if dating.start < dating.end
            && let Some(free) = self.datings.iter_mut().find(|it| it.end == 0)
        {
            *free = dating;
        }
    }

    /// Frees the cells before `tail`. Closes the round if it ends there.
    pub(super) fn advance(&mut self, tail: u32) {
        self.tail = tail;
        self.round_end = self.round_end.max(tail);
        self.delivered = self.delivered.filter(|position| *position >= tail);
        for dating in self.datings.iter_mut().filter(|dating| dating.end <= tail) {
            *dating = Dating::default();
        }
    }

    fn encode(&self) -> ([u8; RECORD_BYTES_MAX], usize) {
        let flags = u64::from(self.is_registered) * REGISTERED
            + u64::from(self.is_confirmed) * CONFIRMED
            + u64::from(self.failed_reports) * FAILED_REPORT;
        let relative = |position: u32| u64::from(position.saturating_sub(self.tail));
        let delivered = self.delivered.map_or(0, |position| relative(position) + 1);
        let mut bytes = [0; RECORD_BYTES_MAX];
        let out = &mut SliceSink::new(&mut bytes);
        put(out, &[flags, self.sequence, self.tail.into(), relative(self.round_end), delivered]);
        for dating in &self.datings {
            put(out, &[relative(dating.end), (dating.end - dating.start).into(), dating.offset_ms]);
        }
        let (commit, leaf) = self.accepted;
        put(out, &[self.order_number, self.order_sequence, commit, leaf.into()]);
        let known = self.known_time;
        put(out, &[relative(known.position), known.counter_ms, known.time_ms]);
        for dating in &self.datings {
            let rate = 2 * u64::from(dating.rate ^ RATE_ONE) + u64::from(dating.is_spread);
            put(out, &[if dating.end == 0 { 0 } else { rate }]);
        }
        (bytes, bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = [0_u64; FIELDS];
        let mut index = 0;
        let mut shift = 0;
        for byte in bytes {
            *fields.get_mut(index)? |= u64::from(byte & 0x7f).checked_shl(shift)?;
            (index, shift) = if byte & 0x80 == 0 { (index + 1, 0) } else { (index, shift + 7) };
        }
        let [flags, sequence, tail, round, delivered, rest @ ..] = fields;
        let rates = rest.last_chunk::<DATINGS_MAX>()?;
        let [rest @ .., position, counter_ms, time_ms, _, _, _] = rest;
        if counter_ms.max(time_ms) >= TIME_LIMIT_MS {
            return None;
        }
        let [rest @ .., order_number, order_sequence, commit, leaf] = rest;
        let absolute = |distance: u64| u32::try_from(tail.checked_add(distance)?).ok();
        let mut datings = [Dating::default(); DATINGS_MAX];
        let stored = rest.as_chunks().0.iter().zip(rates);
        for (dating, (&[end, cells, offset_ms], rate)) in datings.iter_mut().zip(stored) {
            if end > 0 {
                let end = absolute(end)?;
                *dating = Dating {
                    start: end.checked_sub(cells.try_into().ok()?)?,
                    end,
                    offset_ms,
                    rate: u32::try_from(rate / 2).ok()? ^ RATE_ONE,
                    is_spread: rate % 2 == 1,
                };
            }
        }
        Some(Self {
            is_registered: flags & REGISTERED != 0,
            is_confirmed: flags & CONFIRMED != 0,
            sequence,
            tail: absolute(0)?,
            round_end: absolute(round)?,
            delivered: if delivered > 0 { Some(absolute(delivered - 1)?) } else { None },
            datings,
            known_time: KnownTime { position: absolute(position)?, counter_ms, time_ms },
            failed_reports: (flags / FAILED_REPORT % 4).to_le_bytes()[0],
            order_number,
            order_sequence,
            accepted: (commit, leaf.try_into().ok()?),
        })
    }
}

/// Writes numbers as LEB128.
fn put(out: &mut SliceSink<'_>, numbers: &[u64]) {
    for mut number in numbers.iter().copied() {
        while number >= 0x80 {
            out.put(&[number.to_le_bytes()[0] | 0x80]);
            number >>= 7;
        }
        out.put(&[number.to_le_bytes()[0]]);
    }
}

/// Log of states. Its pages are apart from the readings, so that a full journal can deliver.
#[derive(Debug)]
pub(super) struct StateLog {
    pub(super) log: Log,
    /// Position of the newest record that is known to be complete.
    newest: u32,
}

impl StateLog {
    /// Returns the log and its newest readable state.
    pub(super) fn open(flash: Driver<'_>, log: Log) -> Result<(Self, State), JournalError> {
        for position in (log.start()..log.end()).rev() {
            let Some(record) = log.record(flash, position, Kind::State)? else { continue };
            let mut bytes = [0; RECORD_BYTES_MAX];
            log.copy(flash, &record, 0, &mut SliceSink::new(&mut bytes))?;
            let state = bytes.get(..record.bytes).and_then(State::decode);
            return Ok((Self { log, newest: position }, state.ok_or(JournalError::Format)?));
        }
        Ok((Self { newest: log.end(), log }, State::default()))
    }

    /// Writes `state`. If that fails twice, a page of `readings` before `keep` replaces a worn one.
    pub(super) fn save(
        &mut self,
        flash: Driver<'_>,
        state: &State,
        readings: &mut Log,
        keep: u32,
    ) -> Result<(), JournalError> {
        if (0..2).any(|_| self.write(flash, state).is_ok()) {
            return Ok(());
        }
        self.log.borrow_page(flash, self.newest, readings, keep)?;
        // No delivery would make room in this log, so it never counts as full.
        self.write(flash, state).map_err(|_| JournalError::Flash)
    }

    fn write(&mut self, flash: Driver<'_>, state: &State) -> Result<(), JournalError> {
        let (bytes, length) = state.encode();
        let record = bytes.get(..length).unwrap_or_default();
        let cells = self.log.cells(length);
        let newest = self.newest;
        let mut start = 0;
        self.log.write_with_retries(&mut |log| {
            start = match log.make_room(flash, cells, newest) {
                // Interrupted writes have filled the page after that of the newest state.
                Err(JournalError::Full) if newest < log.page_start(log.end().saturating_sub(1)) => {
                    log.drop_page();
                    log.make_room(flash, cells, newest)?
                }
                start => start?,
            };
            log.append(flash, start, Kind::State, record, &[])
        })?;
        self.newest = start;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn longest_state_fits_its_record() {
        let time_ms = TIME_LIMIT_MS - 1;
        let dating =
            Dating { start: 0, end: u32::MAX, offset_ms: time_ms, rate: u32::MAX, is_spread: true };
        let state = State {
            is_registered: true,
            is_confirmed: true,
            sequence: u64::MAX,
            tail: 1 << 30,
            round_end: u32::MAX,
            delivered: Some(u32::MAX - 1),
            datings: [dating; DATINGS_MAX],
            known_time: KnownTime { position: u32::MAX, counter_ms: 1 << 40, time_ms },
            failed_reports: FAILED_REPORTS_MAX,
            order_number: u64::MAX,
            order_sequence: u64::MAX - 1,
            accepted: (u64::MAX - 2, u32::MAX),
        };
        let (bytes, length) = state.encode();
        assert_eq!((length, State::decode(&bytes)), (RECORD_BYTES_MAX, Some(state)));
    }

    proptest! {
        #[test]
        fn decoded_state_has_its_round_after_its_tail(bytes: Vec<u8>) {
            prop_assert!(State::decode(&bytes).is_none_or(|state| state.tail <= state.round_end));
        }
    }
}
