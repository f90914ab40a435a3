//! Content of new readings: converts items to readings, and decodes them as a node will.
//!
//! Invariant: an item that passes the check reads back with its own time and content type.

use weft_api::{
    ClientError, NewReading,
    content::{
        Decoded,
        check::{TimeError, check_content, check_time},
        decode,
        series::{Declaration, DeclarationError},
    },
};
use weft_core::{
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{ContentType, Reading},
};
use weft_device::DraftError;
use weft_input::Item;
use weft_text::{
    argument::{CONTENT_TYPE, TIME},
    clock::CorrectedClock,
    format::date,
    measurement::guess,
};

use crate::Error;

/// Stream and content type of all readings of an input.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    pub stream: &'a str,
    /// `None`: detected for each reading.
    pub content_type: Option<ContentType>,
    pub clock: CorrectedClock,
    pub declaration: Declaration<'a>,
}

impl Destination<'_> {
    /// The time of the network.
    pub fn now(&self) -> Time {
        self.clock.now()
    }

    /// Converts an item. `now` dates an item without a time.
    pub fn reading(&self, item: &Item, now: Time) -> NewReading {
        let stream = self.stream.to_owned();
        // The check has refused an item that cannot be marked.
        let bytes = self.marked(item).unwrap_or_else(|_| item.bytes.clone());
        NewReading {
            stream,
            content_type: self.type_of(item),
            bytes,
            time: item.time.unwrap_or(now),
        }
    }

    /// The rows that a node makes of an item, without those that depend on the time of posting.
    /// Also returns whether these are all rows.
    pub fn timed_rows(&self, item: &Item) -> (Vec<Decoded>, bool) {
        let content_type = self.type_of(item);
        let rows_at = |ms| decode(self.stream, content_type, &item.bytes, ms);
        if let Some(time) = item.time {
            return (rows_at(time.as_millis()), true);
        }
        let now_ms = self.now().as_millis();
        let rows = rows_at(now_ms);
        let count = rows.len();
        let pairs = rows.into_iter().zip(rows_at(now_ms + 1));
        let timed: Vec<_> =
            pairs.filter_map(|(row, later)| (row.time == later.time).then_some(row)).collect();
        let is_all = timed.len() == count;
        (timed, is_all)
    }

    /// Refuses an item that cannot be posted, or that would read back differently.
    pub fn check(&self, item: &Item) -> Result<(), Error> {
        self.check_reading(item).map_err(|failure| failure.during(&item.place))
    }

    fn check_reading(&self, item: &Item) -> Result<(), Error> {
        let content_type = self.type_of(item);
        let bytes = &self.marked(item).map_err(Error::usage)?;
        let now = self.now();
        let actual = Reading { stream: self.stream, content_type, bytes }.content_bytes();
        if actual > PAYLOAD_BYTES_MAX {
            return Err(ClientError::from(DraftError::TooLong { actual }).into());
        }
        check_content(content_type, bytes, now).map_err(|error| {
            Error::usage(error)
                .next(format!("correct the content, or post its bytes with {CONTENT_TYPE:#}"))
        })?;
        for row in self.timed_rows(item).0 {
            check_time(Time::from_millis(row.time), now)
                .map_err(|error| implausible(row.time, error))?;
        }
        Ok(())
    }

    /// The declared paths that an item has.
    pub fn declared_in(&self, item: &Item) -> Vec<&str> {
        let rows = decode(self.stream, self.type_of(item), &item.bytes, self.now().as_millis());
        rows.iter().flat_map(|row| self.declaration.found_in(row)).collect()
    }

    /// The content with its series mark. An input can have rows without the declared members.
    fn marked(&self, item: &Item) -> Result<Vec<u8>, DeclarationError> {
        let mut bytes = item.bytes.clone();
        match self.declaration.mark(self.stream, self.type_of(item), &mut bytes, PAYLOAD_BYTES_MAX)
        {
            Ok(()) | Err(DeclarationError::Absent) => Ok(bytes),
            Err(error) => Err(error),
        }
    }

    fn type_of(&self, item: &Item) -> ContentType {
        self.content_type.unwrap_or_else(|| guess(&item.bytes))
    }
}

fn implausible(time_ms: u64, error: TimeError) -> Error {
    let next = match error {
        TimeError::Ahead => {
            "check the clock of the logger, and the zone and format of the time (2026123121 is \
 year-first)"
                .to_owned()
        }
        _ => format!("correct or remove the line, or leave out {TIME} to use the time of posting"),
    };
    Error::usage(format!("{error} ({}), so nodes would replace it", date(time_ms))).next(next)
}
