//! Columns of a table: types, decimal mark, row of units, and ambiguous values.
//!
//! Invariant: an ambiguous value is refused with its line and the option that decides it.

use weft_input::InputError;

use super::{
    cell::{Cell, is_missing},
    number::{self, Decimal, Evidence},
    records::Record,
    units::{is_bracketed, is_placeholder, is_unit},
};

/// First words of a last row with totals.
const TOTALS: [&str; 10] = [
    "total",
    "totals",
    "sum",
    "average",
    "mean",
    "summe",
    "gesamt",
    "mittelwert",
    "moyenne",
    "totale",
];

/// Maximum number of rows between names and readings: units, and remarks such as `Avg`.
const LEADING_MAX: usize = 3;

/// Properties of the columns, derived from all rows so far.
#[derive(Debug, Default)]
pub(super) struct Survey {
    marks: Marks,
    columns: Vec<Column>,
    /// Rows without data directly below the column names. They may contain units.
    leading: Vec<Record>,
    last: Option<Record>,
}

/// Type of a column, which decides the fields that can be a number or an identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnType {
    /// Some number has a sign or a mark, so `007` and `12E4` are numbers too.
    Quantities,
    /// All fields are texts.
    Identifiers,
    Other,
}

/// The first value for each possible decimal mark, with its line.
#[derive(Clone, Debug, Default)]
pub(super) struct Marks {
    point: Option<(u64, String)>,
    comma: Option<(u64, String)>,
    either: Option<(u64, String)>,
    /// Whether an ambiguous value contains a point.
    is_pointed: bool,
}

/// Statistics of a column without the leading rows.
#[derive(Clone, Debug, Default)]
struct Column {
    values: u64,
    texts: u64,
    times: u64,
    /// Number of texts that are one word with a digit, such as `A12`.
    codes: u64,
    has_quantity: bool,
    has_identifier: bool,
    first_text: Option<(u64, String)>,
    /// The first text with digits: possibly a number in an unknown format.
    odd: Option<(u64, String)>,
    /// The first text such as `(18.4)`, which is a number whatever the other fields are.
    decorated: Option<(u64, String)>,
}

impl Survey {
    /// Adds a row. Columns in `apart` contain times.
    pub(super) fn add(&mut self, row: &Record, apart: &[usize]) {
        for (at, field) in row.fields.iter().enumerate() {
            if !apart.contains(&at) {
                self.marks.add(row.line, field);
            }
        }
        if self.last.is_none()
            && self.leading.len() < LEADING_MAX
            && !row.cells().any(Cell::is_data)
            && !row
                .fields
                .iter()
                .any(|field| field.contains(['.', ',']) && number::is_decorated(field))
        {
            self.leading.push(row.clone());
            return;
        }
        self.columns.resize_with(self.columns.len().max(row.fields.len()), Column::default);
        for (column, field) in self.columns.iter_mut().zip(&row.fields) {
            column.add(row.line, field);
        }
        self.last = Some(row.clone());
    }

    /// The decimal mark of the table.
    pub(super) fn decimal(
        &self,
        separator: u8,
        declared: Option<Decimal>,
    ) -> Result<Decimal, InputError> {
        declared.map_or_else(|| self.marks.decimal(separator), Ok)
    }

    /// The row of units and the remarks below it, which are no readings.
    pub(super) fn captions(&self) -> &[Record] {
        let most = if self.time_column().is_some() { LEADING_MAX } else { 1 };
        let count = self.leading.iter().take(most).take_while(|row| self.is_caption(row)).count();
        self.leading.split_at(count).0
    }

    /// The caption with the units. Only a table with times can have unknown units alone, because
    /// a row without a time is no reading there.
    pub(super) fn units(&self) -> Option<&Record> {
        self.captions().iter().find(|row| {
            let may_be_units = row.cells().any(|cell| cell == Cell::Text)
                && !row.fields.iter().any(is_placeholder);
            self.last.is_none() || self.states_unit(row) || may_be_units
        })
    }

