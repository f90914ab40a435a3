//! Lists: one JSON value per item, or aligned columns, with a header on a terminal.

use std::mem;

use serde::Serialize;
use weft_api::content::foreign;
use weft_text::format::{columns, padded};

use crate::{failure::Failure, output::Output};

/// Rows that are aligned together. A longer list is printed in parts.
const ROWS_MAX: usize = 1_000;

/// Width above which a cell, such as an address among names, does not widen a column.
const WIDTH_MAX: usize = 48;

/// The items of a list. Text is complete only after [`Self::finish`].
pub(crate) struct List<const N: usize> {
    /// `None` once it is printed, and in a pipe, where scripts expect one line per item.
    header: Option<[&'static str; N]>,
    rows: Vec<[String; N]>,
    output: Output,
}

impl<const N: usize> List<N> {
    pub(crate) fn new(header: [&'static str; N], output: Output) -> Self {
        Self { header: output.is_for_terminal().then_some(header), rows: Vec::new(), output }
    }

    /// A list that has its header in a pipe too.
    pub(crate) const fn with_fixed_header(header: [&'static str; N], output: Output) -> Self {
        Self { header: Some(header), rows: Vec::new(), output }
    }

    /// Adds `value`, or its cells. A column whose cells are all empty is left out.
    pub(crate) fn add(
        &mut self,
        value: &impl Serialize,
        cells: impl FnOnce() -> [String; N],
    ) -> Result<(), Failure> {
        if self.output.is_json() {
            return self.output.value(value);
        }
        self.rows.push(cells().map(|cell| foreign::line(&cell).into()));
        if self.rows.len() < ROWS_MAX { Ok(()) } else { self.print() }
    }

    pub(crate) fn finish(mut self) -> Result<(), Failure> {
        self.print()
    }

    fn print(&mut self) -> Result<(), Failure> {
        if self.rows.is_empty() {
            return Ok(());
        }
        self.output.line(&align(self.header.take(), mem::take(&mut self.rows)))
    }
}

fn align<const N: usize>(header: Option<[&str; N]>, mut rows: Vec<[String; N]>) -> String {
    let cell = |row: &[String; N], column: usize| row.get(column).cloned().unwrap_or_default();
    let widths = Vec::from_iter((0..N).map(|column| {
        let widths = rows.iter().map(|row| columns(&cell(row, column)));
        let short = widths.clone().filter(|width| (1..=WIDTH_MAX).contains(width)).max();
        short.or(widths.max()).unwrap_or_default()
    }));
    let header = header.map(|names| names.map(str::to_owned));
    rows.splice(..0, header.clone());
    let mut lines = vec![String::new(); rows.len()];
    for (column, width) in widths.into_iter().enumerate().filter(|(_, width)| *width > 0) {
        let width = header.as_ref().map_or(width, |names| width.max(cell(names, column).len()));
        for (line, row) in lines.iter_mut().zip(&rows) {
            line.push_str(&format!("{}  ", padded(&cell(row, column), width)));
        }
    }
    Vec::from_iter(lines.iter().map(|line| line.trim_end())).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aligns_the_used_columns_by_their_width() {
        let rows = [["Küche", "", "on"], ["a", "", "off"]].map(|row| row.map(str::to_owned));
        let header = Some(["NAME", "UNUSED", "STATE"]);
        assert_eq!(align(header, rows.to_vec()), "NAME   STATE\nKüche  on\na      off");
        assert_eq!(align(None, rows.to_vec()), "Küche  on\na      off");
        let wide = [["台所", "on"], ["a", "off"]].map(|row| row.map(str::to_owned));
        assert_eq!(align(None, wide.to_vec()), "台所  on\na     off");
    }

    #[test]
    fn a_long_cell_widens_only_a_column_of_long_cells() {
        let long = "x".repeat(WIDTH_MAX + 1);
        let rows = [["a", "1"], [&long, "2"]].map(|row| row.map(str::to_owned));
        assert_eq!(align(None, rows.to_vec()), format!("a  1\n{long}  2"));
        let text = align(Some(["ID", "N"]), rows[1..].to_vec());
        assert_eq!(text, format!("{:1$}  N\n{long}  2", "ID", long.len()));
    }
}
