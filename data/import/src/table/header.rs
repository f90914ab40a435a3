//! Header of a table: tells the column names from the lines above them and from rows of readings.
//!
//! Invariant: no row of readings becomes the header, and none is skipped as a line above the table.

use super::{
    cell::{Cell, is_missing},
    records::Record,
    units::{is_placeholder, is_unit},
};

/// Maximum number of records above the column names.
const ABOVE_MAX: usize = 100;

/// Parts of usual names of time columns.
const TIME_WORDS: [&str; 12] = [
    "time", "dat", "zeit", "day", "tag", "start", "begin", "from", "period", "heure", "fecha",
    "hora",
];

/// Result of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Header {
    /// Index of the record with the names.
    At(usize),
    /// The records are a table without names.
    Missing,
    /// The records are no table.
    Unknown,
}

/// Finds the column names. `fits` tells whether all rows below a record have its length.
pub(super) fn find(records: &[Record], fits: impl Fn(usize) -> bool) -> Header {
    let body = Body::find(records);
    if let Some(at) = body.as_ref().and_then(|body| body.header(records)) {
        return Header::At(at);
    }
    let usual = (0..records.len().min(ABOVE_MAX)).find(|at| is_header(records, *at) && fits(*at));
    match (usual, body) {
        (Some(at), _) if is_reading(records.split_at(at).1) => Header::Missing,

        (Some(at), _) => Header::At(at),
        (None, Some(body))
            if body.width > 1
                && body.has_times
                && !records.iter().take(body.start).any(|one| body.is_named_by(one)) =>
        {
            Header::Missing
        }
        (None, _) => Header::Unknown,
    }
}

/// The rows of readings, recognized by their similarity to one of the last rows.
struct Body {
    /// Index of the first row.
    start: usize,
    /// The first column with times, or else with numbers.
    lead: usize,
    has_times: bool,
    /// Number of columns up to the last one with data.
    width: usize,
    data_columns: usize,
}

impl Body {
    fn find(records: &[Record]) -> Option<Self> {
        let count = |row: &&Record| row.cells().filter(|cell| cell.is_data()).count();
        let model = records.split_at(records.len() / 2).1.iter().max_by_key(count)?;
        let cells: Vec<_> = model.cells().collect();
        let time = cells.iter().position(|cell| *cell == Cell::Time);
        let lead = time.or_else(|| cells.iter().position(|cell| cell.is_data()))?;
        let width = cells.iter().rposition(|cell| cell.is_data())? + 1;
        let is_row = |row: &Record| {
            let is_setting =
                row.width() == 2 && width > 2 && row.cells().next() == Some(Cell::Text);
            let is_like =
                |cell: Cell| if time.is_some() { cell == Cell::Time } else { cell.is_data() };
            !is_setting && row.cells().nth(lead).is_some_and(is_like)
        };
        let start = records.iter().take(ABOVE_MAX).position(is_row)?;
        Some(Self { start, lead, has_times: time.is_some(), width, data_columns: count(&model) })
    }

    /// The names directly above the rows, if their words or their position set them apart from
    /// the lines above.
    fn header(&self, records: &[Record]) -> Option<usize> {
        let above = || records.iter().enumerate().take(self.start).rev();
        let texts = above().take_while(|(_, record)| !record.cells().any(Cell::is_data));
        let names = || {
            texts.clone().filter(|(_, record)| {
                self.width > 1 && record.width() >= self.width && self.is_named_by(record)
            })
        };
        // Otherwise, a record of texts can be a reading such as `hall,timeout`.
        let is_distinct = self.has_times || self.lead == 0;
        let names_time = |record: &Record| {
            let name = record.fields.get(self.lead).unwrap_or_default().to_lowercase();
            is_distinct
                && name.starts_with(char::is_alphabetic)
                && TIME_WORDS.iter().any(|word| name.contains(word))
                && !is_placeholder(&name)
        };
        let follows_settings = |at: usize, record: &Record| {
            let (settings, _) = records.split_at(at);
            let is_apart = settings.last().is_some_and(|last| {
                last.end < record.line && (at > 1 || last.cells().any(Cell::is_data))
            });
            let is_wider = settings.iter().all(|one| one.width() < record.width());
            record.filled() == record.width() && (is_wider && at > 0 || is_apart && is_distinct)
        };
        // A row of units can say `local time` below the name of the time column.
        let timed = || names().filter(|(_, record)| names_time(record));
        let found = timed()
            .find(|(at, record)| {
                !record.fields.iter().any(is_unit) || follows_settings(*at, record)
            })
            .or_else(|| timed().last());
        Some(found.or_else(|| names().find(|(at, record)| follows_settings(*at, record)))?.0)
    }