    /// Whether a field above a column of data is certainly a unit.
    fn states_unit(&self, row: &Record) -> bool {
        let fields = row.fields.iter().zip(&self.columns);
        let mut above_data = fields.filter(|(_, column)| column.has_data());
        above_data.any(|(field, _)| is_unit(field) || is_bracketed(field))
    }

    fn is_caption(&self, row: &Record) -> bool {
        // A single letter can be a reading.
        let has_unit = row.fields.iter().any(|field| field.len() > 1 && is_unit(field));
        if self.last.is_none() {
            // The first row of a pipe has no rows below it yet.
            let are_units =
                row.fields.iter().skip(1).all(|field| is_missing(field) || is_unit(field));
            return has_unit && are_units && self.leading.len() == 1;
        }
        // Dashes stand for quantities without a unit, or underline the names.
        if row.fields.as_slice().bytes().all(|byte| byte == b'-') {
            return self.time_column().is_some();
        }
        let texts = || row.cells().zip(&self.columns).filter(|(cell, _)| *cell == Cell::Text);
        let above_data = texts().filter(|(_, column)| column.has_data()).count();
        let are_above_data = above_data == texts().count() && (has_unit || self.columns.len() > 1);
        // In a table with times, a row without a time is no reading, whatever its texts mean.
        above_data > 0
            && match self.time_column() {
                Some(_) => has_unit || are_above_data,
                None => are_above_data && self.states_unit(row),
            }
    }

    pub(super) fn types(&self) -> Vec<ColumnType> {
        self.columns.iter().map(Column::column_type).collect()
    }

    /// The first column with dates or times of day.
    pub(super) fn time_column(&self) -> Option<usize> {
        self.time_columns().next()
    }

    /// All columns with dates or times of day.
    pub(super) fn time_columns(&self) -> impl Iterator<Item = usize> {
        self.columns.iter().enumerate().filter(|(_, column)| column.has_times()).map(|(at, _)| at)
    }

    /// Refuses rows that are no readings: totals, and remarks in a first column of times.
    pub(super) fn check(&self) -> Result<(), InputError> {
        self.check_last()?;
        let times = self.columns.first().filter(|column| column.has_times());
        let Some((line, text)) = times.and_then(|column| column.first_text.as_ref()) else {
            return Ok(());
        };
        let cause = format!("line {line} has {text:?} in a column of times");
        let next = "correct the line, or set the line with the column names: --header LINE";
        Err(InputError::usage(cause).next(next))
    }

    /// Refuses a last row with totals below a column of numbers or times.
    fn check_last(&self) -> Result<(), InputError> {
        let Some(last) = &self.last else { return Ok(()) };
        let Some((at, field)) = last.fields.iter().enumerate().find(|(_, f)| !f.is_empty()) else {
            return Ok(());
        };
        let word = field.trim_end_matches(':').to_lowercase();
        let is_alone = self.columns.get(at).is_some_and(|one| one.values > 0 && one.texts == 1);
        if !is_alone || !TOTALS.contains(&word.as_str()) {
            return Ok(());
        }
        let cause = format!("line {} contains {field:?}, not a reading", last.line);
        Err(InputError::usage(cause).next("remove the line"))
    }

    /// Notes on texts that may be numbers: in columns of numbers, and with the other decimal mark.
    pub(super) fn notes(&self, decimal: Decimal) -> Vec<String> {
        let mut columns = self.columns.clone();
        for first in self.leading.iter().skip(self.captions().len()) {
            columns.resize_with(columns.len().max(first.fields.len()), Column::default);
            columns
                .iter_mut()
                .zip(&first.fields)
                .for_each(|(one, field)| one.add(first.line, field));
        }
        let other = match decimal {
            Decimal::Point => &self.marks.comma,
            Decimal::Comma => &self.marks.point,
        };
        let odd =
            |column: Column| if column.may_have_numbers() { column.odd } else { column.decorated };
        let texts = columns.into_iter().filter_map(odd).chain(other.clone());
        texts.map(|(line, text)| format!("line {line}: {text:?} is posted as text")).collect()
    }
}

