//! Parquet files: the encoding of tables, and reads of selected row groups from a store.

use std::{io::Write, ops::Range, sync::Arc};

use arrow_array::{Array, RecordBatch};
use arrow_schema::{DataType, Schema, SchemaRef, TimeUnit};
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture};
use object_store::{ObjectStore, ObjectStoreExt as _, path::Path};
use parquet::{
    arrow::{
        ArrowWriter, ParquetRecordBatchStreamBuilder,
        arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions},
        arrow_writer::ArrowWriterOptions,
        async_reader::{AsyncFileReader, ParquetRecordBatchStream},
    },
    basic::{Compression, Encoding, Type},
    errors::ParquetError,
    file::{
        metadata::{ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData},
        properties::WriterProperties,
        statistics::Statistics,
    },
};

use crate::{failure::Failure, store::HistoryStore};

/// Limits of a row group, which is the unit that a query skips or loads.
const GROUP_ROWS: usize = 128 << 10;
const GROUP_BYTES: usize = 16 << 20;

/// Rows per batch of a reader. A merge holds one batch per open file.
const READ_ROWS: usize = 1_024;

/// Creates a writer. Times and positions mostly ascend, so they are stored as differences.
pub(crate) fn writer<W: Write + Send>(
    out: W,
    schema: SchemaRef,
) -> Result<ArrowWriter<W>, Failure> {
    let mut properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(Default::default()))
        .set_max_row_group_row_count(Some(GROUP_ROWS))
        .set_max_row_group_bytes(Some(GROUP_BYTES));
    for field in schema.fields() {
        let is_time = matches!(field.data_type(), DataType::Timestamp(..));
        if is_time || matches!(field.name().as_str(), "commit" | "item") {
            properties = properties
                .set_column_dictionary_enabled(field.name().as_str().into(), false)
                .set_column_encoding(field.name().as_str().into(), Encoding::DELTA_BINARY_PACKED);
        }
    }
    let options = ArrowWriterOptions::new().with_properties(properties.build());
    Ok(ArrowWriter::try_new_with_options(out, schema, options.with_skip_arrow_metadata(true))?)
}

/// File in a store, with its footer.
pub(crate) struct StoredFile {
    pub(crate) builder: ParquetRecordBatchStreamBuilder<ObjectReader>,
    store: HistoryStore,
    name: String,
}

/// Rows of a [`StoredFile`].
pub(crate) struct FileBatches {
    batches: ParquetRecordBatchStream<ObjectReader>,
    store: HistoryStore,
    name: String,
}

impl StoredFile {
    pub(crate) async fn open(store: &HistoryStore, name: &str, size: u64) -> Result<Self, Failure> {
        let mut reader =
            ObjectReader { objects: store.objects.clone(), path: store.path(name), size };
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let footer = ArrowReaderMetadata::load_async(&mut reader, options).await;
        let footer = footer.and_then(coerce_int96).map_err(|error| store.damaged(name, error))?;
        let builder = ParquetRecordBatchStreamBuilder::new_with_metadata(reader, footer);
        Ok(Self { builder, store: store.clone(), name: name.to_owned() })
    }

    /// Opens a file that is in memory.
    pub(crate) async fn of_bytes(name: &str, bytes: Bytes) -> Result<Self, Failure> {
        let store = HistoryStore::in_memory();
        let size = bytes.len() as u64;
        store.replace(name, bytes).await?;
        Self::open(&store, name, size).await
    }

    /// Returns a value of the footer.
    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        let pairs = self.builder.metadata().file_metadata().key_value_metadata()?;
        pairs.iter().find(|pair| pair.key == key)?.value.as_deref()
    }

    /// Reads the row groups that `is_needed` accepts.
    pub(crate) fn read(
        self,
        is_needed: impl Fn(&RowGroupMetaData) -> bool,
    ) -> Result<FileBatches, Failure> {
        let Self { builder, store, name } = self;
        let groups = builder.metadata().row_groups().iter().enumerate();
        let groups = groups.filter(|(_, group)| is_needed(group)).map(|(index, _)| index).collect();
        let batches = builder.with_row_groups(groups).with_batch_size(READ_ROWS).build();
        Ok(FileBatches {
            batches: batches.map_err(|error| store.damaged(&name, error))?,
            store,
            name,
        })
    }
}

impl FileBatches {
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>, Failure> {
        self.batches.next().await.transpose().map_err(|error| self.store.damaged(&self.name, error))
    }
}

/// Whether the integer column `name` of a row group can have a value in `range`.
pub(crate) fn may_overlap(group: &RowGroupMetaData, name: &str, range: &Range<i64>) -> bool {
    let Some(Statistics::Int64(known)) = statistics(group, name) else { return true };
    known.min_opt().is_none_or(|min| *min < range.end)
        && known.max_opt().is_none_or(|max| *max >= range.start)
}

/// Whether the text column `name` of a row group can have the value `text`.
pub(crate) fn may_contain(group: &RowGroupMetaData, name: &str, text: &str) -> bool {
    statistics(group, name).is_none_or(|known| {
        known.min_bytes_opt().is_none_or(|min| min <= text.as_bytes())
            && known.max_bytes_opt().is_none_or(|max| max >= text.as_bytes())
    })
}

/// Returns the column `name` with its type.
pub(crate) fn column<'a, T: Array + 'static>(
    batch: &'a RecordBatch,
    name: &str,
) -> Result<&'a T, Failure> {
    let found = batch.column_by_name(name).and_then(|found| found.as_any().downcast_ref());
    found.ok_or_else(|| missing_column(name))
}

pub(crate) fn missing_column(name: &str) -> Failure {
    Failure::failed(format!("a file of the table lacks the column {name}, or has another type"))
        .next("read files of other writers with `weft sql`")
}

/// Selects microseconds for times of the type `int96`, which Spark writes by default.
fn coerce_int96(footer: ArrowReaderMetadata) -> Result<ArrowReaderMetadata, ParquetError> {
    let columns = footer.parquet_schema().root_schema().get_fields();
    let fields = footer.schema().fields().iter().zip(columns).map(|(field, column)| {
        let field = field.as_ref().clone();
        if column.is_primitive() && column.get_physical_type() == Type::INT96 {
            return field.with_data_type(DataType::Timestamp(TimeUnit::Microsecond, None));
        }
        field
    });
    let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
    ArrowReaderMetadata::try_new(
        footer.metadata().clone(),
        ArrowReaderOptions::new().with_schema(schema),
    )
}

fn statistics<'a>(group: &'a RowGroupMetaData, name: &str) -> Option<&'a Statistics> {
    group.columns().iter().find(|column| column.column_descr().name() == name)?.statistics()
}

/// Reads ranges of an object.
pub(crate) struct ObjectReader {
    objects: Arc<dyn ObjectStore>,
    path: Path,
    size: u64,
}

impl AsyncFileReader for ObjectReader {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        async move { self.objects.get_range(&self.path, range).await.map_err(external) }.boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, ParquetError>> {
        async move { self.objects.get_ranges(&self.path, &ranges).await.map_err(external) }.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        let reader = ParquetMetaDataReader::new();
        let size = self.size;
        async move { reader.load_and_finish(self, size).await.map(Arc::new) }.boxed()
    }
}

fn external(error: object_store::Error) -> ParquetError {
    ParquetError::External(Box::new(error))
}

impl From<ParquetError> for Failure {
    fn from(error: ParquetError) -> Self {
        Self::failed(format!("cannot encode a Parquet file: {error}"))
    }
}
