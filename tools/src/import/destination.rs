//! Destination of an import: converts items to readings, and decodes them as a node will.
//!
//! Invariant: an item that passes the check reads back with its own time and content type.

use weft_client::{
    DraftError,
    host::{
        ClientError, NewReading,
        content::{
            Decoded,
            check::{TimeError, check_content, check_time},
            decode,
        },
    },
};
use weft_core::{
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{ContentType, Reading},
};
use weft_sdk::{clock::CorrectedClock, text::date};

use super::{entry::Item, guess};
use crate::failure::Failure;

/// Stream and content type of all readings of a command.
#[derive(Clone, Copy)]
pub(crate) struct Destination<'a> {
    pub(crate) stream: &'a str,
    /// `None`: detected for each reading.
    pub(crate) content_type: Option<ContentType>,
    pub(crate) clock: CorrectedClock,
}

impl Destination<'_> {
    /// The time of the network.
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// Converts an item. `now` dates an item without a time.
    pub(crate) fn reading(&self, item: &Item, now: Time) -> NewReading {
        let (stream, bytes) = (self.stream.to_owned(), item.bytes.clone());
        NewReading {
            stream,
            content_type: self.type_of(item),
            bytes,
            time: item.time.unwrap_or(now),
        }
    }

    /// The rows that a node makes of an item, without those that depend on the time of posting.
    /// Also returns whether these are all rows.
    pub(crate) fn timed_rows(&self, item: &Item) -> (Vec<Decoded>, bool) {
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
    pub(crate) fn check(&self, item: &Item) -> Result<(), Failure> {
        self.check_reading(item).map_err(|failure| failure.during(&item.place))
    }

    fn check_reading(&self, item: &Item) -> Result<(), Failure> {
        let (content_type, bytes, now) = (self.type_of(item), &item.bytes, self.now());
        let actual = Reading { stream: self.stream, content_type, bytes }.content_bytes();
        if actual > PAYLOAD_BYTES_MAX {
            return Err(ClientError::from(DraftError::TooLong { actual }).into());
        }
        check_content(content_type, bytes, now).map_err(|error| {
            Failure::usage(error)
                .next("correct the content, or post its bytes with --content-type raw")
        })?;
        for row in self.timed_rows(item).0 {
            check_time(Time::from_millis(row.time), now)
                .map_err(|error| implausible(row.time, error))?;
        }
        Ok(())
    }

    fn type_of(&self, item: &Item) -> ContentType {
        self.content_type.unwrap_or_else(|| guess(&item.bytes))
    }
}

fn implausible(time_ms: u64, error: TimeError) -> Failure {
    let next = match error {
        TimeError::Ahead => {
            "check the logger's clock, --zone and --time-format (2026123121 is year-first)"
        }
        _ => "correct or remove the line, or leave out --time to use the time of posting",
    };
    Failure::usage(format!("{error} ({}), so nodes would replace it", date(time_ms))).next(next)
}
