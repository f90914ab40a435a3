//! Sheets: tables whose column names the caller knows, with all cells as text.
//!
//! Invariant: a cell becomes a number or a time only on request, so identifiers keep each digit.

use std::{collections::BTreeMap, io::BufReader};

use jiff::tz::Offset;
use unicode_normalization::UnicodeNormalization as _;
use weft_core::time::Time;
use weft_input::{
    InputError,
    timestamp::{TimestampReader, zone_of_name},
};

use super::{
    cell::is_error,
    columns::Marks,
    head,
    layout::{Layout, SEPARATORS},
    number::{self, Decimal},
    records::{Record, Records},
    rows,
};
use crate::{options::FormatOptions, text::TextFile};

/// The marks of an empty cell. `#N/A` is also an error, but a withdrawal must read a file as the
/// capture of an earlier release did.
const EMPTY: [&str; 12] =
    ["-", "--", "–", "—", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "NaN", "None"];

/// A table in memory.
pub struct Sheet<'a> {
    layout: Layout,
    rows: Vec<Record>,
    /// Line and text of the first error value of each column.
    errors: BTreeMap<usize, (u64, String)>,
    /// The same for marks such as `NULL`.
    placeholders: BTreeMap<usize, (u64, String)>,
    options: &'a FormatOptions,
}

impl<'a> Sheet<'a> {
    /// Reads all rows below the line with the most known names.
    pub fn read(
        file: &TextFile,
        options: &'a FormatOptions,
        is_known: impl Fn(&str) -> bool,
    ) -> Result<Self, InputError> {
        Self::read_with(file, options, is_known, 2)
    }

    /// As [`Self::read`], for a table that needs only one known column.
    pub(crate) fn read_below_first(
        file: &TextFile,
        options: &'a FormatOptions,
        is_known: impl Fn(&str) -> bool,
    ) -> Result<Self, InputError> {
        Self::read_with(file, options, is_known, 1)
    }

    fn read_with(
        file: &TextFile,
        options: &'a FormatOptions,
        is_known: impl Fn(&str) -> bool,
        known_min: usize,
    ) -> Result<Self, InputError> {
        let (head, is_cut) = head(file)?;
        let located = locate_names(&head, options, is_known, known_min);
        let layout = Layout::find(&head, is_cut, &located)?;
        let mut rows: Vec<_> =
            rows(BufReader::new(file.text()?), &layout)?.collect::<Result<_, _>>()?;
        rows.retain(|row| !layout.is_repeated_by(row));
        rows.iter().try_for_each(|row| layout.check(row))?;
        let errors = first_cells(&rows, is_error);
        let placeholders = first_cells(&rows, is_placeholder);
        for row in &mut rows {
            row.fields = row.fields.iter().map(|cell| normal_form(plain(cell))).collect();
        }
        Ok(Self { layout, rows, errors, placeholders, options })
    }

