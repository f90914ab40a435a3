//! Export of statistics per interval, as wide CSV, long CSV or JSON Lines.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufWriter, Write},
};

use weft_api::{content::table::FIELDS_MAX, series::Series};

use super::{Format, Summary};
use crate::print::table::rows::{CellFormat, io_error};
use crate::{
    args::summary::Statistic,
    print::intervals::{self, IntervalRow},
};

/// Columns of a long table before the statistics.
const LONG_COLUMNS: [&str; 5] = ["time", "stream", "tags", "field", "unit"];

/// The contents of a table of statistics.
pub(super) struct SummaryTable<'a> {
    pub(super) series: &'a [Series],
    pub(super) statistics: &'a [Statistic],
    /// Whether the user has selected a length. Otherwise each series has one interval.
    pub(super) has_intervals: bool,
    pub(super) cells: CellFormat,
}

impl SummaryTable<'_> {
    pub(super) fn write(&self, format: &Format, writer: Box<dyn Write>) -> io::Result<Summary> {
        let rows = intervals::rows(self.series);
        let mut writer = BufWriter::new(writer);
        let mut summary = Summary::default();
        if matches!(format, Format::JsonLines) {
            for row in &rows {
                serde_json::to_writer(&mut writer, row)?;
                writer.write_all(b"\n")?;
                summary.add(row.interval.time, 1);
            }
            return writer.flush().map(|()| summary);
        }
        writer.write_all(self.cells.style.preamble())?;
        let mut writer = csv::Writer::from_writer(writer);
        let mut write = |time: Option<u64>, cells: Vec<String>| {
            time.into_iter().for_each(|time| summary.add(time, 1));
            writer.write_record(cells).map_err(io_error)
        };
        match format {
            Format::LongCsv => self.write_long(&rows, &mut write)?,
            _ => self.write_wide(&rows, &mut write)?,
        }
        writer.flush().map(|()| summary)
    }

    /// One row per interval and series. `write` gets the time of each row but the header.
    fn write_long(
        &self,
        rows: &[IntervalRow<'_>],
        write: &mut impl FnMut(Option<u64>, Vec<String>) -> io::Result<()>,
    ) -> io::Result<()> {
        let style = self.cells.style;
        let names = LONG_COLUMNS.into_iter().chain(self.statistics.iter().map(|it| it.name));
        write(None, names.map(str::to_owned).collect())?;
        for row in rows {
            let mut cells = vec![
                self.cells.time(row.interval.time),
                style.name(row.stream),
                style.text(&row.tags.to_string()),
                style.name(row.field),
                style.text(row.unit.unwrap_or_default()),
            ];
            cells.extend(self.numbers(Some(row)));
            write(Some(row.interval.time), cells)?;
        }
        Ok(())
    }

    /// One row per interval and set of tags, with a column per tag, and per statistic of a field.
    fn write_wide(
        &self,
        rows: &[IntervalRow<'_>],
        write: &mut impl FnMut(Option<u64>, Vec<String>) -> io::Result<()>,
    ) -> io::Result<()> {
        let style = self.cells.style;
        let tags = self.series.iter().flat_map(|series| series.tags.iter().map(|(name, _)| name));
        let tags = BTreeSet::from_iter(tags);
        let fields = BTreeMap::from_iter(rows.iter().map(|row| ((row.field, row.unit), row)));
        if tags.len() + fields.len() * self.statistics.len() > FIELDS_MAX {
            let cause = format!("more than {FIELDS_MAX} columns; use --long or --field");
            return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
        }
        let mut header = vec!["time".to_owned(), "stream".to_owned()];
        header.extend(tags.iter().map(|name| match *name {
            "time" | "stream" => format!("{name} (tag)"),
            _ => style.name(name),
        }));
        for field in fields.values().map(|row| row.field_with_unit()) {
            header.extend(self.statistics.iter().map(|it| format!("{}({field})", it.name)));
        }
        write(None, header)?;
        let mut groups = BTreeMap::<_, Vec<&IntervalRow<'_>>>::new();
        for row in rows {
            let start = self.has_intervals.then_some(row.interval.time);
            groups.entry((start, row.stream, row.tags)).or_default().push(row);
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|group| group.first().map(|oldest| oldest.interval.time));
        for group in groups {
            let Some(&oldest) = group.first() else { continue };
            let mut cells = vec![self.cells.time(oldest.interval.time), style.name(oldest.stream)];
            cells.extend(tags.iter().map(|it| style.text(oldest.tags.get(it).unwrap_or_default())));
            let present =
                BTreeMap::from_iter(group.iter().map(|row| ((row.field, row.unit), *row)));
            cells.extend(fields.keys().flat_map(|field| self.numbers(present.get(field).copied())));
            write(Some(oldest.interval.time), cells)?;
        }
        Ok(())
    }

    /// The cells of the statistics, which are empty without a row.
    fn numbers(&self, row: Option<&IntervalRow<'_>>) -> Vec<String> {
        let cell = |statistic: &Statistic| {
            self.cells.style.value(row.and_then(|row| (statistic.value)(row.interval)), None)
        };
        self.statistics.iter().map(cell).collect()
    }
}
