//! Exports: the files of `weft export`, which have the streams and contents of another site.

use std::io::{BufRead as _, BufReader};

use weft_core::time::Time;
use weft_formats::{
    decode,
    table::WIDE_COLUMNS,
    transfer::{CSV_COLUMNS, LineReader, Portable, TransferError},
};
use weft_input::{InputError, timestamp::TimestampReader};

use super::{Origin, SourceReading, Visitor, points::Lines, read_head, unreadable};
use crate::{options::FormatOptions, table::SEPARATORS, text::TextFile};

/// Number of lines among which a table has the names of its columns.
const HEADER_LINES: usize = 20;

/// The line with the names of the columns.
struct Header<const N: usize> {
    separator: u8,
    lines_before: usize,
    /// The place of each wanted name.
    columns: [usize; N],
    width: usize,
}

/// Converts the readings of an export.
struct Converter<'a, 'b> {
    clock: TimestampReader,
    visit: &'a mut Visitor<'b>,
}

/// Whether `line` has exactly the members of an export. Other JSON would lose members.
pub(super) fn is_json_line(line: &str) -> bool {
    let Ok(object) = serde_json::from_str::<serde_json::Map<_, _>>(line) else { return false };
    (object.contains_key("issuer") || object.len() == 3) && Portable::from_json(line).is_ok()
}

/// Whether `head` begins a table with the contents as sent. Refuses the other tables of an export.
pub(super) fn is_table(head: &str) -> Result<bool, InputError> {
    if Header::find(head, CSV_COLUMNS).is_some() {
        return Ok(true);
    }
    if Header::find(head, WIDE_COLUMNS).is_some() {
        let cause = "this table of `weft export` has lost the types and tags of its readings";
        return Err(
            InputError::usage(cause).next("export them with --as-sent, --jsonl or --line-protocol")
        );
    }
    Ok(false)
}

impl<const N: usize> Header<N> {
    /// Finds the line that has all `names`. A spreadsheet can have added lines and columns.
    fn find(head: &str, names: [&str; N]) -> Option<Self> {
        for (lines_before, line) in head.lines().take(HEADER_LINES).enumerate() {
            for separator in SEPARATORS {
                let cells = line.split(char::from(separator)).map(|it| it.trim().trim_matches('"'));
                let place =
                    |name: &&str| cells.clone().position(|it| it.eq_ignore_ascii_case(name));
                if let Ok(columns) = Vec::from_iter(names.iter().map_while(place)).try_into() {
                    return Some(Self { separator, lines_before, columns, width: cells.count() });
                }
            }
        }
        None
    }
}

pub(super) fn read_table(
    file: &TextFile,
    options: &FormatOptions,
    visit: &mut Visitor<'_>,
) -> Result<(), InputError> {
    let header = Header::find(&read_head(file)?, CSV_COLUMNS);
    let header = header.ok_or_else(|| InputError::usage("the table has no column names"))?;
    let mut text = BufReader::new(file.exact_text()?);
    for _ in 0..header.lines_before {
        text.skip_until(b'\n').map_err(unreadable)?;
    }
    // Unlike in other tables, the spaces around a content are a part of it.
    let mut builder = csv::ReaderBuilder::new();
    let mut table = builder.delimiter(header.separator).flexible(true).from_reader(text);
    let mut converter = Converter::new(options, visit);
    for row in table.records() {
        let row =
            row.map_err(|error| InputError::usage(format!("the table cannot be read: {error}")))?;
        let line = header.lines_before as u64 + row.position().map_or(0, csv::Position::line);
        if row.iter().all(|cell| cell.trim().is_empty()) {
            continue;
        }
        if row.iter().skip(header.width).any(|cell| !cell.is_empty()) {
            return Err(InputError::usage(format!(
                "line {line} has more cells than the table has names"
            ))
            .next("put the content in quotes, or export again"));
        }
        let [time, stream, kind, content, data] =
            header.columns.map(|column| row.get(column).unwrap_or_default());
        let cells = [time.trim(), stream.trim_start(), kind.trim(), content, data.trim()];
        converter.add(line, Portable::from_cells(cells))?;
    }
    converter.clock.check()
}

pub(super) fn read_json(
    file: &TextFile,
    options: &FormatOptions,
    visit: &mut Visitor<'_>,
) -> Result<(), InputError> {
    let mut converter = Converter::new(options, visit);
    let mut lines = Lines::open(file)?;
    let mut text = String::new();
    while lines.read_next(&mut text)? {
        if !text.trim().is_empty() {
            converter.add(lines.number, Portable::from_json(&text))?;
        }
    }
    Ok(())
}

pub(super) fn read_lines(
    file: &TextFile,
    options: &FormatOptions,
    visit: &mut Visitor<'_>,
) -> Result<(), InputError> {
    let mut converter = Converter::new(options, visit);
    let mut reader = LineReader::default();
    let mut lines = Lines::open(file)?;
    let mut text = String::new();
    while lines.read_next(&mut text)? {
        if let Some(reading) = reader.read(&text).transpose() {
            converter.add(lines.number, reading)?;
        }
    }
    reader.finish().map_err(InputError::usage)
}

impl<'a, 'b> Converter<'a, 'b> {
    fn new(options: &FormatOptions, visit: &'a mut Visitor<'b>) -> Self {
        Self { clock: TimestampReader::new(options.zone.clone(), options.time_format), visit }
    }

    fn add(
        &mut self,
        line: u64,
        reading: Result<Portable, TransferError>,
    ) -> Result<(), InputError> {
        let invalid = |cause: &str| {
            InputError::usage(format!("line {line}: {cause}"))
                .next("correct the line, or export again")
        };
        let Portable { time, stream, content_type, bytes } =
            reading.map_err(|error| invalid(&error.to_string()))?;
        let (device, rest) = stream.split_once('/').unwrap_or(("", &stream));
        let stated = time.map(|text| self.clock.time(line, &text)).transpose()?;
        // A point or a SenML pack has a time of its own, and that one counts for each reader.
        let rows = decode(&stream, content_type, &bytes, stated.map_or(0, Time::as_millis));
        let [row] = rows.as_slice() else {
            return Err(invalid("the content has several readings"));
        };
        let time = Time::from_millis(row.time);
        let origin = Origin::Stream { device, rest };
        (self.visit)(SourceReading { line, origin, time, content_type, bytes, point: None })
    }
}