    /// The column names as written.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.layout.fields.iter()
    }

    /// The line number and the cells of each row.
    pub fn rows(&self) -> impl Iterator<Item = (u64, Vec<&str>)> {
        self.rows.iter().map(|row| (row.line, row.fields.iter().collect()))
    }

    /// Line and text of the first error value of a formula in `column`.
    pub fn first_error(&self, column: usize) -> Option<&(u64, String)> {
        self.errors.get(&column)
    }

    /// Line and text of the first mark of a missing value in `column`.
    pub fn first_placeholder(&self, column: usize) -> Option<&(u64, String)> {
        self.placeholders.get(&column)
    }

    /// The number in `column` of each row; `None` for an empty cell.
    pub fn numbers(&self, column: Option<usize>) -> Result<Vec<Option<f64>>, InputError> {
        let mut marks = Marks::default();
        self.joined(column.as_slice()).for_each(|(line, text)| marks.add(line, &text));
        let decimal =
            self.options.decimal.map_or_else(|| marks.decimal(self.layout.separator), Ok)?;
        self.convert(column.as_slice(), |line, text| {
            let number = number::json(text, decimal).and_then(|json| json.parse().ok());
            number.or_else(|| text.parse::<u32>().ok().map(f64::from)).ok_or_else(|| {
                InputError::usage(format!("line {line}: {text:?} is not a number"))
                    .next("write the number alone, and its unit in another column")
            })
        })
    }

    /// The time in `columns` of each row, with its offset from UTC; `None` for empty cells.
    pub fn times(&self, columns: &[usize]) -> Result<Vec<Option<(Time, Offset)>>, InputError> {
        let named = || columns.iter().find_map(|at| zone_of_name(self.layout.names.get(*at)?));
        let zone = self.options.zone.clone().or_else(named);
        let mut clock = TimestampReader::new(zone, self.options.time_format);
        self.convert(columns, |line, text| clock.learn(line, text))?;
        // This pass finds the hours that occur twice.
        self.convert(columns, |line, text| clock.time(line, text))?;
        clock.check()?;
        self.convert(columns, |line, text| clock.time_with_offset(line, text))
    }

    fn convert<T, E: Into<InputError>>(
        &self,
        columns: &[usize],
        mut convert: impl FnMut(u64, &str) -> Result<T, E>,
    ) -> Result<Vec<Option<T>>, InputError> {
        self.joined(columns)
            .map(|(line, text)| (!text.is_empty()).then(|| convert(line, &text)).transpose())
            .map(|converted| converted.map_err(E::into))
            .collect()
    }

    fn joined(&self, columns: &[usize]) -> impl Iterator<Item = (u64, String)> {
        self.rows.iter().map(move |row| {
            let cells = columns.iter().filter_map(|at| row.fields.get(*at));
            (row.line, Vec::from_iter(cells.filter(|cell| !cell.is_empty())).join(" "))
        })
    }
}

/// Whether a cell has what people and programs write for a missing value.
fn is_placeholder(cell: &str) -> bool {
    const FURTHER: [&str; 9] =
        ["<NA>", "NaT", "\\N", "(null)", "(blank)", "undefined", "unknown", "Loading...", "?"];
    EMPTY.iter().chain(&FURTHER).any(|mark| mark.eq_ignore_ascii_case(cell))
}

/// Line and text of the first matching cell of each column.
fn first_cells(rows: &[Record], matches: impl Fn(&str) -> bool) -> BTreeMap<usize, (u64, String)> {
    let mut found = BTreeMap::new();
    for row in rows {
        for (column, cell) in row.fields.iter().enumerate().filter(|(_, cell)| matches(cell)) {
            found.entry(column).or_insert_with(|| (row.line, cell.to_owned()));
        }
    }
    found
}

/// Sets the separator and the first line that give the most known names, at least `known_min`.
fn locate_names(
    head: &str,
    options: &FormatOptions,
    is_known: impl Fn(&str) -> bool,
    known_min: usize,
) -> FormatOptions {
    let mut found = options.clone();
    let mut most = known_min - 1;
    for separator in options.separator.map_or(SEPARATORS.to_vec(), |declared| vec![declared]) {
        for record in Records::new(head.as_bytes(), separator, 0).map_while(Result::ok) {
            let count = record.fields.iter().filter(|name| is_known(name)).count();
            if count > most && options.header.is_none_or(|line| line == record.line) {
                found.separator = Some(separator);
                found.header = Some(record.line);
                most = count;
            }
        }
    }
    found
}

/// One spelling of texts that look equal: composed accents, and plain single spaces between words.
/// A narrow space between digits stays, because it groups the digits of a number.
fn normal_form(cell: &str) -> String {
    if [Decimal::Point, Decimal::Comma].iter().any(|mark| number::json(cell, *mark).is_some()) {
        return cell.to_owned();
    }
    let words = cell.split(|one: char| one.is_whitespace() || "\0\u{200b}\u{feff}".contains(one));
    Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ").nfc().collect()
}

/// Removes the marks that keep digits as text in a spreadsheet (`="007"`, `'007`), and the marks
/// of an empty cell. `#12` and `Na` can be codes, so they stay.
fn plain(cell: &str) -> &str {
    let formula = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    let digits = || cell.strip_prefix('\'').filter(|rest| rest.starts_with(char::is_numeric));
    if EMPTY.contains(&cell) { "" } else { formula.or_else(digits).unwrap_or(cell) }
}
