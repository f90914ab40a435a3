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
use weft_client::host::content::{Decoded, NamedValue};
use weft_job::ExportedReading;

use super::{
    Encoder,
    rows::{CellFormat, io_error},
};
use crate::output::Output;

/// Columns of every row, before the fields.
const FIXED: [&str; 3] = ["time", "stream", "issuer"];

/// Column of binary content.
const BINARY: &str = "data (hex)";

/// Maximum number of fields, which limits the memory of the header and the length of a row.
const FIELDS_MAX: usize = 1_024;

pub(super) struct WideCsv {
    writer: Writer<Box<dyn Write>>,
    spool: Writer<File>,
    /// Columns of `--columns`; empty for all columns.
    selected: Vec<String>,
    /// Number of each field in the rows of `spool`, counted after the fixed columns.
    fields: BTreeMap<String, usize>,
    format: CellFormat,
}

impl WideCsv {
    pub(super) fn new(
        writer: Box<dyn Write>,
        spool: File,
        selected: Vec<String>,
        format: CellFormat,
    ) -> Self {
        let spool = WriterBuilder::new().flexible(true).from_writer(spool);
        let writer = Writer::from_writer(writer);
        Self { writer, spool, selected, fields: BTreeMap::new(), format }
    }

    /// Writes a row to the temporary file and empties `cells`.
    fn spool_row(
        &mut self,
        fixed: &[String],
        cells: &mut BTreeMap<usize, String>,
    ) -> io::Result<()> {
        let count = cells.last_key_value().map_or(0, |(last, _)| last + 1);
        let fields = (0..count).map(|number| cells.remove(&number).unwrap_or_default());
        self.spool.write_record(fixed.iter().cloned().chain(fields)).map_err(io_error)
    }
}

impl Encoder for WideCsv {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        let (decoded, format) = (&reading.decoded, &self.format);
        let fixed =
            [format.time(decoded.time), format.text(&reading.stream), reading.issuer.clone()];
        let values =
            decoded.values.iter().map(|value| (column_name(decoded, value), format.value(value)));
        let mut values: Vec<_> = values.collect();
        values.extend(decoded.data.clone().map(|data| (BINARY.to_owned(), data)));
        values.retain(|(name, _)| self.selected.is_empty() || self.selected.contains(name));
        let (mut cells, mut rows) = (BTreeMap::new(), 1);
        for (name, cell) in values {
            let count = self.fields.len();
            let number = *self.fields.entry(name).or_insert(count);
            if number >= FIELDS_MAX {
                let cause = format!("more than {FIELDS_MAX} fields; use --long or --columns");
                return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
            }
            // A repeated name begins a further row, so that no value is lost.
            if cells.contains_key(&number) {
                self.spool_row(&fixed, &mut cells)?;
                rows += 1;
            }
            cells.insert(number, cell);
        }
        self.spool_row(&fixed, &mut cells).map(|()| rows)
    }

    fn finish(self: Box<Self>, output: Output) -> io::Result<()> {
        let Self { mut writer, spool, selected: mut header, fields, format } = *self;
        if header.is_empty() {
            header.extend(FIXED.map(str::to_owned).into_iter().chain(fields.keys().cloned()));
        }
        let source = |name: &String| {
            let fixed = FIXED.iter().position(|fixed| fixed == name);
            fixed.or_else(|| Some(FIXED.len() + fields.get(name)?))
        };
        let sources: Vec<Option<usize>> = header.iter().map(source).collect();
        for name in header.iter().filter(|name| source(name).is_none()) {
            output.note(&format!(
                "note: no reading has the column {name:?}; a name includes its unit: \"temp (Cel)\""
            ));
        }
        writer.write_record(header.iter().map(|name| format.text(name))).map_err(io_error)?;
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

/// The unit is part of the name, so that no column mixes units.
fn column_name(decoded: &Decoded, value: &NamedValue) -> String {
    let label = decoded.label(value);
    if FIXED.contains(&label.as_str()) { format!("{label} (field)") } else { label }
}
