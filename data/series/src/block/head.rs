//! Head of a block: the bounds of its rows, its columns, and their summaries.
//!
//! ```text
//! rows, first key, last key, lowest and highest position, earliest commit
//! number of columns; for each: label, field, unit, count, and after a count above 0:
//!     minimum, maximum, sum, first key and value, last key and value
//! ```
//!
//! The column of the [merge mark](crate::mark) has a summary, that of its first cell, only if the
//! block has nothing to merge.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    has_versions,
    wire::{Reader, put_difference, put_id, put_integer, put_text},
};
use crate::{Column, Row, RowId, Sample, Summary};

/// Number of rows from which a head has summaries. Those of fewer rows would exceed the rows.
const SUMMARISED_FROM: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Head {
    pub(super) rows: usize,
    pub(super) first: RowId,
    pub(super) last: RowId,
    pub(super) lowest_position: u64,
    pub(super) highest_position: u64,
    pub(super) earliest_commit: u64,
    /// Sorted by column.
    pub(super) columns: Vec<(Arc<Column>, Option<Summary>)>,
}

impl Head {
    pub(super) fn of(first: RowId, last: RowId, rows: &[Row]) -> Self {
        let mut columns = BTreeMap::new();
        for cell in rows.iter().flat_map(|row| &row.cells) {
            columns.entry(cell.column.clone()).or_insert(None);
        }
        if rows.len() >= SUMMARISED_FROM {
            columns.extend(super::summarise(rows).into_iter().map(|(key, it)| (key, Some(it))));
            if let Some((_, summary)) = columns.iter_mut().find(|(column, _)| column.is_mark())
                && !has_versions(rows)
            {
                *summary =
                    rows.iter().find_map(|row| Some(Summary::of(row.id, row.mark()?.value?)));
            }
        }
        let positions = || rows.iter().map(|row| row.id.position);
        Self {
            rows: rows.len(),
            first,
            last,
            lowest_position: positions().min().unwrap_or_default(),
            highest_position: positions().max().unwrap_or_default(),
            earliest_commit: rows.iter().map(|row| row.committed).min().unwrap_or_default(),
            columns: columns.into_iter().collect(),
        }
    }

    pub(super) const fn has_summaries(&self) -> bool {
        self.rows >= SUMMARISED_FROM
    }

    pub(super) fn can_have_versions(&self) -> bool {
        self.columns.iter().any(|(column, summary)| column.is_mark() && summary.is_none())
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let Self { first, .. } = *self;
        put_integer(self.rows as u64, out);
        put_id(first, RowId::default(), out);
        put_id(self.last, first, out);
        let RowId { mut time, mut position, .. } = first;
        put_difference(self.lowest_position, &mut position, out);
        put_difference(self.highest_position, &mut position, out);
        put_difference(self.earliest_commit, &mut time, out);
        put_integer(self.columns.len() as u64, out);
        for (column, summary) in &self.columns {
            let Column { label, field, unit } = &**column;
            put_text(Some(label), out);
            // Most fields have the name of their label, which the empty text stands for.
            let field =
                field.as_ref().map(|it| if it == label { String::new() } else { format!("={it}") });
            put_text(field.as_deref(), out);
            put_text(unit.as_deref(), out);
            put_integer(summary.map_or(0, |summary| summary.count), out);
            let Some(summary) = summary else { continue };
            out.extend(
                [summary.min, summary.max, summary.sum].map(f64::to_le_bytes).as_flattened(),
            );
            for Sample { id, value } in [summary.first, summary.last] {
                put_id(id, first, out);
                out.extend(value.to_le_bytes());
            }
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let rows = reader.small()?;
        let first = reader.id(RowId::default())?;
        let RowId { mut time, mut position, .. } = first;
        Some(Self {
            rows,
            first,
            last: reader.id(first)?,
            lowest_position: reader.difference(&mut position)?,
            highest_position: reader.difference(&mut position)?,
            earliest_commit: reader.difference(&mut time)?,
            columns: (0..reader.integer()?)
                .map(|_| read_column(reader, first))
                .collect::<Option<_>>()?,
        })
    }
}

fn read_column(reader: &mut Reader<'_>, base: RowId) -> Option<(Arc<Column>, Option<Summary>)> {
    let label = reader.text()??;
    let field = reader.text()?.map(|text| text.strip_prefix('=').unwrap_or(label).to_owned());
    let unit = reader.text()?.map(str::to_owned);
    let column = Arc::new(Column { label: label.to_owned(), field, unit });
    let count = reader.integer()?;
    if count == 0 {
        return Some((column, None));
    }
    let min = reader.float()?;
    let max = reader.float()?;
    let sum = reader.float()?;
    let mut sample = || Some(Sample { id: reader.id(base)?, value: reader.float()? });
    Some((column, Some(Summary { count, min, max, sum, first: sample()?, last: sample()? })))
}
