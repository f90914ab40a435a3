//! Output format of a reading: one JSON line, or one row of a CSV file.

use serde::Serialize;
use weft_client::host::content::foreign;
use weft_core::{market::batch::Reading, tx::ContentType};
use weft_sdk::text::hex;

use crate::output::text_or_hex;

/// Reading with its position in the stream. The names of the fields are part of the interface.
#[derive(Debug, Serialize)]
pub(super) struct ReadingRow {
    /// Name of the stream.
    stream: String,
    /// Sequence of the chunk.
    chunk: u64,
    /// Position in the chunk, from 0.
    place: usize,
    /// Time of the measurement, in ms since the Unix epoch.
    time: u64,
    /// Name or number of the content type.
    content_type: String,
    /// Content, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Other content, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// Body that contains the chunk's batch, for `weft proof`.
    batch: String,
    /// Total number of ticks paid, including this chunk; absent for a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    ticks: Option<u32>,
    /// Whether the committee's proof of the batch was verified; absent for a sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    proved: Option<bool>,
    /// Random bytes that end the chunk, in hexadecimal, for `weft agree evidence`; only at place 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    blinding: Option<String>,
}

impl ReadingRow {
    /// Column names of [`Self::columns`].
    pub(super) const COLUMNS: [&'static str; 6] =
        ["time", "stream", "chunk", "place", "content_type", "value"];

    /// Creates the row of a sample reading at `place` in `chunk`.
    pub(super) fn new(
        stream: &str,
        chunk: u64,
        place: usize,
        reading: &Reading,
        batch: String,
    ) -> Self {
        let ContentType(number) = reading.content_type;
        let name = reading.content_type.name();
        let (text, data) = text_or_hex(&reading.bytes);
        Self {
            stream: stream.to_owned(),
            chunk,
            place,
            time: reading.time.as_millis(),
            content_type: name.map_or_else(|| number.to_string(), str::to_owned),
            text,
            data,
            batch,
            ticks: None,
            proved: None,
            blinding: None,
        }
    }

    /// Adds the fields of a bought reading.
    pub(super) fn with_payment(self, ticks: u32, proved: bool) -> Self {
        Self { ticks: Some(ticks), proved: Some(proved), ..self }
    }

    pub(super) fn with_blinding(self, blinding: Option<&Reading>) -> Self {
        Self { blinding: blinding.filter(|_| self.place == 0).map(|it| hex(&it.bytes)), ..self }
    }

    /// Values for a CSV file.
    pub(super) fn columns(&self) -> [String; 6] {
        let value = self.text.as_ref().or(self.data.as_ref()).cloned().unwrap_or_default();
        let chunk = self.chunk.to_string();
        let place = self.place.to_string();
        let stream = self.stream.clone();
        [self.time.to_string(), stream, chunk, place, self.content_type.clone(), value]
            .map(|text| foreign::cell(&text).into())
    }
}
