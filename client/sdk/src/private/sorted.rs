//! Sorted readings: the opened readings of one query, which leave by time and page by page.

use std::{env, io};

use weft_api::{FinalReading, TimePage};
use weft_core::address::Address;
use weft_input::sorter::{Sorter, decoded_bytes};

use crate::Error;

/// Readings of equal times keep the order of their addition.
pub(crate) struct SortedReadings {
    /// The account that signs the stream.
    pub(crate) issuer: String,
    /// `None` for bought readings.
    pub(crate) device: Option<Address>,
    sorter: Sorter<u64, FinalReading>,
    count: usize,
}

impl SortedReadings {
    pub(crate) fn new(issuer: String) -> Self {
        Self { issuer, device: None, sorter: Sorter::new(env::temp_dir()), count: 0 }
    }

    pub(crate) fn push(&mut self, reading: FinalReading) -> Result<(), Error> {
        let bytes = decoded_bytes(&reading.decoded);
        self.count += 1;
        self.sorter.push(reading.decoded.time, reading, bytes).map_err(|error| failure(&error))
    }

    /// Number of the remaining readings.
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    /// The time of the next reading, in ms.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.sorter.peek().copied()
    }

    /// Frees most memory and files, because each stream of a pattern has its own readings.
    pub(crate) fn compact(&mut self) -> Result<(), Error> {
        self.sorter.compact().map_err(|error| failure(&error))
    }

    /// Removes up to `limit` readings.
    pub(crate) fn next_page(&mut self, limit: usize) -> Result<TimePage, Error> {
        let mut page = TimePage::complete(self.issuer.clone(), Vec::new());
        while page.readings.len() < limit
            && let Some(reading) = self.sorter.pop().map_err(|error| failure(&error))?
        {
            page.readings.push(reading);
            self.count -= 1;
        }
        page.more = self.count > 0;
        Ok(page)
    }
}

fn failure(error: &io::Error) -> Error {
    Error::failed(format!("cannot sort the readings in {}: {error}", env::temp_dir().display()))
        .next("free disk space there, select another folder with TMPDIR, or a shorter range")
}
