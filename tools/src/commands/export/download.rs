//! Wide CSV from the node's own table, which costs the node a fraction of the pages of readings.
//!
//! Invariant: the export has the same bytes as one from pages. The table goes to a temporary file
//! first, so after any failure or doubt the export starts again with pages.

use std::{
    fs::File,
    io::{self, BufWriter, Seek as _, Write},
};

use csv::{ByteRecord, Reader, Writer};
use weft_client::host::content::table::CellStyle;
use weft_sdk::query::Query;

use super::Summary;
use crate::output::Output;
use crate::print::table::{
    rows::{CellFormat, io_error},
    wide::report_missing,
};

const TIME: &str = "time";

/// The column of binary content. Only pages tell a sealed batch from other binary content.
const BINARY: &str = "data (hex)";

/// A complete table of the node.
pub(super) struct NodeTable {
    spool: File,
    /// Columns of `--columns`; empty for all columns.
    selected: Vec<String>,
    /// Position in the table of each column of the export.
    sources: Vec<usize>,
    /// Whether each column of the table has a value.
    is_used: Vec<bool>,
    summary: Summary,
}

impl NodeTable {
    /// `None` if the export needs pages.
    pub(super) async fn download(
        query: &Query,
        selected: &[String],
        style: CellStyle,
        spool: File,
    ) -> Option<Self> {
        // The table of a node without an index of series costs more than its pages.
        let newest = query.newest_times().await?;
        let mut columns = Vec::new();
        if !selected.is_empty() {
            for name in [TIME, BINARY].into_iter().chain(selected.iter().map(String::as_str)) {
                if !columns.iter().any(|known| known == name) {
                    columns.push(name.to_owned());
                }
            }
        }
        let mut download = query.download(&columns, style).await.ok()?;
        let mut writer = BufWriter::new(&spool);
        let mut is_whole_row = false;
        while let Some(bytes) = download.next_bytes().await.ok()? {
            writer.write_all(&bytes).ok()?;
            is_whole_row = bytes.last().map_or(is_whole_row, |last| *last == b'\n');
        }
        writer.into_inner().ok().filter(|_| is_whole_row)?;
        let sources = selected.iter().filter_map(|name| columns.iter().position(|it| it == name));
        let mut table = Self {
            spool,
            selected: selected.to_vec(),
            sources: sources.collect(),
            is_used: Vec::new(),
            summary: Summary::default(),
        };
        let (last_time, last_rows) = table.scan()?;
        // A proxy that speaks HTTP/1.0 to the node passes an aborted table on as a complete one.
        let end = newest.values().flatten().max().map_or(&[][..], String::as_bytes);
        let streams = newest.values().filter(|times| times.iter().any(|it| it.as_bytes() == end));
        ((last_time.as_slice(), last_rows) >= (end, streams.count())).then_some(table)
    }

    /// Checks all rows. Returns the time of the last row, and the number of rows with that time.
    fn scan(&mut self) -> Option<(Vec<u8>, usize)> {
        let mut reader = rows_of(&self.spool).ok()?;
        let header = reader.byte_headers().ok()?;
        let binary = header.iter().position(|name| name == BINARY.as_bytes());
        self.is_used = vec![false; header.len()];
        let mut row = ByteRecord::new();
        let mut last_time = Vec::new();
        let mut last_rows = 0;
        let mut time_ms = 0;
        while reader.read_byte_record(&mut row).ok()? {
            let time = row.get(0)?;
            if time != last_time {
                time_ms = parse_time(time)?;
                last_time = time.to_vec();
                last_rows = 0;
            }
            last_rows += 1;
            self.summary.add(time_ms, 1);
            self.is_used.iter_mut().zip(&row).for_each(|(used, cell)| *used |= !cell.is_empty());
        }
        let has_binary = binary.is_some_and(|at| self.is_used.get(at) == Some(&true));
        (!has_binary).then_some((last_time, last_rows))
    }

    /// Writes the selected columns, with times in the selected zone.
    pub(super) fn write(
        self,
        mut writer: Box<dyn Write>,
        format: &CellFormat,
        output: Output,
    ) -> io::Result<Summary> {
        let Self { spool, selected, mut sources, is_used, summary } = self;
        let unused =
            selected.iter().zip(&sources).filter(|(_, at)| is_used.get(**at) != Some(&true));
        report_missing(unused.map(|(name, _)| name), output);
        if selected.is_empty() {
            sources.extend(0..is_used.len());
        }
        writer.write_all(format.style.preamble())?;
        let mut writer = Writer::from_writer(writer);
        let mut reader = rows_of(&spool)?;
        let mut row = reader.byte_headers().map_err(io_error)?.clone();
        let mut time = TIME.to_owned();
        loop {
            let cell = |at: &usize| {
                if *at == 0 { time.as_bytes() } else { row.get(*at).unwrap_or_default() }
            };
            writer.write_record(sources.iter().map(cell)).map_err(io_error)?;
            if !reader.read_byte_record(&mut row).map_err(io_error)? {
                return writer.flush().map(|()| summary);
            }
            time =
                format.time(row.get(0).and_then(parse_time).expect("the scan has read each time"));
        }
    }
}

/// The first cell of each row is its time.
fn rows_of(mut spool: &File) -> io::Result<Reader<&File>> {
    spool.rewind()?;
    Ok(Reader::from_reader(spool))
}

fn parse_time(cell: &[u8]) -> Option<u64> {
    let time: jiff::Timestamp = str::from_utf8(cell).ok()?.parse().ok()?;
    time.as_millisecond().try_into().ok()
}