    /// Whether a record has enough names. One column, such as an index, needs none.
    fn is_named_by(&self, record: &Record) -> bool {
        record.filled() > 1 && record.filled() + 1 >= self.data_columns
    }
}

/// Whether the first record is a reading like the second. Names can be numbers or times too, as in
/// `room,1,2` and `day,00:30,01:00`.
fn is_reading(records: &[Record]) -> bool {
    let Some((first, rows)) = records.split_first() else { return false };
    let has = |kind| first.cells().any(|cell| cell == kind);
    let Some(second) = rows.first() else { return has(Cell::Time) && has(Cell::Quantity) };
    let pairs = || first.cells().zip(second.cells());
    if pairs().any(|pair| pair == (Cell::Time, Cell::Time)) {
        return true;
    }
    let has_name =
        pairs().any(|(name, below)| matches!(name, Cell::Text | Cell::Time) && below.is_data());
    let numbers: Vec<u32> = first.fields.iter().filter_map(|field| field.parse().ok()).collect();
    let is_numbered =
        numbers.len() > 1 && numbers.is_sorted_by(|one, next| one.checked_add(1) == Some(*next));
    !has_name && !is_numbered && pairs().any(|(one, below)| one.is_data() && below.is_data())
}

/// Whether a field is a number, a time or a date, not a name or a unit.
fn is_value(field: &str) -> bool {
    let field = field.trim_start_matches(['+', '-', '\u{2212}', '.', ',']);
    field.starts_with(|c: char| c.is_ascii_digit())
        || field.eq_ignore_ascii_case("true")
        || field.eq_ignore_ascii_case("false")
}

/// Whether the record at `at` contains the column names, and the records above it have a format
/// that programs write above a table.
fn is_header(records: &[Record], at: usize) -> bool {
    let (above, rest) = records.split_at(at);
    let Some((header, rows)) = rest.split_first() else { return false };
    let mut fields = header.fields.iter().filter(|field| !field.is_empty());
    let has_names = match above {
        [] => !fields.all(is_value),
        _ => !fields.any(is_value),
    };
    // `# a comment`, but not `#time,value`.
    let is_comment = header.width() == 1 && header.fields.iter().any(|f| f.starts_with('#'));
    let is_apart = above.last().is_some_and(|last| last.end < header.line);
    let may_be_above = |record| is_above(record, header, is_apart);
    let is_other = is_comment || is_title(header, rows) || is_group(header, rows);
    has_names && !is_other && above.iter().all(may_be_above)
}

/// Whether a record is a title: one field, an empty line, and the names of columns.
fn is_title(record: &Record, below: &[Record]) -> bool {
    let has_values = |row: &Record| row.fields.iter().any(is_value);
    let [names, rows @ ..] = below else { return false };
    record.width() == 1
        && names.line > record.end
        && !has_values(names)
        && (record.fields.len() > 1 || rows.first().is_some_and(has_values))
}

/// Whether a record contains names of column groups: it has gaps where the next record has names.
fn is_group(record: &Record, below: &[Record]) -> bool {
    let has_gaps = record.fields.iter().any(str::is_empty);
    let is_name = |field: &str| !is_value(field) && !is_missing(field);
    let [names, rows @ ..] = below else { return false };
    has_gaps
        && names.fields.iter().all(is_name)
        && rows.first().is_some_and(|row| row.fields.iter().any(is_value))
}

/// Whether a record may be above `header`: a comment, a title, a setting such as `Device:,TL-30`,
/// or names of column groups. `is_apart`: an empty line separates the records above from the table.
fn is_above(record: &Record, header: &Record, is_apart: bool) -> bool {
    let fields: Vec<_> = record.fields.iter().filter(|field| !field.is_empty()).collect();
    let has_gaps = record.fields.iter().any(str::is_empty);
    match fields.as_slice() {
        [first, ..] if first.starts_with('#') => true,
        [_] => is_apart || header.width() > 1,
        [name, _] if !is_value(name) && (is_apart || name.ends_with(':')) => true,
        fields => has_gaps && !fields.iter().any(|field| is_value(field)),
    }
}
