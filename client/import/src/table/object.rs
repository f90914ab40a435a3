//! Rows as JSON objects, with the members in column order and then the units.

use serde_json::Value;
use weft_sdk::Error;

use super::{
    Table, cell::scalar, columns::ColumnType, number, records::Record, units::UNIT_SUFFIX,
};

impl Table {
    /// Converts a row. An empty field becomes null, or is omitted if its column has no name.
    pub(super) fn object(&self, row: &Record) -> Result<String, Error> {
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
            return Err(Error::usage(cause).next("name the columns in the first row"));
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
