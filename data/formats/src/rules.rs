//! Versions of the decoding rules. Tables and time indexes record the version that wrote them.
//!
//! Invariant: the results of a released version never change.

use weft_core::{
    time::Time,
    tx::{ContentType, Data},
};

use crate::{CommitClock, Decoded, RowKey, rows::split};

/// Version of the decoding rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Rules {
    /// Numbers, objects and SenML. Any other content is text.
    V1 = 1,
    /// Adds arrays, forms, line protocol, numbers in quotes, units outside of SenML and C strings.
    V2 = 2,
    /// Corrects points whose measurement has `/`, `=` or a bracket, and takes no name of a machine
    /// as a unit. The row keys are those of version 2.
    V3 = 3,
}

impl Rules {
    /// The version of the functions at the root of this package.
    pub const LATEST: Self = Self::V3;

    /// The version with this number, if this package has that version.
    pub fn from_number(number: u16) -> Option<Self> {
        [Self::V1, Self::V2, Self::V3].into_iter().find(|rules| rules.number() == number)
    }

    /// Number of the version.
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// As [`crate::decode`], under these rules.
    pub fn decode(
        self,
        stream: &str,
        content_type: ContentType,
        bytes: &[u8],
        time_ms: u64,
    ) -> Vec<Decoded> {
        let time = Time::from_millis(time_ms);
        split(self, content_type, bytes, time, |time| time, |row| Decoded::new(self, stream, &row))
    }

    /// As [`crate::decode_final`], under these rules.
    pub fn decode_final(
        self,
        data: &Data,
        time: Time,
        clock: CommitClock<'_>,
    ) -> Option<Vec<Decoded>> {
        let Data { stream, content_type, bytes } = data;
        clock.apply(|correct| {
            split(self, *content_type, bytes, time, correct, |row| {
                Decoded::new(self, stream.as_str(), &row)
            })
        })
    }

    /// As [`crate::final_keys`], under these rules.
    pub fn final_keys(
        self,
        data: &Data,
        time: Time,
        clock: CommitClock<'_>,
    ) -> Option<Vec<RowKey>> {
        clock.apply(|correct| {
            split(self, data.content_type, &data.bytes, time, correct, |row| row.key)
        })
    }
}
