//! Columns of a table: decimal mark, row of units, and ambiguous values.
//!
//! Invariant: an ambiguous value is refused with its line and the option that decides it.

use serde_json::Value;

use super::{
    layout::{Layout, is_missing, is_value},
    number::{self, Decimal, Evidence},
    records::Record,
};
use crate::failure::Failure;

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

/// Properties of the columns, derived from all rows so far.
#[derive(Debug, Default)]
pub(super) struct Survey {
    marks: Marks,
    columns: Vec<Column>,
    /// The row below the column names. It may contain units.
    first: Option<Record>,
    last: Option<Record>,
}

/// The first value for each possible decimal mark, with its line.
#[derive(Clone, Debug, Default)]
struct Marks {
    point: Option<(u64, String)>,
    comma: Option<(u64, String)>,
    either: Option<(u64, String)>,
    /// Whether an ambiguous value contains a point.
    is_pointed: bool,
}

/// Statistics of a column without the row below the names.
#[derive(Clone, Debug, Default)]
struct Column {
    values: u64,
    texts: u64,
    /// The first text with digits: possibly a number in an unknown format.
    odd: Option<(u64, String)>,
}

impl Survey {
    /// Adds a row. Columns in `apart` contain times.
    pub(super) fn add(&mut self, row: &Record, apart: &[usize]) {
        for (at, field) in row.fields.iter().enumerate() {
            if !apart.contains(&at) {
                self.marks.add(row.line, field);
            }
        }
        if self.first.is_none() {
            self.first = Some(row.clone());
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
    ) -> Result<Decimal, Failure> {
        declared.map_or_else(|| self.marks.decimal(separator), Ok)
    }

    /// The row of units, if there is one.
    pub(super) fn units(&self) -> Option<&Record> {
        let first = self.first.as_ref().filter(|_| self.columns.len() > 1)?;
        let is_unit = |(field, column): (&str, &Column)| {
            field.is_empty() || !is_value(field) && column.values > 0 && column.texts == 0
        };
        first.fields.iter().zip(&self.columns).all(is_unit).then_some(first)
    }

    /// Refuses a last row with totals below a column of numbers or times.
    pub(super) fn check_last(&self) -> Result<(), Failure> {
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
        Err(Failure::usage(cause).next("remove the line"))
    }

    /// Notes on texts that may be numbers: in columns of numbers, and with the other decimal mark.
    pub(super) fn notes(&self, decimal: Decimal) -> Vec<String> {
        let mut columns = self.columns.clone();
        if let (Some(first), None) = (&self.first, self.units()) {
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
        let odd = columns.into_iter().filter(|column| column.values > column.texts);
        let texts = odd.filter_map(|column| column.odd).chain(other.clone());
        texts.map(|(line, text)| format!("line {line}: {text:?} is posted as text")).collect()
    }
}

impl Column {
    fn add(&mut self, line: u64, field: &str) {
        if field.is_empty() || is_missing(field) {
            return;
        }
        let is_number = number::evidence(field) != Evidence::None
            || number::json(field, Decimal::Point).is_some()
            || field.bytes().all(|byte| byte.is_ascii_digit());
        let is_time = is_value(field)
            && (field.contains([':', '/'])
                || ["-", "."].iter().any(|s| field.matches(s).count() > 1));
        if is_number || is_time || is_scalar(field).is_some() {
            self.values += 1;
            return;
        }
        self.texts += 1;
        if self.odd.is_none() && field.contains(char::is_numeric) {
            self.odd = Some((line, field.to_owned()));
        }
    }
}

impl Marks {
    fn add(&mut self, line: u64, field: &str) {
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

    fn decimal(&self, separator: u8) -> Result<Decimal, Failure> {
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
                Err(Failure::usage(cause).next(next))
            }
            (Some(_), None, _) => Ok(Decimal::Point),
            (None, Some(_), _) => Ok(Decimal::Comma),
            // For example, version 1.234.567.
            (None, None, Some((_, text))) if separator == b',' && !text.contains(',') => {
                Ok(Decimal::Point)
            }
            (None, None, Some((line, text))) => {
                let cause = format!("line {line}: {text:?} may be a fraction or a whole number");
                Err(Failure::usage(cause).next(next))
            }
            (None, None, None) => Ok(Decimal::Point),
        }
    }
}

/// Converts `true`, `false` and `null` to JSON. Spreadsheets write `TRUE`.
fn is_scalar(field: &str) -> Option<&'static str> {
    match field {
        "true" | "True" | "TRUE" => Some("true"),
        "false" | "False" | "FALSE" => Some("false"),
        "null" => Some("null"),
        _ => None,
    }
}

/// Converts a row to a JSON object with its members in column order. An empty field becomes null;
/// an empty field without a column name is omitted.
pub(super) fn object(layout: &Layout, decimal: Decimal, row: &Record) -> Result<String, Failure> {
    let mut members = Vec::with_capacity(layout.names.len());
    let mut nameless = 0;
    for (name, field) in layout.names.iter().zip(&row.fields) {
        if name.is_empty() && field.is_empty() {
            continue;
        }
        nameless += u32::from(name.is_empty());
        let value = match is_scalar(field) {
            _ if field.is_empty() => "null".to_owned(),
            Some(scalar) => scalar.to_owned(),
            None => number::json(field, decimal).unwrap_or_else(|| Value::from(field).to_string()),
        };
        members.push(format!("{}:{value}", Value::from(name.as_str())));
    }
    if nameless > 1 {
        let cause = format!("line {} has values in {nameless} columns without a name", row.line);
        return Err(Failure::usage(cause).next("name the columns in the first row"));
    }
    Ok(format!("{{{}}}", members.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::{options::FormatOptions, table::records::Records};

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
            survey.check_last()?;
            rows.iter().map(|row| object(&layout, decimal, row)).collect()
        });
        made.map_err(|failure: Failure| format!("{failure:?}"))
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
        assert_eq!(notes("v,w\n1,A1\n2,A2\nn/a,A3\n#DIV/0!,B4\n"), "");
    }
}
