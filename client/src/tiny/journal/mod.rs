//! Journal: keeps the readings of a device in flash until the ledger has applied them.
//!
//! [`Journal::record`] stores a reading unsigned. [`Journal::next_message`] signs the oldest
//! readings as one batch, and [`Journal::handle_answer`] frees them when a delivery receipt shows
//! that the batch is applied. The journal needs no memory between two calls, so the device may
//! sleep or lose power at each point. The state also has the last payment in each direction.
//!
//! [`Journal::sync`] makes these calls in steps, over a [`GatewayLink`] of the firmware.
//!
//! ```text
//! pages 0 and 1   log of states      state.rs        both: log.rs, cell.rs
//! other pages     log of readings    readings.rs
//! ```
//!
//! Invariants: a recorded reading is erased only after the final receipt of its batch. A batch
//! keeps its bytes and its sequence until that receipt.
//!
//! Left out on purpose: sockets and timers, which belong to the firmware, and overwriting old
//! readings, because a full journal refuses new ones instead.
//!
//! ```
//! use weft_client::tiny::journal::{
//!     Journal, JournalError, JournalFlash, Progress, Sender, buffer_bytes,
//! };
//! use weft_core::keys::{Scheme, SeedKey};
//!
//! /// Delivers all readings. `post` returns the final receipt of a message.
//! fn deliver(
//!     journal: &mut Journal<impl JournalFlash>,
//!     sender: &Sender<SeedKey>,
//!     mut post: impl FnMut(&[u8]) -> Option<Vec<u8>>,
//! ) -> Result<(), JournalError> {
//!     let mut out = [0; buffer_bytes(Scheme::MlDsa44, 96, 4)];
//!     while let Some(message) = journal.next_message(sender, &mut out)? {
//!         let Some(receipt) = post(&out[..message.bytes]) else { break };
//!         if journal.handle_answer(sender, &receipt)? != Progress::Applied {
//!             break;
//!         }
//!     }
//!     Ok(())
//! }
//! ```

mod batch;
mod cell;
mod dating;
mod delivery;
mod error;
mod flash;
mod http_date;
mod log;
mod payments;
mod readings;
mod receipt;
mod sender;
mod state;
mod sync;

pub use delivery::{Progress, buffer_bytes};
pub use error::JournalError;
pub use flash::{
    Geometry, JournalFlash, PAGE_BYTES_MAX, PAGE_BYTES_MIN, PAGES_MIN, WRITE_BYTES_MAX,
};
pub use payments::{PaymentFailure, PaymentProgress};
pub use receipt::Refusal;
pub use sender::Sender;
pub use sync::{ANSWER_BYTES, DATE_BYTES, GatewayLink, Response, SyncError, SyncStep};

use weft_core::{
    digest::BodyId,
    time::{Span, Time},
    tx::{ContentType, Reading},
};

use self::{
    cell::CELL_BYTES,
    dating::TIME_MIN_MS,
    flash::Layout,
    log::Log,
    readings::{Cursor, Stream, TIME_LIMIT_MS},
    state::{KnownTime, State, StateLog},
    sync::SyncState,
};
use super::SealError;

/// Longest content of a reading, in bytes. Pages below 2 KiB allow less.
pub const READING_BYTES_MAX: usize = 1024;
/// Most readings in a message. Further ones follow in the next message.
pub const BATCH_READINGS_MAX: usize = 256;
/// Longest message, in bytes, which is the limit of a gateway.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024;
/// Stream of readings whose own stream name is lost through damage of the flash.
pub const UNKNOWN_STREAM: &str = "journal/unknown";

const STATE_PAGES: u16 = 2;

/// Readings in flash, with the state of their delivery.
#[derive(Debug)]
#[non_exhaustive]
pub struct Journal<F> {
    flash: F,
    readings: Log,
    states: StateLog,
    /// Equals the last state that was written without an error.
    state: State,
    /// Times that the present batch was returned; `None` if it is older than this start.
    tries: Option<u8>,
    /// Whether two records have the sequence of the last order. Unknown after a start.
    is_order_copied: bool,
    /// Whether the time was set since this start, the last round and the end of the last sync.
    is_time_fresh: bool,
    sync: SyncState,
}

/// Fill level of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// Readings that are not delivered.
    pub readings: usize,
    /// Flash for further readings, in bytes. Each 11 bytes of a record take 16, and a record has 7
    /// bytes more than its reading.
    pub free_bytes: usize,
    /// Unreadable flash among the undelivered readings, in bytes. The cause is a power cut during
    /// [`Journal::record`], or damage that has destroyed a reading.
    pub damaged_bytes: usize,
}

impl<F: JournalFlash> Journal<F> {
    /// Reads the journal in `flash`, and writes nothing. A flash without a journal counts as empty,
    /// and its content is erased page by page.
    pub fn open(mut flash: F) -> Result<Self, JournalError> {
        let layout = Layout::new(flash.geometry())?;
        let [states, mut readings] = Log::open_both(&mut flash, layout)?;
        let (states, state) = StateLog::open(&mut flash, states)?;
        // A new reading at a position that the state refers to would count as sent, or as dated.
        readings.skip_to(state.fixed_end())?;
        Ok(Self {
            flash,
            readings,
            states,
            state,
            tries: None,
            is_order_copied: false,
            is_time_fresh: false,
            sync: SyncState::default(),
        })
    }

