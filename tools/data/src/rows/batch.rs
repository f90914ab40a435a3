//! Batch builder: collects rows in the columns of Arrow.

use arrow_array::{
    RecordBatch,
    builder::{
        ArrayBuilder, BinaryBuilder, Decimal128Builder, Float64Builder, Int32Builder, Int64Builder,
        StringBuilder, TimestampMicrosecondBuilder,
    },
};
use arrow_schema::SchemaRef;

use super::{ColumnType, Table};

/// Value of one column.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cell<'a> {
    /// In ms since the Unix epoch.
    Time(u64),
    Text(Option<&'a str>),
    Double(Option<f64>),
    Int(u32),
    Long(u64),
    Amount(u64),
    Binary(Option<&'a [u8]>),
}

/// Rows of a table.
pub(crate) struct BatchBuilder {
    schema: SchemaRef,
    columns: Vec<Column>,
    rows: usize,
}

enum Column {
    Time(TimestampMicrosecondBuilder),
    Text(StringBuilder),
    Double(Float64Builder),
    Int(Int32Builder),
    Long(Int64Builder),
    Amount(Decimal128Builder),
    Binary(BinaryBuilder),
}

impl BatchBuilder {
    pub(crate) fn new(table: Table) -> Self {
        let column = |(_, kind): &(_, ColumnType)| match kind {
            ColumnType::Time => {
                Column::Time(TimestampMicrosecondBuilder::new().with_data_type(kind.arrow()))
            }
            ColumnType::Text => Column::Text(StringBuilder::new()),
            ColumnType::Double => Column::Double(Float64Builder::new()),
            ColumnType::Int => Column::Int(Int32Builder::new()),
            ColumnType::Long => Column::Long(Int64Builder::new()),
            ColumnType::Amount => {
                Column::Amount(Decimal128Builder::new().with_data_type(kind.arrow()))
            }
            ColumnType::Binary => Column::Binary(BinaryBuilder::new()),
        };
        Self {
            schema: table.schema(),
            columns: table.columns().iter().map(column).collect(),
            rows: 0,
        }
    }

    pub(crate) const fn rows(&self) -> usize {
        self.rows
    }

    /// Appends a row. A number beyond its type becomes null.
    ///
    /// # Panics
    /// If the cells do not match the columns.
    pub(crate) fn push(&mut self, cells: &[Cell<'_>]) {
        assert_eq!(cells.len(), self.columns.len(), "a row has one cell per column");
        for pair in self.columns.iter_mut().zip(cells) {
            match pair {
                (Column::Time(column), Cell::Time(ms)) => {
                    column.append_option(
                        i64::try_from(*ms).ok().and_then(|ms| ms.checked_mul(1_000)),
                    );
                }
                (Column::Text(column), Cell::Text(text)) => column.append_option(*text),
                (Column::Double(column), Cell::Double(value)) => column.append_option(*value),
                (Column::Int(column), Cell::Int(it)) => column.append_option((*it).try_into().ok()),
                (Column::Long(column), Cell::Long(it)) => {
                    column.append_option((*it).try_into().ok())
                }
                (Column::Amount(column), Cell::Amount(it)) => column.append_value((*it).into()),
                (Column::Binary(column), Cell::Binary(bytes)) => column.append_option(*bytes),
                (_, cell) => panic!("{cell:?} does not have the type of its column"),
            }
        }
        self.rows += 1;
    }

    /// Returns the rows, and empties the builder.
    pub(crate) fn finish(&mut self) -> RecordBatch {
        let arrays = self.columns.iter_mut().map(|column| match column {
            Column::Time(column) => ArrayBuilder::finish(column),
            Column::Text(column) => ArrayBuilder::finish(column),
            Column::Double(column) => ArrayBuilder::finish(column),
            Column::Int(column) => ArrayBuilder::finish(column),
            Column::Long(column) => ArrayBuilder::finish(column),
            Column::Amount(column) => ArrayBuilder::finish(column),
            Column::Binary(column) => ArrayBuilder::finish(column),
        });
        self.rows = 0;
        RecordBatch::try_new(self.schema.clone(), arrays.collect()).expect("the columns match")
    }
}
