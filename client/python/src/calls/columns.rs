//! Part of a table in columns, with the rows and column names of `weft export`.
//!
//! Cells stay text, because only the last part decides whether a whole column has numbers.

use std::collections::BTreeMap;

use serde::Serialize;
use weft_api::{
    content::{Decoded, table::CellStyle},
    series::Selector,
};

/// Cells at which a part is full.
const CELLS_MAX: usize = 16_384;

/// Consecutive rows.
#[derive(Default, Serialize)]
pub(crate) struct Columns {
    time: Vec<u64>,
    stream: Vec<String>,
    issuer: Vec<String>,
    fields: BTreeMap<String, Field>,
}

#[derive(Default, Serialize)]
struct Field {
    cells: Vec<Option<String>>,
    /// Whether a cell is no number, or an integer that a binary64 would round.
    has_text: bool,
}

impl Columns {
    pub(crate) fn add(&mut self, decoded: &Decoded, stream: &str, issuer: &str, series: &Selector) {
        for row in CellStyle::Raw.wide_rows(decoded, &series.columns(decoded)) {
            for (name, cell) in row {
                let field = self.fields.entry(name).or_default();
                field.has_text |= !cell.is_empty() && !is_number(decoded, &cell);
                field.cells.resize(self.time.len(), None);
                field.cells.push(Some(cell).filter(|cell| !cell.is_empty()));
            }
            self.time.push(decoded.time);
            self.stream.push(stream.to_owned());
            self.issuer.push(issuer.to_owned());
            self.fields.values_mut().for_each(|field| field.cells.resize(self.time.len(), None));
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.time.len() * (self.fields.len() + 1) >= CELLS_MAX
    }
}

fn is_number(decoded: &Decoded, cell: &str) -> bool {
    let mut texts = decoded.values.iter().filter(|value| value.value.is_none());
    let is_text = texts.any(|value| value.text.as_deref() == Some(cell));
    let is_long =
        cell.parse::<i128>().is_ok_and(|whole| whole.unsigned_abs() > 1 << f64::MANTISSA_DIGITS);
    decoded.data.is_none() && !is_text && !is_long && cell.parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use weft_api::content::decode;
    use weft_core::tx::ContentType;

    use super::*;

    #[test]
    fn columns_have_equal_lengths_and_identifiers_stay_text() {
        let mut columns = Columns::default();
        for content in [r#"{"t":1.5,"serial":"0042"}"#, r#"{"t":null,"count":9007199254740993}"#] {
            columns.add(
                &decode("s", ContentType::JSON, content.as_bytes(), 1)[0],
                "s",
                "a",
                &Selector::default(),
            );
        }
        let expected = json!({
            "t": { "cells": ["1.5", null], "has_text": false },
            "serial": { "cells": ["0042", null], "has_text": true },
            "count": { "cells": [null, "9007199254740993"], "has_text": true },
        });
        assert_eq!(json!(columns.fields), expected);
    }
}
