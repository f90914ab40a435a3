//! Merge mark: states that a point replaces the earlier values of its series and time.
//!
//! A gateway has the setting, while any node answers the queries, so the stored line has the mark:
//! its time has 20 digits. No time needs that many, and parsers accept the leading zero.
//!
//! A row keeps the mark as a cell with the rest of the time, in ns. Its label is `time`, which
//! [`weft_formats::table::column`] gives to no value.

use std::sync::{Arc, LazyLock};

use weft_core::tx::ContentType;
use weft_formats::{
    Decoded, NamedValue,
    line_protocol::{self, Point},
};

use crate::{Cell, Column, Row};

const TIME_DIGITS: usize = 20;
const LABEL: &str = "time";

static COLUMN: LazyLock<Arc<Column>> =
    LazyLock::new(|| Arc::new(Column { label: LABEL.to_owned(), field: None, unit: None }));

/// The line of a point with the merge mark. A point without a time gets no mark.
pub fn marked_line(point: &Point<'_>) -> String {
    let line = point.to_line();
    match (point.time_ns, line.rsplit_once(' ')) {
        (Some(time), Some((untimed, _))) => format!("{untimed} {time:0TIME_DIGITS$}"),
        _ => line,
    }
}

/// Whether the line of a point has the merge mark.
pub(crate) fn is_marked(line: &str) -> bool {
    line.rsplit_once(' ')
        .is_some_and(|(_, time)| time.len() == TIME_DIGITS && time.starts_with('0'))
}

/// The cell for the mark of a reading, if the reading has one.
pub(crate) fn cell_of(decoded: &Decoded) -> Option<Cell> {
    if decoded.content_type != ContentType::TEXT.0 {
        return None;
    }
    let line = decoded.text.as_deref()?;
    if !is_marked(line) {
        return None;
    }
    Some(Cell { column: COLUMN.clone(), value: Some(rest_ns(line, decoded.time)?), text: None })
}

/// Whether the line of a point has the number `field` as a string.
pub(crate) fn is_quoted_number(decoded: &Decoded, field: &NamedValue) -> bool {
    if field.value.is_none() {
        return false;
    }
    let Some(digits) = &field.text else { return false };
    let Some(line) = &decoded.text else { return false };
    // The name in the line has escapes, and lacks the measurement.
    let key = field.name.replace(' ', "\\ ").replace(',', "\\,").replace('=', "\\=");
    let own = line
        .split_once([',', ' '])
        .and_then(|(measurement, _)| key.strip_prefix(measurement)?.strip_prefix('.'));
    let is_start =
        |before: &str| before.strip_suffix([',', ' ']).is_some_and(|it| !it.ends_with('\\'));
    own.into_iter().chain([key.as_str()]).any(|key| {
        let member = format!("{key}=\"{digits}\"");
        line.match_indices(&member).any(|(at, _)| line.get(..at).is_some_and(is_start))
    })
}

impl Column {
    pub(crate) fn is_mark(&self) -> bool {
        self.field.is_none() && self.label == LABEL
    }
}

impl Row {
    pub(crate) fn mark(&self) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.column.is_mark())
    }

    /// The stated time less the time of the row, in ns; 0 if the row has no mark and no line.
    pub(crate) fn rest_ns(&self) -> f64 {
        if let Some(mark) = self.mark() {
            return mark.value.unwrap_or_default();
        }
        let mut texts = self.cells.iter().filter(|cell| cell.column.field.is_none());
        texts.find_map(|cell| rest_ns(cell.text.as_deref()?, self.id.time)).unwrap_or_default()
    }
}

fn rest_ns(line: &str, time_ms: u64) -> Option<f64> {
    let time_ns = line_protocol::parse(line, None).next()?.ok()?.time_ns?;
    Some((i128::from(time_ns) - i128::from(time_ms) * 1_000_000) as f64)
}
