//! CSV tables of spreadsheets and loggers: converts each row to a JSON object.
//!
//! ```text
//! records   fields of each row, with line numbers
//! layout    separator and column names; header: the line of the names
//! columns   types, decimal mark, totals; units: the unit of each column
//! sheet     rows as text, for known columns
//! time_column   the column with the time, unless the user names it
//! cell      kinds of fields; number: number formats
//! ```
//!
//! An object has its members in column order, and then the units.

mod cell;
mod columns;
mod header;
mod layout;
mod number;
mod records;
mod sheet;
mod time_column;
mod units;

use std::io::{BufRead, BufReader, Read};

use serde_json::Value;
use weft_input::InputError;

use self::columns::{ColumnType, Survey};
use self::layout::{Layout, declared_separator};
use self::records::{Record, Records};
use self::units::Units;
use super::entry::Entry;
use super::options::FormatOptions;
use super::text::TextFile;
use cell::scalar;

pub(crate) use layout::SEPARATORS;
pub(crate) use number::Decimal;
pub use sheet::Sheet;
pub(crate) use time_column::find_time;
pub(crate) use units::UNIT_SUFFIX;

/// Size of the text that is examined to find the layout.
const HEAD_BYTES: u64 = 64 * 1024;

/// Parsed properties of a table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    layout: Layout,
    decimal: Decimal,
    types: Vec<ColumnType>,
    units: Units,
    /// Rows below the names that are no readings, such as the units.
    captions: Vec<Record>,
    /// Columns with the time.
    times: Vec<usize>,
    /// Whether an object lacks the columns with the time.
    omits_time: bool,
}

impl Table {
    /// Examines all rows of a file. Also returns notes for the user.
    pub(crate) fn open(
        file: &TextFile,
        options: &FormatOptions,
    ) -> Result<(Self, Vec<String>), InputError> {
        let (head, is_cut) = head(file)?;
        let layout = Layout::find(&head, is_cut, options)?;
        let times = time_columns(&layout, &options.time)?;
        let mut survey = Survey::default();
        for row in rows(BufReader::new(file.text()?), &layout)? {
            let row = row?;
            layout.check(&row)?;
            if is_reading(&layout, survey.captions(), &row) {
                survey.add(&row, &times);
            }
        }
        survey.check()?;
        let decimal = survey.decimal(layout.separator, options.decimal)?;
        let mut notes = survey.notes(decimal);
        if layout.has_lines_above(&head) {
            let line = layout.header;
            notes.push(format!("the table begins on line {line}; the lines above are left out"));
        }
        for row @ Record { line, .. } in survey.captions() {
            notes.push(match survey.units() {
                Some(units) if units == row => {
                    format!("line {line} holds units, which are stored with their numbers")
                }
                _ => format!("line {line} holds no reading and is left out"),
            });
        }
        if times.is_empty()
            && let Some(name) = survey.time_column().and_then(|at| layout.names.get(at))
        {
            notes
                .push(format!("readings get the time of posting, not that of the column {name:?}"));
        }
        let table = Self::new(layout, times, &survey, decimal)?;
        Ok((Self { omits_time: options.omits_time, ..table }, notes))
    }

    fn new(
        layout: Layout,
        times: Vec<usize>,
        survey: &Survey,
        decimal: Decimal,
    ) -> Result<Self, InputError> {
        let captions = survey.captions().to_vec();
        let units = Units::new(&layout, survey.units())?;
        Ok(Self {
            layout,
            decimal,
            types: survey.types(),
            units,
            captions,
            times,
            omits_time: false,
        })
    }

    /// The readings of the examined file.
    pub(crate) fn entries(
        &self,
        file: &TextFile,
    ) -> Result<impl Iterator<Item = Result<Entry, InputError>> + use<>, InputError> {
        let table = self.clone();
        let rows = rows(BufReader::new(file.text()?), &self.layout)?;
        Ok(rows.filter_map(move |row| row.and_then(|row| table.entry(&row)).transpose()))
    }

    /// `None` for a row that is no reading.
    fn entry(&self, row: &Record) -> Result<Option<Entry>, InputError> {
        if !is_reading(&self.layout, &self.captions, row) {
            return Ok(None);
        }
        let parts = self.times.iter().filter_map(|column| row.fields.get(*column));
        Ok(Some(Entry {
            line: row.line,
            bytes: self.object(row)?.into_bytes(),
            stamp: (!self.times.is_empty()).then(|| parts.collect::<Vec<_>>().join(" ")),
        }))
    }

    /// Converts a row. An empty field becomes null, or is omitted if its column has no name.
    fn object(&self, row: &Record) -> Result<String, InputError> {
        let mut members = Vec::new();
        let mut units = Vec::new();
        let mut nameless = 0;
        for (column, (name, field)) in self.layout.names.iter().zip(&row.fields).enumerate() {
            let is_omitted = self.omits_time && self.times.contains(&column);
            if is_omitted || name.is_empty() && field.is_empty() {
                continue;
            }
            nameless += u32::from(name.is_empty());
            let number = self.number(column, field);
            if number.is_some()
                && !self.times.contains(&column)
                && let Some(unit) = self.units.of(row, column)
            {
                let name = Value::from(format!("{name}{UNIT_SUFFIX}"));
                units.push(format!("{name}:{}", Value::from(unit)));
            }
            let word = if field.is_empty() { Some("null") } else { scalar(field) };
            let value = number
                .or(word.map(str::to_owned))
                .unwrap_or_else(|| Value::from(field).to_string());
            members.push(format!("{}:{value}", Value::from(name.as_str())));
        }
        if nameless > 1 {
            let cause =
                format!("line {} has values in {nameless} columns without a name", row.line);
            return Err(InputError::usage(cause).next("name the columns in the first row"));
        }
        members.append(&mut units);
        Ok(format!("{{{}}}", members.join(",")))
    }

