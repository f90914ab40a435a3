//! CSV with one row per reading and one column per field and unit.
//!
//! The header is known only after the last reading. Rows therefore go to a temporary file first,
//! with their columns in the order of discovery.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Seek as _, Write},
};

use csv::{ByteRecord, ReaderBuilder, Writer, WriterBuilder};
use weft_api::{
    content::table::{CellStyle, FIELDS_MAX, WIDE_COLUMNS},
    series::Selector,
    time_text::TimeZone,
};
use weft_job::ExportedReading;

use super::{
    Encoder,
    rows::{CellFormat, io_error},
};
use crate::{failure::Failure, files::destination::Destination, output::Output};

pub(crate) struct WideCsv {
    writer: Box<dyn Write>,
    spool: Writer<File>,
    /// Columns of `--columns`; empty for all columns.
    selected: Vec<String>,
    /// Without `selected`, limits the columns to the tags and the fields of `--field`.
    series: Selector,
    /// Number of each field in the rows of `spool`, counted after the fixed columns.
    fields: BTreeMap<String, usize>,
    format: CellFormat,
}

impl WideCsv {
    pub(crate) fn new(
        writer: Box<dyn Write>,
        spool: File,
        selected: Vec<String>,
        series: Selector,
        format: CellFormat,
    ) -> Self {
        let spool = WriterBuilder::new().flexible(true).from_writer(spool);
        Self { writer, spool, selected, series, fields: BTreeMap::new(), format }
    }

    /// Writes a row to the temporary file.
    fn spool_row(&mut self, fixed: &[String], row: BTreeMap<String, String>) -> io::Result<()> {
        let mut cells = BTreeMap::new();
        for (name, cell) in row {
            let count = self.fields.len();
            cells.insert(*self.fields.entry(name).or_insert(count), cell);
        }
        if self.fields.len() > FIELDS_MAX {
            let cause = format!("more than {FIELDS_MAX} fields; use --long or --columns");
            return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
        }
        let count = cells.last_key_value().map_or(0, |(last, _)| last + 1);
        let fields = (0..count).map(|number| cells.remove(&number).unwrap_or_default());
        self.spool.write_record(fixed.iter().cloned().chain(fields)).map_err(io_error)
    }
}

/// Writes `readings` with all their columns, and returns the number of rows.
pub(crate) fn write_table(
    readings: impl Iterator<Item = ExportedReading>,
    destination: &Destination,
    writer: Box<dyn Write + Send>,
    zone: TimeZone,
    output: Output,
) -> Result<u64, Failure> {
    let write = || {
        let spool = destination.temporary_file()?;
        let format = CellFormat { zone, style: CellStyle::Guarded };
        let mut table =
            Box::new(WideCsv::new(writer, spool, Vec::new(), Selector::default(), format));
        let rows = readings.map(|reading| table.write(&reading)).sum::<io::Result<u64>>()?;
        table.finish(output).map(|()| rows)
    };
    write().map_err(|error| destination.failure(&error))
}

/// Gives a note for each selected column that no reading has.
pub(crate) fn report_missing<'a>(names: impl Iterator<Item = &'a String>, output: Output) {
    for name in names.filter(|name| !WIDE_COLUMNS.contains(&name.as_str())) {
        output.note(&format!(
            "note: no reading has the column {name:?}; a name includes its unit: \"temp (Cel)\""
        ));
    }
}

impl Encoder for WideCsv {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        let fixed = self.format.style.wide_start(&self.format.origin(reading));
        let decoded = &reading.decoded;
        let style = self.format.style;
        let rows = if self.selected.is_empty() {
            style.wide_rows(decoded, &self.series.columns(decoded))
        } else {
            style.wide_rows(decoded, &self.selected)
        };
        rows.into_iter().map(|row| self.spool_row(&fixed, row).map(|()| 1)).sum()
    }

    fn finish(self: Box<Self>, output: Output) -> io::Result<()> {
        let Self { mut writer, spool, selected: mut header, fields, format, .. } = *self;
        if header.is_empty() {
            header
                .extend(WIDE_COLUMNS.map(str::to_owned).into_iter().chain(fields.keys().cloned()));
        }
        let source = |name: &String| {
            let fixed = WIDE_COLUMNS.iter().position(|fixed| fixed == name);
            fixed.or_else(|| Some(WIDE_COLUMNS.len() + fields.get(name)?))
        };
        let sources: Vec<Option<usize>> = header.iter().map(source).collect();
        report_missing(header.iter().filter(|name| source(name).is_none()), output);
        writer.write_all(format.style.preamble())?;
        let mut writer = Writer::from_writer(writer);
        writer.write_record(header.iter().map(|name| format.style.name(name))).map_err(io_error)?;
        let mut file = spool.into_inner().map_err(csv::IntoInnerError::into_error)?;
        file.rewind()?;
        let mut rows = ReaderBuilder::new().has_headers(false).flexible(true).from_reader(file);
        let mut row = ByteRecord::new();
        while rows.read_byte_record(&mut row).map_err(io_error)? {
            let cells = sources.iter().map(|at| at.and_then(|at| row.get(at)).unwrap_or_default());
            writer.write_record(cells).map_err(io_error)?;
        }
        writer.flush()
    }
}