    /// Stores a reading, which survives a power cut once the call has returned.
    ///
    /// A device without a clock passes the ms of a counter as `time`, and later calls
    /// [`Self::set_time`]. A reading with [`Time::ZERO`] gets the time of its delivery.
    pub fn record(&mut self, reading: &Reading<'_>, time: Time) -> Result<(), JournalError> {
        self.store(reading, time, None)
    }

    /// As [`Self::record`], for a reading that is also an event of `agreement`.
    ///
    /// The journal estimates the fuel. After the outcome `module_failed` it declares the maximum,
    /// and then sends a plain reading. A report without a time has a message of its own, because
    /// the ledger gives no time to the readings of a batch.
    pub fn report(
        &mut self,
        agreement: &BodyId,
        reading: &Reading<'_>,
        time: Time,
    ) -> Result<(), JournalError> {
        self.store(reading, time, Some(agreement))
    }

    fn store(
        &mut self,
        reading: &Reading<'_>,
        time: Time,
        agreement: Option<&BodyId>,
    ) -> Result<(), JournalError> {
        Reading { bytes: &[], content_type: ContentType::RAW, ..*reading }
            .check()
            .map_err(SealError::Shape)?;
        if reading.content_type >= ContentType::SEALED_BATCH {
            return Err(JournalError::ContentType(reading.content_type.0));
        }
        let stream = Stream::new(reading, agreement);
        let limit = readings::content_limit(&self.readings, &stream);
        if reading.bytes.len() > limit {
            return Err(JournalError::TooLong { limit, actual: reading.bytes.len() });
        }
        if time.as_millis() >= TIME_LIMIT_MS {
            return Err(JournalError::Time(time.as_millis()));
        }
        loop {
            let flash = &mut self.flash;
            let keep = self.state.tail;
            let written = self.readings.write_with_retries(&mut |log| {
                readings::append(flash, log, keep, &stream, reading.bytes, time.as_millis())
            });
            match written {
                Err(JournalError::Full) if self.free_empty_pages()? => {}
                result => return result,
            }
        }
    }

    /// Dates the readings that were recorded with a counter, which shows `counter` at `now`.
    ///
    /// Call it before [`Self::next_message`], because a message never changes. Times between two
    /// calls are interpolated, and a call also dates later readings until the counter restarts. The
    /// counter may wrap at 32 bits. The call fails with [`JournalError::Full`] while the readings
    /// of three datings are undelivered; a call makes one, and more after a restart or a wrap.
    pub fn set_time(&mut self, counter: Span, now: Time) -> Result<(), JournalError> {
        let counter_ms = counter.as_millis();
        let now_ms = now.as_millis();
        if counter_ms >= TIME_MIN_MS {
            return Err(JournalError::Time(counter_ms));
        }
        if !(TIME_MIN_MS..TIME_LIMIT_MS).contains(&now_ms) {
            return Err(JournalError::Time(now_ms));
        }
        let mut state = self.state;
        let now = KnownTime { position: self.readings.end(), counter_ms, time_ms: now_ms };
        dating::date_until(&mut self.flash, &self.readings, &mut state, now)?;
        if state != self.state {
            self.save(&state)?;
        }
        self.is_time_fresh = true;
        Ok(())
    }

    /// Returns the fill level. The call reads all undelivered readings.
    pub fn status(&mut self) -> Result<Status, JournalError> {
        let log = &self.readings;
        let state = &self.state;
        let delivered = batch::last_delivered(&mut self.flash, log, state)?;
        let mut cursor = Cursor::new(log, state.tail..log.end());
        let mut readings = 0;
        while let Some(reading) = cursor.next(&mut self.flash)? {
            let is_delivered = reading.record.start < state.round_end
                && delivered.is_some_and(|last| reading.stream.name() <= last.name());
            readings += usize::from(!is_delivered);
        }
        Ok(Status {
            readings,
            free_bytes: log.room(state.tail) as usize * CELL_BYTES,
            damaged_bytes: cursor.damaged_cells as usize * CELL_BYTES,
        })
    }

    /// Counts the pages that were skipped or have lost a header at their last use. A power cut
    /// can add one until its page is used again; a count that stays shows wear.
    pub fn worn_pages(&mut self) -> Result<u32, JournalError> {
        let of_states = self.states.log.count_worn_pages(&mut self.flash)?;
        Ok(of_states + self.readings.count_worn_pages(&mut self.flash)?)
    }

    /// Not inlined, so that the cursor is not on the stack during a signature.
    #[inline(never)]
    fn has_readings_before(&mut self, end: u32) -> Result<bool, JournalError> {
        Ok(Cursor::new(&self.readings, self.state.tail..end).next(&mut self.flash)?.is_some())
    }

    /// Frees the oldest pages if they hold no undelivered reading. Returns whether it did.
    fn free_empty_pages(&mut self) -> Result<bool, JournalError> {
        let log = &self.readings;
        let mut state = self.state;
        let oldest = Cursor::new(log, state.tail..log.end()).next(&mut self.flash)?;
        let page = log.page_start(oldest.map_or(log.end(), |reading| reading.record.start));
        if page <= state.tail {
            return Ok(false);
        }
        state.advance(page);
        self.save(&state).map(|()| true)
    }

    fn save(&mut self, state: &State) -> Result<(), JournalError> {
        self.states.save(&mut self.flash, state, &mut self.readings, self.state.tail)?;
        self.state = *state;
        Ok(())
    }
}

#[cfg(all(test, feature = "alloc"))]
mod tests;
