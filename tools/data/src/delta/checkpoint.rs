//! Checkpoints: the state of a Delta log as one Parquet file, with one action per row.

use std::sync::Arc;

use arrow_json::{LineDelimitedWriter, ReaderBuilder};
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef};
use bytes::Bytes;
use parquet::{
    arrow::{ArrowWriter, ProjectionMask, arrow_reader::ParquetRecordBatchReaderBuilder},
    basic::Compression,
    file::properties::WriterProperties,
};

use super::action::Action;

/// Actions that are converted at once.
const BATCH_ROWS: usize = 1_024;

pub(super) fn encode(mut actions: impl Iterator<Item = Action>) -> Result<Bytes, ArrowError> {
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), schema(), Some(properties))?;
    let mut decoder = ReaderBuilder::new(schema()).build_decoder()?;
    loop {
        decoder.serialize(&Vec::from_iter(actions.by_ref().take(BATCH_ROWS)))?;
        let Some(batch) = decoder.flush()? else { return Ok(writer.into_inner()?.into()) };
        writer.write(&batch)?;
    }
}

/// Calls `visit` with each action. Columns that other writers add are not read.
pub(super) fn decode(bytes: Bytes, mut visit: impl FnMut(Action)) -> Result<(), ArrowError> {
    let builder = ParquetRecordBatchReaderBuilder::try_new(bytes)?;
    let known = schema();
    let is_known = |path: &[String]| {
        match path {
        [action, field, ..] => known.field_with_name(action).is_ok_and(|action| {
            matches!(action.data_type(), DataType::Struct(fields) if fields.find(field).is_some())
        }),
        _ => false,
    }
    };
    let columns = builder.parquet_schema().columns().iter().enumerate();
    let leaves = columns.filter(|(_, column)| is_known(column.path().parts())).map(|(at, _)| at);
    let mask = ProjectionMask::leaves(builder.parquet_schema(), leaves);
    for batch in builder.with_projection(mask).build()? {
        let mut lines = LineDelimitedWriter::new(Vec::new());
        lines.write(&batch?)?;
        lines.finish()?;
        for action in serde_json::Deserializer::from_slice(&lines.into_inner()).into_iter() {
            visit(action.map_err(|error| ArrowError::JsonError(error.to_string()))?);
        }
    }
    Ok(())
}

fn schema() -> SchemaRef {
    let of = |kind: DataType| move |name: &str| Field::new(name, kind.clone(), true);
    let text = of(DataType::Utf8);
    let long = of(DataType::Int64);
    let int = of(DataType::Int32);
    let flag = of(DataType::Boolean);
    let group = |name, fields: Vec<Field>| Field::new_struct(name, fields, true);
    let key = || Field::new("key", DataType::Utf8, false);
    let map = |name| Field::new_map(name, "key_value", key(), text("value"), false, true);
    let list = |name| Field::new_list(name, text("element"), true);
    let metadata = vec![
        text("id"),
        text("name"),
        text("description"),
        group("format", vec![text("provider"), map("options")]),
        text("schemaString"),
        list("partitionColumns"),
        map("configuration"),
        long("createdTime"),
    ];
    let vector = vec![
        text("storageType"),
        text("pathOrInlineDv"),
        int("offset"),
        int("sizeInBytes"),
        long("cardinality"),
    ];
    let vector = group("deletionVector", vector);
    let add = vec![
        text("path"),
        map("partitionValues"),
        long("size"),
        long("modificationTime"),
        flag("dataChange"),
        text("stats"),
        map("tags"),
        vector.clone(),
    ];
    let protocol = vec![
        int("minReaderVersion"),
        int("minWriterVersion"),
        list("readerFeatures"),
        list("writerFeatures"),
    ];
    Arc::new(Schema::new(vec![
        group("txn", vec![text("appId"), long("version"), long("lastUpdated")]),
        group("add", add),
        group("remove", vec![text("path"), long("deletionTimestamp"), flag("dataChange"), vector]),
        group("metaData", metadata),
        group("protocol", protocol),
        group("domainMetadata", vec![text("domain"), text("configuration"), flag("removed")]),
    ]))
}
