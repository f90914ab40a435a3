//! Export formats for a move to another site or database: CSV as sent, and line protocol.
//!
//! A header waits for the first reading or the end, because a refused query must write nothing.

use std::{
    io::{self, BufWriter, Write},
    mem,
};

use weft_api::content::transfer::{self, CSV_COLUMNS, LINES_END, LINES_HEAD, LineWriter};
use weft_job::ExportedReading;

use super::{
    Encoder,
    rows::{CellFormat, io_error},
};
use crate::output::Output;

pub(crate) struct CsvAsSent {
    writer: csv::Writer<Box<dyn Write>>,
    format: CellFormat,
    has_header: bool,
}

impl CsvAsSent {
    pub(crate) fn new(writer: Box<dyn Write>, format: CellFormat) -> Self {
        Self { writer: csv::Writer::from_writer(writer), format, has_header: false }
    }

    fn write_header(&mut self) -> io::Result<()> {
        if mem::replace(&mut self.has_header, true) {
            return Ok(());
        }
        self.writer.write_record(CSV_COLUMNS).map_err(io_error)
    }
}

impl Encoder for CsvAsSent {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        self.write_header()?;
        let time = self.format.time(reading.decoded.time);
        let cells = transfer::cells(&time, &reading.stream, &reading.decoded);
        self.writer.write_record(cells.iter().map(|cell| cell.as_bytes())).map_err(io_error)?;
        Ok(1)
    }

    fn finish(mut self: Box<Self>, _: Output) -> io::Result<()> {
        self.write_header()?;
        self.writer.flush()
    }
}

pub(crate) struct LineProtocol {
    writer: BufWriter<Box<dyn Write>>,
    format: CellFormat,
    lines: LineWriter,
    /// Empty once it is written.
    header: &'static str,
}

impl LineProtocol {
    pub(crate) fn new(writer: Box<dyn Write>, format: CellFormat) -> Self {
        let lines = LineWriter::default();
        Self { writer: BufWriter::new(writer), format, lines, header: LINES_HEAD }
    }
}

impl Encoder for LineProtocol {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        let ExportedReading { decoded, stream, .. } = reading;
        let lines = self.lines.write(stream, decoded, || self.format.time(decoded.time));
        write!(self.writer, "{}{lines}", mem::take(&mut self.header)).map(|()| 1)
    }

    fn finish(mut self: Box<Self>, _: Output) -> io::Result<()> {
        writeln!(self.writer, "{}{LINES_END}", self.header)?;
        self.writer.flush()
    }
}
