//! A single reading of a proven batch.

use std::path::Path;

use serde::Serialize;
use weft_api::content::foreign;
use weft_core::{
    codec::Decode as _,
    market::batch::Reading,
    tx::{Data, Payload},
};
use weft_sealed::access::{FleetReading, ProvenReading};
use weft_text::format::{date, text_or_hex};

use crate::failure::{Exit, Failure};

/// A reading with its index in the batch.
#[derive(Serialize)]
pub(super) struct BatchReading {
    place: usize,
    /// Stream of the device, for a reading of a fleet chunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<String>,
    /// Time of the reading, in ms since 1970; 0 = unknown.
    time: u64,
    content_type: u16,
    /// Content, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Content in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
}

impl BatchReading {
    /// The reading at index `place` of a batch.
    pub(super) fn of(payload: &Payload, place: usize) -> Result<Self, Failure> {
        let chunk = payload.reading().and_then(Data::batch).ok_or_else(|| {
            let cause = "the proof contains no batch of readings";
            Failure::usage(cause).next("omit --reading to show the content")
        })?;
        let count = chunk.readings().len();
        let Some(reading) = chunk.readings().get(place) else {
            let cause = format!("no reading with index {place}: the batch has {count} readings");
            return Err(Failure::usage(cause).next(format!("use an index from 0 to {}", count - 1)));
        };
        Ok(Self::new(place, None, reading))
    }

    /// The reading in `file`, if its path leads to the sealed batch in `payload`.
    pub(super) fn load(payload: &Payload, file: &Path) -> Result<Self, Failure> {
        let name = file.display();
        let bytes = weft_durable::read_file(file)
            .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
        let proven = bytes.strip_prefix(ProvenReading::FILE_HEADER).map(ProvenReading::from_bytes);
        let Some(Ok(proven)) = proven else {
            return Err(Failure::usage(format!("{name} is not a file of `weft proof --path`")));
        };
        if !payload.reading().and_then(Data::sealed_batch).is_some_and(|one| proven.is_in(&one)) {
            let cause = format!("the reading in {name} is not part of the proven transaction");
            return Err(Failure::new(Exit::NotProven, cause).next("create both files again"));
        }
        Ok(match FleetReading::parse(&proven.reading) {
            Some(one) => Self::new(proven.item.into(), Some(one.stream.to_string()), &one.reading),
            None => Self::new(proven.item.into(), None, &proven.reading),
        })
    }

    fn new(place: usize, stream: Option<String>, reading: &Reading) -> Self {
        let (text, data) = text_or_hex(&reading.bytes);
        let time = reading.time.as_millis();
        let content_type = reading.content_type.0;
        Self { place, stream, time, content_type, text, data }
    }

    /// The line that describes the reading.
    pub(super) fn line(&self) -> String {
        let text = self.text.as_ref().or(self.data.as_ref()).map_or("", String::as_str);
        let stream = self.stream.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
        format!("reading {:<4} {stream}{} ({})\n", self.place, foreign::line(text), date(self.time))
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{
        codec::Encode as _,
        market::batch::{Chunk, Reading},
        time::Time,
        tx::{ContentType, StreamName},
    };

    use super::*;

    fn payload(content_type: ContentType, bytes: Vec<u8>) -> Payload {
        let stream = StreamName::parse("a/b").unwrap();
        Payload::Data(Data { stream, content_type, bytes: bytes.into() })
    }

    #[test]
    fn selects_a_reading_by_its_index() {
        let reading = |ms, text: &str| Reading {
            time: Time::from_millis(ms),
            content_type: ContentType::TEXT,
            bytes: text.into(),
        };
        let chunk = Chunk::new(vec![reading(1, "a"), reading(2, "b")]).unwrap();
        let batch = payload(ContentType::BATCH, chunk.to_bytes());
        let one = BatchReading::of(&batch, 1).ok().unwrap();
        assert_eq!((one.time, one.text.as_deref()), (2, Some("b")));
        let cause = BatchReading::of(&batch, 2).err().unwrap();
        assert!(cause.cause().contains("2 readings"), "{}", cause.cause());
        let alone = payload(ContentType::TEXT, b"a".to_vec());
        assert!(BatchReading::of(&alone, 0).err().unwrap().next_step().is_some());
    }
}
