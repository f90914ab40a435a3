//! Output of a query: a table for people, CSV, or JSON Lines.

use std::io::{self, Write as _};

use arrow_array::RecordBatch;
use arrow_json::{WriterBuilder, writer::LineDelimited};
use arrow_schema::ArrowError;
use datafusion::{
    arrow::{csv, util::pretty::pretty_format_batches_with_schema},
    execution::SendableRecordBatchStream,
};
use futures_util::TryStreamExt as _;

use crate::{failure::Failure, output::Output};

/// Maximum number of rows in a table for people.
const TABLE_ROWS_MAX: usize = 1_000;

pub(super) async fn print(
    mut batches: SendableRecordBatchStream,
    is_csv: bool,
    output: Output,
) -> Result<(), Failure> {
    if !is_csv && !output.is_json() {
        return print_table(batches, output).await;
    }
    write(encode(&RecordBatch::new_empty(batches.schema()), is_csv, true))?;
    while let Some(batch) = batches.try_next().await? {
        write(encode(&batch, is_csv, false))?;
    }
    Ok(())
}

async fn print_table(
    mut batches: SendableRecordBatchStream,
    output: Output,
) -> Result<(), Failure> {
    let (mut shown, mut rows) = (Vec::new(), 0);
    while rows <= TABLE_ROWS_MAX
        && let Some(batch) = batches.try_next().await?
    {
        shown.push(batch.slice(0, batch.num_rows().min(TABLE_ROWS_MAX - rows)));
        rows += batch.num_rows();
    }
    let table = pretty_format_batches_with_schema(batches.schema(), &shown);
    // Any account can post text with control sequences for terminals.
    let printable =
        |text: String| text.replace(|it: char| it.is_control() && it != '\n', "\u{fffd}");
    write(table.map(|table| printable(format!("{table}\n")).into_bytes()))?;
    if rows > TABLE_ROWS_MAX {
        output.note(&format!("note: only the first {TABLE_ROWS_MAX} rows; --csv prints all"));
    }
    Ok(())
}

fn encode(batch: &RecordBatch, is_csv: bool, has_header: bool) -> Result<Vec<u8>, ArrowError> {
    let mut bytes = Vec::new();
    if is_csv {
        csv::WriterBuilder::new().with_header(has_header).build(&mut bytes).write(batch)?;
    } else {
        let builder = WriterBuilder::new().with_explicit_nulls(true);
        builder.build::<_, LineDelimited>(&mut bytes).write(batch)?;
    }
    Ok(bytes)
}

fn write(bytes: Result<Vec<u8>, ArrowError>) -> Result<(), Failure> {
    let bytes =
        bytes.map_err(|error| Failure::failed(format!("cannot print the result: {error}")))?;
    io::stdout().write_all(&bytes).map_err(Failure::of_stdout)
}
