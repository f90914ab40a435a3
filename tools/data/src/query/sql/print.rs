//! Output of a query: a table for people, CSV, or JSON Lines.

use std::{io::Write as _, sync::Arc};

use arrow_array::{ArrayRef, RecordBatch, StringArray, cast::AsArray as _};
use arrow_json::{WriterBuilder, writer::LineDelimited};
use arrow_schema::{ArrowError, DataType};
use datafusion::{
    arrow::{compute::cast, csv, util::pretty::pretty_format_batches_with_schema},
    execution::SendableRecordBatchStream,
};
use futures_util::TryStreamExt as _;
use weft_formats::foreign;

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
    let mut shown = Vec::new();
    let mut rows = 0;
    while rows <= TABLE_ROWS_MAX
        && let Some(batch) = batches.try_next().await?
    {
        shown.push(batch.slice(0, batch.num_rows().min(TABLE_ROWS_MAX - rows)));
        rows += batch.num_rows();
    }
    let table = pretty_format_batches_with_schema(batches.schema(), &shown);
    write(table.map(|table| foreign::lines(&format!("{table}\n")).as_bytes().into()))?;
    if rows > TABLE_ROWS_MAX {
        output.note(&format!("note: only the first {TABLE_ROWS_MAX} rows; --csv prints all"));
    }
    Ok(())
}

fn encode(batch: &RecordBatch, is_csv: bool, has_header: bool) -> Result<Vec<u8>, ArrowError> {
    let mut bytes = Vec::new();
    if is_csv {
        csv::WriterBuilder::new()
            .with_header(has_header)
            .build(&mut bytes)
            .write(&with_text_cells(batch)?)?;
    } else {
        let builder = WriterBuilder::new().with_explicit_nulls(true);
        builder.build::<_, LineDelimited>(&mut bytes).write(batch)?;
    }
    Ok(bytes)
}

/// Keeps a spreadsheet from executing the texts of a batch.
fn with_text_cells(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let guard = |column: &ArrayRef| -> Result<ArrayRef, ArrowError> {
        use DataType::{Dictionary, LargeUtf8, Utf8, Utf8View};
        if !matches!(column.data_type(), Utf8 | LargeUtf8 | Utf8View | Dictionary(..)) {
            return Ok(column.clone());
        }
        let texts = cast(column, &Utf8)?;
        Ok(Arc::new(StringArray::from_iter(
            texts.as_string::<i32>().iter().map(|text| text.map(foreign::cell)),
        )))
    };
    let columns: Vec<_> = batch.columns().iter().map(guard).collect::<Result<_, _>>()?;
    let schema = batch.schema();
    let names = schema.fields().iter().map(|field| foreign::cell(field.name()));
    RecordBatch::try_from_iter(names.zip(columns))
}

fn write(bytes: Result<Vec<u8>, ArrowError>) -> Result<(), Failure> {
    let bytes =
        bytes.map_err(|error| Failure::failed(format!("cannot print the result: {error}")))?;
    foreign::Stdout::default().write_all(&bytes).map_err(Failure::of_stdout)
}
