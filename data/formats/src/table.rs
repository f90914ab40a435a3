//! Cells of CSV exports, for `weft export` and the API of a node.
//!
//! A *wide* table has one row per reading and one column per field. A *long* table has one row per
//! value and fixed columns.

use std::{cell::LazyCell, collections::BTreeMap, mem};

use crate::{Decoded, NamedValue, foreign};

/// Columns of a wide table before the fields.
pub const WIDE_COLUMNS: [&str; 3] = ["time", "stream", "issuer"];

/// Columns of a long table.
pub const LONG_COLUMNS: [&str; 14] = [
    "time",
    "committed",
    "stream",
    "issuer",
    "name",
    "value",
    "unit",
    "text",
    "type",
    "data",
    "commit",
    "leaf",
    "item",
    "part",
];

/// Maximum number of fields of a wide table: a spreadsheet has 16,384 columns. An export with more
/// fields fails.
pub const FIELDS_MAX: usize = 16_384 - WIDE_COLUMNS.len();

/// Digits of an integer that a spreadsheet shows and saves without an exponent.
const SHOWN_DIGITS_MAX: usize = 11;

/// Cells that all rows of a reading share.
#[derive(Clone, Debug)]
pub struct Origin<'a> {
    /// Formatted time of the reading.
    pub time: String,
    /// Formatted ledger time of the commit.
    pub committed: String,
    /// Stream name.
    pub stream: &'a str,
    /// Address of the issuer.
    pub issuer: &'a str,
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit.
    pub leaf: u32,
}

/// Treatment of text, which any account can post.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CellStyle {
    /// Text stays unchanged.
    Raw,
    /// No spreadsheet executes text: [`foreign::cell`].
    Guarded,
    /// No spreadsheet executes or changes text: [`foreign::exact_cell`].
    Spreadsheet,
}

impl CellStyle {
    /// The bytes before the header. Excel reads UTF-8 only after a byte-order mark.
    pub const fn preamble(self) -> &'static [u8] {
        if matches!(self, Self::Spreadsheet) { "\u{feff}".as_bytes() } else { &[] }
    }

    /// The cell of a column or stream name. No spreadsheet converts a name such as `hall/7`.
    pub fn name(self, name: &str) -> String {
        let is_word = name.starts_with(char::is_alphabetic) && name.contains(['/', '_', '.', '(']);
        let is_whole = !name.contains(foreign::CELL_BREAKS);
        if is_word && is_whole { name.to_owned() } else { self.text(name) }
    }

    /// The cells of [`WIDE_COLUMNS`].
    pub fn wide_start(self, origin: &Origin<'_>) -> [String; 3] {
        [origin.time.clone(), self.name(origin.stream), origin.issuer.to_owned()]
    }

    /// The fields of a reading by column; all fields if `selected` is empty. A repeated name begins
    /// a further row, so that no value is lost. A selected name that is no column of the reading
    /// can be the own name of a record, whose cell is then in the first row.
    pub fn wide_rows(
        self,
        decoded: &Decoded,
        selected: &[String],
    ) -> Vec<BTreeMap<String, String>> {
        let values = decoded.values.iter().map(|value| (column(decoded, value), self.named(value)));
        let binary = decoded.data.iter().map(|data| ("data (hex)".to_owned(), self.text(data)));
        let is_selected = |(name, _): &(String, _)| selected.is_empty() || selected.contains(name);
        let mut rows = Vec::new();
        let mut row = BTreeMap::new();
        for (name, cell) in values.chain(binary).filter(is_selected) {
            if row.contains_key(&name) {
                rows.push(mem::take(&mut row));
            }
            row.insert(name, cell);
        }
        rows.push(row);
        let aliases = LazyCell::new(|| decoded.aliases());
        let is_missing = |name: &&String| {
            !WIDE_COLUMNS.contains(&name.as_str())
                && rows.iter().all(|row| !row.contains_key(*name))
        };
        let cell = |name: &String| Some((name.clone(), self.named(aliases.find(name)?)));
        let cells = Vec::from_iter(selected.iter().filter(is_missing).filter_map(cell));
        if let Some(first) = rows.first_mut() {
            first.extend(cells);
        }
        rows
    }

    /// The cells of [`LONG_COLUMNS`]. A reading without values has one row. The values of named
    /// records follow a second time, under their own names.
    pub fn long_rows(self, decoded: &Decoded, origin: &Origin<'_>) -> Vec<[String; 14]> {
        let empty = [NamedValue::default()];
        let values = if decoded.values.is_empty() { &empty } else { decoded.values.as_slice() };
        let row = |(part, (name, value)): (u32, (&str, &NamedValue))| {
            [
                origin.time.clone(),
                origin.committed.clone(),
                self.name(origin.stream),
                origin.issuer.to_owned(),
                self.name(name),
                value.value.map(|number| number.to_string()).unwrap_or_default(),
                self.text(value.unit.as_deref().unwrap_or_default()),
                if value.text.is_some() { self.named(value) } else { String::new() },
                decoded.content_type.to_string(),
                self.text(decoded.data.as_deref().unwrap_or_default()),
                origin.commit.to_string(),
                origin.leaf.to_string(),
                decoded.item.to_string(),
                part.to_string(),
            ]
        };
        let records = decoded.record_fields();
        let by_position = values.iter().map(|value| (value.name.as_str(), value));
        let by_own_name = records.iter().map(|field| (field.name.as_str(), field.value));
        (u32::from(decoded.part)..).zip(by_position.chain(by_own_name)).map(row).collect()
    }

    /// The cell of any text.
    pub fn text(self, text: &str) -> String {
        match self {
            Self::Raw => text.into(),
            Self::Guarded => foreign::cell(text).into(),
            Self::Spreadsheet => foreign::exact_cell(text).into(),
        }
    }

    fn named(self, value: &NamedValue) -> String {
        self.value(value.value, value.text.as_deref())
    }

    /// The cell of a value: the digits of its number as sent, or its text.
    pub fn value(self, number: Option<f64>, text: Option<&str>) -> String {
        let is_identifier = |text: &str| {
            let has_leading_zero = text.len() > 1 && text.starts_with('0');
            text.bytes().all(|byte| byte.is_ascii_digit())
                && (has_leading_zero || text.len() > SHOWN_DIGITS_MAX)
        };
        match text {
            Some(text) if number.is_none() || is_identifier(text) => self.text(text),
            Some(digits) if digits.contains(foreign::CELL_BREAKS) => self.text(digits),
            Some(digits) => digits.to_owned(),
            None => number.map(|number| number.to_string()).unwrap_or_default(),
        }
    }
}

/// Splits a list of column names at commas. A name with a comma stands in double quotes, as in the
/// header of an export.
pub fn parse_columns(list: &str) -> Vec<String> {
    let mut first = None;
    let mut is_quoted = false;
    let names = list.split(|one| {
        first = first.or_else(|| Some(one).filter(|one| *one != ' '));
        is_quoted ^= one == '"' && first == Some('"');
        first.take_if(|_| one == ',' && !is_quoted).is_some()
    });
    let unquote = |name: &str| match name.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'))
    {
        Some(inner) => inner.replace("\"\"", "\""),
        None => name.to_owned(),
    };
    names.map(str::trim).map(unquote).collect()
}

/// The column of a value in a wide table. The unit of SenML is part of the name, so that no column
/// mixes units.
pub fn column(decoded: &Decoded, value: &NamedValue) -> String {
    let label = decoded.label(value);
    if WIDE_COLUMNS.contains(&label.as_str()) { format!("{label} (field)") } else { label }
}
