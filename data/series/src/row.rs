//! Row: the values of one reading, as a block keeps them.

use std::{collections::BTreeSet, ptr, sync::Arc};

use weft_formats::{
    Decoded, NamedValue,
    series::{Tags, find_field},
    table,
};

use crate::mark;

/// Maximum number of values of a row. A reading with more values keeps its first fields.
pub const CELLS_MAX: usize = 256;

/// Maximum length of a text or a name in a row, in bytes. A value with a longer one is left out.
pub const TEXT_BYTES_MAX: usize = 1_024;

/// Sort key of a reading, unique in its source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowId {
    /// Time of the reading.
    pub time: u64,
    /// Position of the transaction in the ledger, or the number of a private chunk.
    pub position: u64,
    /// Number of the reading at that position.
    pub item: u16,
    /// Number of the first value in its SenML pack or line protocol.
    pub part: u16,
}

impl RowId {
    /// A key above those of all readings.
    pub const END: Self = Self::at(u64::MAX);

    /// The lowest key with this time.
    pub const fn at(time: u64) -> Self {
        Self { time, position: 0, item: 0, part: 0 }
    }
}

/// Names and unit that the cells of one column share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Column {
    /// Name of the column in a wide table.
    pub label: String,
    /// Field of the series; `None` for a tag, and for the text of a whole point or list.
    pub field: Option<String>,
    /// Unit as sent.
    pub unit: Option<String>,
}

/// One value of a row. A JSON `null` has neither `value` nor `text`.
#[derive(Clone, Debug, PartialEq)]
pub struct Cell {
    /// The column.
    pub column: Arc<Column>,
    /// Finite number.
    pub value: Option<f64>,
    /// Text; also the digits of a number that `value` prints differently.
    pub text: Option<Box<str>>,
}

/// One reading.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// Time and position.
    pub id: RowId,
    /// Time at which the ledger or the gateway got the reading.
    pub committed: u64,
    /// Whether the line of a wide table needs more than the cells: the reading is binary, exceeds
    /// a limit, or repeats a name.
    pub is_partial: bool,
    /// The values, sorted by column.
    pub cells: Vec<Cell>,
}

impl Row {
    /// Converts a reading. Returns its tags too.
    pub fn of(decoded: &Decoded, position: u64, committed: u64) -> (Tags, Self) {
        let series = decoded.series();
        let mark = mark::cell_of(decoded);
        let mut cells = Vec::new();
        let mut others = Vec::new();
        let mut fields = series.fields.into_iter().peekable();
        for value in &decoded.values {
            match fields.next_if(|field| ptr::eq(field.value, value)) {
                Some(field) if cells.len() < CELLS_MAX => {
                    let Some(mut cell) = Cell::of(decoded, value, Some(field.name)) else {
                        continue;
                    };
                    // As in InfluxDB, a string stays a text if it looks like a number.
                    if mark.is_some() && mark::is_quoted_number(decoded, value) {
                        cell.value = None;
                    }
                    cells.push(cell);
                }
                Some(_) => {}
                None => others.push(value),
            }
        }
        others.truncate(CELLS_MAX - cells.len());
        cells.extend(others.into_iter().filter_map(|value| Cell::of(decoded, value, None)));
        let labels = BTreeSet::from_iter(cells.iter().map(|cell| &cell.column.label));
        let is_partial = decoded.data.is_some() || labels.len() < decoded.values.len();
        cells.extend(mark);
        cells.sort_by(|one, other| one.column.cmp(&other.column));
        let id = RowId { time: decoded.time, position, item: decoded.item, part: decoded.part };
        (series.tags, Self { id, committed, is_partial, cells })
    }

    /// The cells that belong to a series, each with its field.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &Cell)> {
        self.cells.iter().filter_map(|cell| Some((cell.column.field.as_deref()?, cell)))
    }

    /// The label of each value of the reading.
    #[doc(hidden)]
    pub fn labels(&self) -> impl Iterator<Item = &String> {
        self.cells.iter().filter(|cell| !cell.column.is_mark()).map(|cell| &cell.column.label)
    }

    /// The cell of the column with this label.
    pub fn labelled(&self, label: &str) -> Option<&Cell> {
        let at = self.cells.binary_search_by(|cell| cell.column.label.as_str().cmp(label)).ok()?;
        self.cells.get(at)
    }

    /// The cell that [`table::CellStyle::wide_rows`] has in the selected column `name`, for a row
    /// of `stream` that is not partial.
    pub fn wide_cell(&self, stream: &str, name: &str) -> Option<&Cell> {
        self.labelled(name).or_else(|| {
            let is_record = |(field, cell): &(&str, &Cell)| {
                *field != cell.column.label && !table::WIDE_COLUMNS.contains(field)
            };
            find_field(name, self.fields().filter(is_record))
                .or_else(|| self.cell_of_rules_2(stream, name))
        })
    }

    /// Rules 2 named a field `km/h.value` if its measurement had several levels.
    fn cell_of_rules_2(&self, stream: &str, name: &str) -> Option<&Cell> {
        let levels = stream.match_indices('/').filter_map(|(at, _)| stream.get(at + 1..));
        let mut measurements = levels.chain([stream]).filter(|it| it.contains('/'));
        let measurement = measurements.find(|measurement| name.starts_with(measurement))?;
        let alias = |(field, cell)| (format!("{measurement}.{field}"), cell);
        let aliases = Vec::from_iter(self.fields().map(alias));
        find_field(name, aliases.iter().map(|(alias, cell)| (alias.as_str(), *cell)))
    }

    /// Approximate size in memory, in bytes, without the shared columns.
    pub fn memory_bytes(&self) -> usize {
        let cell = |cell: &Cell| size_of::<Cell>() + cell.text.as_ref().map_or(0, |it| it.len());
        size_of::<Self>() + self.cells.iter().map(cell).sum::<usize>()
    }
}

impl Cell {
    fn of(decoded: &Decoded, value: &NamedValue, field: Option<String>) -> Option<Self> {
        let column =
            Column { label: table::column(decoded, value), field, unit: value.unit.clone() };
        let texts = [Some(&column.label), column.field.as_ref(), value.text.as_ref()];
        let is_short = texts.into_iter().flatten().all(|text| text.len() <= TEXT_BYTES_MAX);
        is_short.then(|| Self {
            column: Arc::new(column),
            value: value.value,
            text: value.text.as_deref().map(Box::from),
        })
    }
}