impl Column {
    fn add(&mut self, line: u64, field: &str) {
        let cell = Cell::of(field);
        self.values += u64::from(cell.is_data());
        match cell {
            Cell::Time => self.times += 1,
            Cell::Quantity => self.has_quantity = true,
            Cell::Identifier => self.has_identifier = true,
            Cell::Text => {
                self.texts += 1;
                self.first_text.get_or_insert_with(|| (line, field.to_owned()));
                if field.contains(char::is_numeric) {
                    self.codes += u64::from(field.bytes().all(|byte| byte.is_ascii_alphanumeric()));
                    self.odd.get_or_insert_with(|| (line, field.to_owned()));
                    if self.decorated.is_none() && number::is_decorated(field) {
                        self.decorated = Some((line, field.to_owned()));
                    }
                }
            }
            Cell::Missing | Cell::Boolean | Cell::Integer => {}
        }
    }

    const fn has_data(&self) -> bool {
        self.values > 0 && self.values >= self.texts
    }

    const fn has_times(&self) -> bool {
        self.times * 2 > self.values + self.texts
    }

    const fn column_type(&self) -> ColumnType {
        if self.has_quantity {
            ColumnType::Quantities
        } else if self.has_identifier || self.codes > 1 && self.codes >= self.values {
            ColumnType::Identifiers
        } else {
            ColumnType::Other
        }
    }

    /// Whether the texts are among numbers, or are numbers with a unit, such as `21.4 °C`.
    fn may_have_numbers(&self) -> bool {
        let has_unit = |text: &str| {
            is_unit(
                text.trim_start_matches(|one: char| one.is_ascii_digit() || "+-.,".contains(one)),
            )
        };
        self.values > self.texts && self.column_type() != ColumnType::Identifiers
            || self.odd.as_ref().is_some_and(|(_, text)| has_unit(text))
    }
}

impl Marks {
    pub(super) fn add(&mut self, line: u64, field: &str) {
        let place = match number::evidence(field) {
            Evidence::None => return,
            Evidence::Certain(Decimal::Point) => &mut self.point,
            // 1.234.567 may be a version.
            Evidence::Certain(Decimal::Comma) if !field.contains(',') => &mut self.either,
            Evidence::Certain(Decimal::Comma) => &mut self.comma,
            Evidence::Either(mark) => {
                self.is_pointed |= mark == Decimal::Point;
                &mut self.either
            }
        };
        if place.is_none() {
            *place = Some((line, field.to_owned()));
        }
    }

