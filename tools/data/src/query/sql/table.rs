//! Table provider: opens only the files whose statistics in the log can match a query's filters.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::{DataType, Field, FieldRef, SchemaBuilder, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::{Session, TableProvider},
    common::{
        ColumnStatistics, Result, ScalarValue, Statistics, pruning::PrunableStatistics,
        stats::Precision,
    },
    datasource::{MemTable, TableType},
    execution::SessionState,
    logical_expr::{TableProviderFilterPushDown, utils::conjunction},
    physical_optimizer::pruning::PruningPredicateBuilder,
    physical_plan::ExecutionPlan,
    prelude::{Expr, ParquetReadOptions, SessionContext, cast, col},
};
use url::Url;

use crate::{
    delta::{DeltaLog, action::Add},
    rows::{PARTITION, Table},
};

/// Number of files whose statistics are in memory at once.
const PRUNED_AT_ONCE: usize = 1_024;

const DAY_MS: u64 = 86_400_000;

/// The files of a log, and the rows of the unfinished span.
#[derive(Debug)]
pub(super) struct LoggedTable {
    table: Table,
    /// The files with their URLs.
    files: Vec<(String, Add)>,
    recent: Vec<RecordBatch>,
}

impl LoggedTable {
    pub(super) fn new(log: &DeltaLog, base: &Url, recent: Vec<RecordBatch>) -> Self {
        let files = log.files().map(|(name, add)| {
            let (mut url, path) = (base.clone(), log.store.path(&name));
            url.path_segments_mut().expect("the URL has a host").extend(path.parts());
            (url.into(), add.clone())
        });
        Self { table: log.table, files: files.collect(), recent }
    }

    /// Whether each file can have a matching row; `None` if statistics cannot decide the filters.
    fn prune(&self, state: &dyn Session, filters: &[Expr]) -> Option<Vec<bool>> {
        let (filter, schema) = (conjunction(filters.iter().cloned())?, self.schema());
        let filter = state.create_physical_expr(filter, &schema.clone().try_into().ok()?).ok()?;
        let builder = PruningPredicateBuilder::new().with_file_schema(schema.clone());
        let (predicate, mut needed) = (builder.try_build(filter).ok()?, Vec::new());
        for files in self.files.chunks(PRUNED_AT_ONCE) {
            let known = files.iter().map(|(_, add)| {
                let column_statistics = schema.fields().iter().map(|it| bounds(add, it)).collect();
                Arc::new(Statistics { column_statistics, ..Statistics::default() })
            });
            let known = PrunableStatistics::new(known.collect(), schema.clone());
            needed.extend(predicate.prune(&known).ok()?);
        }
        Some(needed)
    }
}

#[async_trait]
impl TableProvider for LoggedTable {
    fn schema(&self) -> SchemaRef {
        let mut schema = SchemaBuilder::from(self.table.schema().fields());
        schema.push(Field::new(PARTITION, DataType::Date32, true));
        Arc::new(schema.finish())
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Exact; filters.len()])
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let needed = self.prune(state, filters).unwrap_or_else(|| vec![true; self.files.len()]);
        let files = self.files.iter().zip(needed).filter(|(_, is_needed)| *is_needed);
        let urls = Vec::from_iter(files.map(|((url, _), _)| url.clone()));
        let own: &SessionState = state.as_any().downcast_ref().expect("the only kind of session");
        let (context, schema) = (SessionContext::new_with_state(own.clone()), self.table.schema());
        let recent = MemTable::try_new(schema.clone(), vec![self.recent.clone()])?;
        let mut frame = context.read_table(Arc::new(recent))?;
        if !urls.is_empty() {
            let options = ParquetReadOptions::default().schema(&schema);
            frame = context.read_parquet(urls, options).await?.union(frame)?;
        }
        let frame = frame.with_column(PARTITION, cast(col("committed"), DataType::Date32))?;
        frame.into_view().scan(state, projection, filters, limit).await
    }
}

/// Minimum and maximum of a column. A bound beyond the range of the type is null, so unknown.
fn bounds(add: &Add, field: &FieldRef) -> ColumnStatistics {
    let (min, max) = match (field.name().as_str(), field.data_type()) {
        (PARTITION, _) => {
            let day = |ms| ScalarValue::Date32(i32::try_from(ms / DAY_MS).ok());
            let range = add.bounds("committed");
            (day(range.start), day(range.end - 1))
        }
        (name, DataType::Timestamp(_, zone)) => {
            let micros = |ms: u64| i64::try_from(ms.saturating_mul(1_000)).ok();
            let time = |ms| ScalarValue::TimestampMicrosecond(micros(ms), zone.clone());
            let range = add.bounds(name);
            (time(range.start), time(range.end))
        }
        (name @ "commit", _) => {
            let range = add.bounds(name);
            (i64::try_from(range.start).ok().into(), i64::try_from(range.end - 1).ok().into())
        }
        _ => return ColumnStatistics::new_unknown(),
    };
    ColumnStatistics::new_unknown()
        .with_min_value(Precision::Exact(min))
        .with_max_value(Precision::Exact(max))
}