    fn number(&self, column: usize, field: &str) -> Option<String> {
        match self.types.get(column) {
            Some(ColumnType::Identifiers) => None,
            // A number of fixed width, such as 007 or -02.
            Some(ColumnType::Quantities) => number::json(field, self.decimal)
                .or_else(|| Some(field.parse::<i32>().ok()?.to_string())),
            _ => number::json(field, self.decimal),
        }
    }
}

/// Joined files and restarted loggers repeat names and units between the readings.
fn is_reading(layout: &Layout, captions: &[Record], row: &Record) -> bool {
    !layout.is_repeated_by(row) && captions.iter().all(|caption| caption.fields != row.fields)
}

/// Rows of a table that is still being written, each as soon as it arrives. Its first line has the
/// column names, and a row is only checked against the rows before it.
pub(crate) fn live<R: BufRead>(
    mut text: R,
    options: &FormatOptions,
) -> Result<impl Iterator<Item = Result<Entry, InputError>> + use<R>, InputError> {
    let mut head = String::new();
    let mut lines = 0;
    while !has_names(&head, lines, options) {
        let line = (&mut text).take(HEAD_BYTES).read_line(&mut head);
        if line.map_err(unreadable)? == 0 {
            break;
        }
        if head.len() as u64 > HEAD_BYTES {
            return Err(InputError::usage("the first 64 KiB have no complete column names")
                .next("check the quotes in the first line"));
        }
        lines += 1;
    }
    let layout = Layout::find(&head, false, options)?;
    let times = time_columns(&layout, &options.time)?;
    let declared = options.decimal;
    let records = Records::new(text, layout.separator, layout.before);
    let mut survey = Survey::default();
    let mut table = Table::new(layout, times, &survey, Decimal::Point)?;
    let mut entry = move |row: Record| {
        table.layout.check(&row)?;
        survey.add(&row, &table.times);
        if survey.units() == Some(&row) {
            table.units = Units::new(&table.layout, Some(&row))?;
            table.captions.push(row.clone());
        }
        table.decimal = survey.decimal(table.layout.separator, declared)?;
        table.types = survey.types();
        table.entry(&row)
    };
    Ok(records.filter_map(move |row| row.and_then(&mut entry).transpose()))
}

/// Whether the first lines of a table include all column names.
fn has_names(head: &str, lines: u64, options: &FormatOptions) -> bool {
    let names = match declared_separator(head) {
        Some(_) => head.split_once('\n').map_or("", |(_, names)| names),
        None => head,
    };
    // Names may contain line breaks in quotes.
    let is_open = head.matches('"').count() % 2 == 1;
    !names.trim().is_empty() && !is_open && lines >= options.header.unwrap_or(0)
}

/// The beginning of a file, and whether more text follows.
fn head(file: &TextFile) -> Result<(String, bool), InputError> {
    let mut bytes = Vec::new();
    file.text()?.take(HEAD_BYTES).read_to_end(&mut bytes).map_err(unreadable)?;
    let is_cut = bytes.len() as u64 == HEAD_BYTES;
    if let (true, Some(end)) = (is_cut, bytes.iter().rposition(|byte| *byte == b'\n')) {
        bytes.truncate(end + 1);
    }
    Ok((String::from_utf8_lossy(&bytes).into_owned(), is_cut))
}

/// The rows below the column names.
fn rows<R: BufRead>(mut text: R, layout: &Layout) -> Result<Records<R>, InputError> {
    for _ in 0..layout.before {
        text.skip_until(b'\n').map_err(unreadable)?;
    }
    Ok(Records::new(text, layout.separator, layout.before))
}

fn unreadable(error: std::io::Error) -> InputError {
    InputError::usage(format!("the table cannot be read: {error}"))
}

/// Finds columns by name: first by exact match, then without regard to letter case.
fn time_columns(layout: &Layout, names: &[String]) -> Result<Vec<usize>, InputError> {
    let column = |name: &String| {
        let is_same = |other: &String| other.eq_ignore_ascii_case(name.trim());
        let exact = layout.names.iter().position(|other| other == name);
        exact.or_else(|| layout.names.iter().position(is_same)).ok_or_else(|| {
            let known = layout.names.join(", ");
            InputError::usage(format!("the table has no column {name:?}"))
                .next(format!("columns: {known}; select the time with --time COLUMN"))
        })
    };
    names.iter().map(column).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_rows_of_a_pipe_one_by_one() {
        let read = |text: &str, header| {
            let options = FormatOptions { header, ..FormatOptions::default() };
            let entry = |entry: Result<Entry, InputError>| match entry {
                Ok(entry) => format!("{} {}", entry.line, String::from_utf8(entry.bytes).unwrap()),
                Err(failure) => failure.cause().to_owned(),
            };
            live(text.as_bytes(), &options).unwrap().map(entry).collect::<Vec<_>>()
        };
        for (text, header, expected) in [
            ("t,v\n1,2\n\n3,4\n", None, &["2 {\"t\":1,\"v\":2}", "4 {\"t\":3,\"v\":4}"][..]),
            ("sep=;\nt;\"v\n(C)\"\n1;2,5\n", None, &["4 {\"t\":1,\"v\\n(C)\":2.5}"]),
            ("Report\nt;v\n1;2,5\n", Some(2), &["3 {\"t\":1,\"v\":2.5}"]),
            (
                "t;v\n1;2\n1\n",
                None,
                &["2 {\"t\":1,\"v\":2}", "line 3 has 1 fields, line 1 has 2 names"],
            ),
        ] {
            assert_eq!(read(text, header), expected, "{text:?}");
        }
    }
}