    pub(super) fn decimal(&self, separator: u8) -> Result<Decimal, InputError> {
        let next = "set the decimal mark: --decimal . or --decimal ,";
        // Programs that separate columns by commas write points in numbers.
        let is_plain = separator == b',' && (self.point.is_some() || self.is_pointed);
        match (&self.point, &self.comma, &self.either) {
            _ if is_plain => Ok(Decimal::Point),
            (Some((first, point)), Some((second, comma)), _) => {
                let cause = format!(
                    "line {first} has {point:?} and line {second} has {comma:?}: one of them is \
                    not a number"
                );
                Err(InputError::usage(cause).next(next))
            }
            (Some(_), None, _) => Ok(Decimal::Point),
            (None, Some(_), _) => Ok(Decimal::Comma),
            // For example, version 1.234.567.
            (None, None, Some((_, text))) if separator == b',' && !text.contains(',') => {
                Ok(Decimal::Point)
            }
            (None, None, Some((line, text))) => {
                let cause = format!("line {line}: {text:?} may be a fraction or a whole number");
                Err(InputError::usage(cause).next(next))
            }
            (None, None, None) => Ok(Decimal::Point),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        options::FormatOptions,
        table::{Table, layout::Layout, records::Records},
    };

    struct Surveyed {
        layout: Layout,
        rows: Vec<Record>,
        survey: Survey,
    }

    fn survey(text: &str) -> Surveyed {
        let layout = Layout::find(text, false, &FormatOptions::default()).unwrap();
        let rows: Vec<_> = Records::new(text.as_bytes(), layout.separator, 0)
            .skip(1)
            .map(Result::unwrap)
            .collect();
        let mut survey = Survey::default();
        rows.iter().for_each(|row| survey.add(row, &[]));
        Surveyed { layout, rows, survey }
    }

    /// The rows as JSON, or the cause and the next step.
    fn objects(text: &str) -> Result<Vec<String>, String> {
        let Surveyed { layout, rows, survey } = survey(text);
        let made = survey.decimal(layout.separator, None).and_then(|decimal| {
            survey.check()?;
            let table = Table::new(layout, Vec::new(), &survey, decimal)?;
            rows.iter().map(|row| table.object(row)).collect()
        });
        made.map_err(|failure: InputError| format!("{failure:?}"))
    }

    #[test]
    fn converts_fields_to_json_values() {
        for (text, expected) in [
            ("a,b,c,d\n1,TRUE,,x \"y\"\n", r#"{"a":1,"b":true,"c":null,"d":"x \"y\""}"#),
            ("a;b\n2,50;1.234\n", r#"{"a":2.50,"b":1234}"#),
            ("a,b\n1.234,007\n", r#"{"a":1.234,"b":"007"}"#),
            ("a,b\n1.234.567,1\n", r#"{"a":"1.234.567","b":1}"#),
            ("a,b\n\"2,5\",x\n", r#"{"a":2.5,"b":"x"}"#),
            ("a,b\n\"1,234\",2.5\n", r#"{"a":1234,"b":2.5}"#),
            ("a,b\n\"2,5\",2.5\n", r#"{"a":"2,5","b":2.5}"#),
            ("a,,b,\n1,,2,\n", r#"{"a":1,"b":2}"#),
            (",b\n0,2\n", r#"{"":0,"b":2}"#),
            ("a,b\nNaN,---\n", r#"{"a":"NaN","b":"---"}"#),
        ] {
            assert_eq!(objects(text).unwrap(), [expected], "{text:?}");
        }
    }

    #[test]
    fn refuses_ambiguous_values_with_line_and_option() {
        for (text, part) in [
            ("a;b\n1,234;x\n", "line 2: \\\"1,234\\\""),
            ("a;b\n1;x\n1.234;x\n", "line 3: \\\"1.234\\\""),
            ("a;b\n2,5;x\n2.5;x\n", "line 3 has \\\"2.5\\\" and line 2"),
            ("a\tb\n2.5\tx\n2,5\tx\n", "line 2 has \\\"2.5\\\" and line 3"),
        ] {
            let failure = objects(text).unwrap_err();
            assert!(failure.contains(part) && failure.contains("--decimal"), "{text:?}: {failure}");
        }
        assert!(objects("a,,\n1,2,3\n").unwrap_err().contains("without a name"));
    }

    #[test]
    fn skips_units_and_refuses_totals() {
        let units = |text: &str| survey(text).survey.units().map(|row| row.line);
        assert_eq!(units("t,v,room\n,C,\n7:00,1,hall\n"), Some(2));
        assert_eq!(units("t,v\nhh:mm,%\n7:00,1\n"), Some(2));
        for none in ["t,v\n7:00,off\n8:00,1\n", "room,is\nhall,on\nattic,off\n", "v\nC\n1\n"] {
            assert_eq!(units(none), None, "{none:?}");
        }
        assert!(objects("t,v\n7:00,1\n8:00,2\nTotal,3\n").unwrap_err().contains("line 4"));
        assert!(objects("phase,v\nL1,1\nL2,2\ntotal,3\n").is_ok());
    }

    #[test]
    fn notes_texts_that_may_be_numbers() {
        let notes = |text: &str| survey(text).survey.notes(Decimal::Point).concat();
        assert!(notes("v,w\n1,1\n2,2\n3,3\n4.3-,4\n").contains("\"4.3-\""));
        assert!(notes("v,w\n1.5,1\n\"2,5\",2\n").contains("\"2,5\""));
        for text in ["(18.4)", "18.4-", "<0.5", "$18"] {
            assert!(notes(&format!("v,w\n1,{text}\n2,{text}\n")).contains(text), "{text}");
            assert!(notes(&format!("v\n{text}\n2\n")).contains(text), "{text}");
        }
        assert_eq!(notes("v,w\n1,A1\n2,A2\nn/a,A3\n#DIV/0!,B4\n"), "");
    }
}
