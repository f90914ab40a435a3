//! CSV records with trimmed fields and exact line numbers.

use std::io::{self, Read};

use weft_input::InputError;

use super::cell::Cell;
use crate::line_limit::{LINE_BYTES_MAX, too_long};

/// Fields of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// Line number of its beginning, from 1.
    pub(super) line: u64,
    /// Line number after its end.
    pub(super) end: u64,
    pub(super) fields: csv::StringRecord,
}

impl Record {
    pub(super) fn is_empty(&self) -> bool {
        self.fields.iter().all(str::is_empty)
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = Cell> {
        self.fields.iter().map(Cell::of)
    }

    /// Number of fields that are not empty.
    pub(super) fn filled(&self) -> usize {
        self.fields.iter().filter(|field| !field.is_empty()).count()
    }

    /// Number of fields without empty ones at the end.
    pub(super) fn width(&self) -> usize {
        self.fields
            .iter()
            .enumerate()
            .filter(|(_, f)| !f.is_empty())
            .last()
            .map_or(0, |(at, _)| at + 1)
    }
}

/// Iterator over the records of a text with `\n` line ends. Skips empty records.
pub(super) struct Records<R> {
    reader: csv::Reader<Unpadded<R>>,
    /// Number of lines before the text.
    before: u64,
}

impl<R: Read> Records<R> {
    pub(super) fn new(text: R, separator: u8, before: u64) -> Self {
        let mut builder = csv::ReaderBuilder::new();
        builder.delimiter(separator).has_headers(false).flexible(true).trim(csv::Trim::All);
        Self { reader: builder.from_reader(Unpadded::new(text, separator)), before }
    }
}

impl<R: Read> Iterator for Records<R> {
    type Item = Result<Record, InputError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let mut fields = csv::StringRecord::new();
            match self.reader.read_record(&mut fields) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(error) => {
                    return Some(Err(InputError::usage(format!(
                        "the table cannot be read: {error}"
                    ))));
                }
            }
            // The position of the record itself is before the empty lines above it.
            let end = self.before + self.reader.position().line();
            let breaks = fields.as_slice().matches('\n').count() as u64;
            let record = Record { line: end.saturating_sub(1 + breaks), end, fields };
            if !record.is_empty() {
                return Some(Ok(record));
            }
        }
    }
}

/// Removes spaces in front of a field, so that a quote after them begins a quoted field, as in `1,
/// "a, b"`.
struct Unpadded<R> {
    input: R,
    separator: u8,
    state: State,
    /// Length of the current row, which quotes can extend over many lines.
    row_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Plain,
    Quoted,
    /// After a quote in a quoted field: either its end or the first half of an escaped quote.
    Quote,
}

impl<R> Unpadded<R> {
    const fn new(input: R, separator: u8) -> Self {
        Self { input, separator, state: State::Start, row_bytes: 0 }
    }

    /// Whether to keep the byte.
    fn take(&mut self, byte: u8) -> bool {
        let is_end = byte == self.separator || byte == b'\n';
        self.state = match (self.state, byte) {
            (State::Start, b' ') if self.separator != b' ' => return false,
            (State::Start | State::Quote, b'"') => State::Quoted,
            (State::Quoted, b'"') => State::Quote,
            (State::Quoted, _) => State::Quoted,
            _ if is_end => State::Start,
            _ => State::Plain,
        };
        self.row_bytes =
            if byte == b'\n' && self.state == State::Start { 0 } else { self.row_bytes + 1 };
        true
    }
}

impl<R: Read> Read for Unpadded<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.input.read(out)?;
            let mut kept = 0;
            for at in 0..length {
                let byte = out.get(at).copied().unwrap_or_default();
                if self.take(byte) {
                    if let Some(place) = out.get_mut(kept) {
                        *place = byte;
                    }
                    kept += 1;
                }
            }
            if self.row_bytes > LINE_BYTES_MAX {
                return Err(too_long());
            }
            if kept > 0 || length == 0 {
                return Ok(kept);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_line_numbers_and_trimmed_fields() {
        let text = "a, \"b, \"\"c\"\", d\" , e\n\n   \n,,\n\"two\nlines\",x\n last , 1 \n";
        let records: Vec<_> = Records::new(text.as_bytes(), b',', 10).map(Result::unwrap).collect();
        let shown: Vec<_> = records
            .iter()
            .map(|record| (record.line, record.end, record.fields.iter().collect::<Vec<_>>()))
            .collect();
        assert_eq!(
            shown,
            [
                (11, 12, vec!["a", "b, \"c\", d", "e"]),
                (15, 17, vec!["two\nlines", "x"]),
                (17, 18, vec!["last", "1"]),
            ]
        );
    }
}
