//! Export formats with fixed fields: JSON Lines, and CSV with one row per value.

use std::io::{self, BufWriter, Write};

use serde::Serialize;
use weft_api::{
    content::{
        table::{CellStyle, LONG_COLUMNS, Origin},
        transfer::JsonContent,
    },
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_job::ExportedReading;

use super::Encoder;
use crate::output::Output;

/// Format of times and texts.
pub(crate) struct CellFormat {
    pub(crate) zone: TimeZone,
    pub(crate) style: CellStyle,
}

impl CellFormat {
    pub(crate) fn time(&self, time_ms: u64) -> String {
        time_text::format(Time::from_millis(time_ms), &self.zone)
    }

    pub(crate) fn origin<'a>(&self, reading: &'a ExportedReading) -> Origin<'a> {
        let ExportedReading { decoded, stream, issuer, commit, leaf, committed } = reading;
        let time = self.time(decoded.time);
        let committed = self.time(*committed);
        Origin { time, committed, stream, issuer, commit: *commit, leaf: *leaf }
    }
}

/// Keeps the kind of an I/O error, which the conversion of the library drops.
pub(crate) fn io_error(error: csv::Error) -> io::Error {
    match error.kind() {
        csv::ErrorKind::Io(cause) => io::Error::new(cause.kind(), error),
        _ => error.into(),
    }
}

/// One JSON object per reading.
pub(crate) struct JsonLines {
    writer: BufWriter<Box<dyn Write>>,
    format: CellFormat,
}

#[derive(Serialize)]
struct JsonLine<'a> {
    time: String,
    stream: &'a str,
    issuer: &'a str,
    commit: u64,
    leaf: u32,
    item: u16,
    #[serde(flatten)]
    content: JsonContent<'a>,
}

impl JsonLines {
    pub(crate) fn new(writer: Box<dyn Write>, format: CellFormat) -> Self {
        Self { writer: BufWriter::new(writer), format }
    }
}

impl Encoder for JsonLines {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        let ExportedReading { decoded, stream, issuer, commit, leaf, .. } = reading;
        let line = JsonLine {
            time: self.format.time(decoded.time),
            stream,
            issuer,
            commit: *commit,
            leaf: *leaf,
            item: decoded.item,
            content: JsonContent::of(decoded)?,
        };
        serde_json::to_writer(&mut self.writer, &line)?;
        self.writer.write_all(b"\n").map(|()| 1)
    }

    fn finish(mut self: Box<Self>, _: Output) -> io::Result<()> {
        self.writer.flush()
    }
}

/// CSV with one row per value.
pub(crate) struct LongCsv {
    writer: csv::Writer<Box<dyn Write>>,
    format: CellFormat,
    has_header: bool,
}

impl LongCsv {
    pub(crate) fn new(writer: Box<dyn Write>, format: CellFormat) -> Self {
        Self { writer: csv::Writer::from_writer(writer), format, has_header: false }
    }

    /// Not part of `new`, because a refused query must write nothing.
    fn write_header(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.has_header, true) {
            return Ok(());
        }
        // The first name needs no quotes, so its cell can carry the preamble.
        let [first, others @ ..] = LONG_COLUMNS;
        self.writer
            .write_field([self.format.style.preamble(), first.as_bytes()].concat())
            .map_err(io_error)?;
        self.writer.write_record(others).map_err(io_error)
    }
}

impl Encoder for LongCsv {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        self.write_header()?;
        let rows = self.format.style.long_rows(&reading.decoded, &self.format.origin(reading));
        rows.iter().try_for_each(|row| self.writer.write_record(row)).map_err(io_error)?;
        Ok(rows.len() as u64)
    }

    fn finish(mut self: Box<Self>, _: Output) -> io::Result<()> {
        self.write_header()?;
        self.writer.flush()
    }
}
