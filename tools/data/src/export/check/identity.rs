//! Row identity: a hash of the cells that each exporter at each node writes alike.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use arrow_array::{
    Array, RecordBatch,
    cast::AsArray as _,
    types::{Decimal128Type, Float64Type, Int32Type, Int64Type, TimestampMicrosecondType},
};
use weft_core::{codec::Decode as _, commit::Leaf, outcome::Outcome};

use crate::{failure::Failure, parquet_file::missing_column, rows::Table};

/// Length of the leaf with which the column `transaction` begins, in bytes.
const LEAF_BYTES: usize = 65;

/// The identity of each row. Equal rows have equal identities.
pub(super) fn of_rows(table: Table, batch: &RecordBatch) -> Result<Vec<u64>, Failure> {
    let mut hashers = vec![DefaultHasher::new(); batch.num_rows()];
    let schema = table.schema();
    for name in schema.fields().iter().map(|it| it.name()).filter(|it| !varies(table, it)) {
        let part: fn(&[u8]) -> &[u8] = if name == "transaction" { start_of } else { |all| all };
        let column = batch.column_by_name(name);
        let hashed = column.and_then(|column| hash_cells(column, part, &mut hashers));
        hashed.ok_or_else(|| missing_column(name))?;
    }
    Ok(hashers.iter().map(DefaultHasher::finish).collect())
}

/// An exporter without protocol 8 numbers the members of bundles differently, and the parts of a
/// proof differ between nodes.
fn varies(table: Table, column: &str) -> bool {
    match table {
        Table::Readings => matches!(column, "leaf" | "item"),
        Table::Transfers | Table::Chunks => column == "leaf",
        Table::Commits => matches!(column, "link" | "certificate"),
        Table::Proofs => column == "key",
    }
}

/// The leaf. For an applied transaction also the next byte, which tells a whole transaction from
/// its projection. Nodes differ in the bodies of other transactions.
fn start_of(transaction: &[u8]) -> &[u8] {
    let leaf = transaction.get(..LEAF_BYTES).and_then(|bytes| Leaf::from_bytes(bytes).ok());
    let is_applied = leaf.is_some_and(|leaf| leaf.outcome == Outcome::Applied);
    transaction.get(..LEAF_BYTES + usize::from(is_applied)).unwrap_or(transaction)
}

/// Returns `None` for a type that no table has.
fn hash_cells(
    column: &dyn Array,
    part: fn(&[u8]) -> &[u8],
    hashers: &mut [DefaultHasher],
) -> Option<()> {
    fn add<T: Hash>(cells: impl IntoIterator<Item = T>, hashers: &mut [DefaultHasher]) {
        cells.into_iter().zip(hashers).for_each(|(cell, hasher)| cell.hash(hasher));
    }
    if let Some(cells) = column.as_primitive_opt::<TimestampMicrosecondType>() {
        add(cells, hashers);
    } else if let Some(cells) = column.as_primitive_opt::<Int32Type>() {
        add(cells, hashers);
    } else if let Some(cells) = column.as_primitive_opt::<Int64Type>() {
        add(cells, hashers);
    } else if let Some(cells) = column.as_primitive_opt::<Decimal128Type>() {
        add(cells, hashers);
    } else if let Some(cells) = column.as_primitive_opt::<Float64Type>() {
        // Spark can rewrite -0 as 0, which the sum does too.
        add(cells.iter().map(|cell| cell.map(|value| (value + 0.0).to_bits())), hashers);
    } else if let Some(cells) = column.as_string_opt::<i32>() {
        add(cells, hashers);
    } else {
        let cells = column.as_binary_opt::<i32>()?.iter();
        add(cells.map(|cell| cell.map(part)), hashers);
    }
    Some(())
}
