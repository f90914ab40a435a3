//! Rows: the schemas of the tables, and the conversion of records to rows.
//!
//! A change of a name, a type or a meaning needs a new table. A change of the conversion needs a
//! new version of [`weft_formats::Rules`].

mod batch;
mod buffer;
pub(crate) mod readings;
mod sorted;

use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, SchemaRef, TimeUnit};
use serde_json::json;

pub(crate) use self::{batch::BatchBuilder, buffer::RowBuffer, sorted::SortedReadings};

/// Partition column: the UTC day of `committed`. Its values are in the names of folders only.
pub(crate) const PARTITION: &str = "commit_day";

/// Table of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Table {
    Readings,
    Transfers,
    Chunks,
    Commits,
    Proofs,
}

/// Type of a column.
#[derive(Clone, Copy, Debug)]
enum ColumnType {
    Time,
    Text,
    Double,
    Int,
    Long,
    Amount,
    Binary,
}

use ColumnType::{Amount, Binary, Double, Int, Long, Text, Time};

impl Table {
    pub(crate) const ALL: [Self; 5] =
        [Self::Readings, Self::Transfers, Self::Chunks, Self::Commits, Self::Proofs];

    /// Name of the table and of its folder.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Readings => "readings",
            Self::Transfers => "transfers",
            Self::Chunks => "chunks",
            Self::Commits => "commits",
            Self::Proofs => "proofs",
        }
    }

    pub(crate) const fn is_for_proofs(self) -> bool {
        matches!(self, Self::Commits | Self::Proofs)
    }

    /// Schema of the files. All columns are nullable, because NOT NULL is an optional Delta
    /// feature.
    pub(crate) fn schema(self) -> SchemaRef {
        let fields =
            self.columns().iter().map(|(name, kind)| Field::new(*name, kind.arrow(), true));
        Arc::new(Schema::new(Vec::from_iter(fields)))
    }

    /// Schema of the Delta log, with the partition column.
    pub(crate) fn delta_schema(self) -> String {
        let field =
            |(name, kind)| json!({ "name": name, "type": kind, "nullable": true, "metadata": {} });
        let fields = Vec::from_iter(self.delta_columns().map(field));
        json!({ "type": "struct", "fields": fields }).to_string()
    }

    /// Names and Delta types of the columns, with the partition column.
    pub(crate) fn delta_columns(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let columns = self.columns().iter().map(|(name, kind)| (*name, kind.delta()));
        columns.chain([(PARTITION, "date")])
    }

    /// Whether each row of an exporter has a value in this column.
    pub(crate) fn always_fills(self, column: &str) -> bool {
        !matches!(column, "value" | "unit" | "text" | "data" | "content" | "key")
            && self.delta_columns().any(|(name, _)| name == column)
    }

    #[rustfmt::skip]
    const fn columns(self) -> &'static [(&'static str, ColumnType)] {
        match self {
            Self::Readings => &[
                ("time", Time), ("committed", Time), ("stream", Text), ("issuer", Text),
                ("name", Text), ("value", Double), ("unit", Text), ("text", Text), ("type", Int),
                ("data", Binary), ("commit", Long), ("leaf", Int), ("item", Int), ("part", Int),
            ],
            Self::Transfers => &[
                ("committed", Time), ("commit", Long), ("leaf", Int), ("item", Int),
                ("issuer", Text), ("receiver", Text), ("amount", Amount), ("reference", Binary),
            ],
            Self::Chunks => &[
                ("committed", Time), ("commit", Long), ("leaf", Int), ("stream", Text),
                ("issuer", Text), ("chunk", Long), ("readings", Int), ("batch", Binary),
                ("content", Binary),
            ],
            Self::Commits => &[
                ("committed", Time), ("commit", Long), ("leaves", Int), ("record", Binary),
                ("link", Binary), ("certificate", Binary),
            ],
            Self::Proofs => &[
                ("committed", Time), ("commit", Long), ("leaf", Int), ("id", Text),
                ("outcome", Text), ("transaction", Binary), ("key", Binary),
            ],
        }
    }
}

impl ColumnType {
    fn arrow(self) -> DataType {
        match self {
            Self::Time => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::Text => DataType::Utf8,
            Self::Double => DataType::Float64,
            Self::Int => DataType::Int32,
            Self::Long => DataType::Int64,
            Self::Amount => DataType::Decimal128(20, 0),
            Self::Binary => DataType::Binary,
        }
    }

    const fn delta(self) -> &'static str {
        match self {
            Self::Time => "timestamp",
            Self::Text => "string",
            Self::Double => "double",
            Self::Int => "integer",
            Self::Long => "long",
            Self::Amount => "decimal(20,0)",
            Self::Binary => "binary",
        }
    }
}
