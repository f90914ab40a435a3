//! Conversion for `weft export --out FILE.parquet`: readings on standard input become one file.

use std::io::{self, BufWriter};

use weft_job::ExportedReading;

use crate::{
    failure::Failure,
    parquet_file,
    rows::{BatchBuilder, Table, readings},
};

/// Rows or bytes of input after which the rows go to the writer.
const BATCH_ROWS: usize = 8_192;
const BATCH_BYTES: usize = 8 << 20;

pub(crate) fn run() -> Result<(), Failure> {
    let mut writer = parquet_file::writer(BufWriter::new(io::stdout()), Table::Readings.schema())?;
    let mut batch = BatchBuilder::new(Table::Readings);
    let mut bytes = 0;
    for line in io::stdin().lines() {
        let line = line.map_err(Failure::failed)?;
        let reading: ExportedReading = serde_json::from_str(&line).map_err(Failure::failed)?;
        let data = readings::binary(&reading);
        readings::rows(&reading, data.as_deref()).for_each(|row| batch.push(&row.cells()));
        bytes += line.len();
        if batch.rows() >= BATCH_ROWS || bytes >= BATCH_BYTES {
            writer.write(&batch.finish())?;
            bytes = 0;
        }
    }
    writer.write(&batch.finish())?;
    Ok(writer.close().map(drop)?)
}
