//! Table provider: opens only the files whose statistics in the log can match a query's filters.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use arrow_array::RecordBatch;
use arrow_schema::{DataType, Field, FieldRef, SchemaBuilder, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::{Session, TableProvider},
    common::{
        ColumnStatistics, Result, ScalarValue, Statistics, pruning::PrunableStatistics,
        stats::Precision,
    },
    datasource::{MemTable, TableType, listing::ListingTableUrl},
    execution::SessionState,
    logical_expr::{TableProviderFilterPushDown, utils::conjunction},
    physical_optimizer::pruning::PruningPredicateBuilder,
    physical_plan::ExecutionPlan,
    prelude::{Expr, ParquetReadOptions, SessionContext, cast, col},
};
use futures_util::future::try_join_all;
use object_store::ObjectStoreExt as _;
use url::Url;
use weft_formats::history::HistoryPosition;

use crate::{
    coverage::{Coverage, Gap, describe_gaps},
    delta::{DeltaLog, action::Add},
    rows::{PARTITION, Table},
    source::Feed,
};

/// Number of files whose statistics are in memory at once.
const PRUNED_AT_ONCE: usize = 1_024;

/// Number of requests for the existence of files that run at once.
const CHECKED_AT_ONCE: usize = 32;

const DAY_MS: u64 = 86_400_000;

/// The files of a log, and the rows of the unfinished span.
#[derive(Debug)]
pub(super) struct LoggedTable {
    table: Table,
    /// The files with their URLs.
    files: Vec<(String, Add)>,
    recent: Vec<RecordBatch>,
    feeds: Vec<Coverage>,
    /// Each gap with its commits, and whether a scan would have opened a file in its place.
    gaps: Vec<(Gap, Range<u64>, AtomicBool)>,
}

impl LoggedTable {
    pub(super) fn new(log: &DeltaLog, base: &Url, recent: Vec<RecordBatch>) -> Self {
        let files = log.files().map(|(name, add)| {
            let mut url = base.clone();
            let path = log.store.path(&name);
            url.path_segments_mut().expect("the URL has a host").extend(path.parts());
            (url.into(), add.clone())
        });
        let feeds = Coverage::all(log);
        let gaps = feeds.iter().flat_map(|it| it.missing().map(|gap| (gap, &it.feed)));
        let gaps = gaps.map(|(gap, feed)| {
            let [first, last] = [gap.first(), gap.last()].map(|it| HistoryPosition(it).commit().0);
            let commits = if *feed == Feed::Ledger { first..last + 1 } else { 0..u64::MAX };
            (gap.clone(), commits, AtomicBool::new(false))
        });
        Self { table: log.table, files: files.collect(), recent, gaps: gaps.collect(), feeds }
    }

    /// Notes on the gaps that can have rows for the planned query.
    pub(super) fn describe_gaps(&self) -> Vec<String> {
        describe_gaps(self.table, &self.feeds, |gap| {
            self.gaps
                .iter()
                .any(|(own, _, is_needed)| own == gap && is_needed.load(Ordering::Relaxed))
        })
    }

    fn mark_gaps(&self, state: &dyn Session, filters: &[Expr]) {
        let needed = self.prune(state, filters, &self.gaps, |(gap, commits, _), name| match name {
            "commit" => commits.clone(),
            _ => gap.since..gap.until.max(gap.since + 1),
        });
        let needed = needed.unwrap_or_else(|| vec![true; self.gaps.len()]);
        for ((.., flag), is_needed) in self.gaps.iter().zip(needed) {
            flag.fetch_or(is_needed, Ordering::Relaxed);
        }
    }

    /// Whether each part can have a matching row; `None` if statistics cannot decide the filters.
    fn prune<T>(
        &self,
        state: &dyn Session,
        filters: &[Expr],
        parts: &[T],
        range: impl Fn(&T, &str) -> Range<u64>,
    ) -> Option<Vec<bool>> {
        let filter = conjunction(filters.iter().cloned())?;
        let schema = self.schema();
        let filter = state.create_physical_expr(filter, &schema.clone().try_into().ok()?).ok()?;
        let builder = PruningPredicateBuilder::new().with_file_schema(schema.clone());
        let predicate = builder.try_build(filter).ok()?;
        let mut needed = Vec::new();
        for parts in parts.chunks(PRUNED_AT_ONCE) {
            let known = parts.iter().map(|part| {
                let of_field = |field| bounds(|name| range(part, name), field);
                let column_statistics = schema.fields().iter().map(of_field).collect();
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
        self.mark_gaps(state, filters);
        let needed = self.prune(state, filters, &self.files, |(_, add), name| add.bounds(name));
        let needed = needed.unwrap_or_else(|| vec![true; self.files.len()]);
        let files = self.files.iter().zip(needed).filter(|(_, is_needed)| *is_needed);
        let urls = Vec::from_iter(files.map(|((url, _), _)| url.clone()));
        check_files(state, &urls).await?;
        let own: &SessionState = state.as_any().downcast_ref().expect("the only kind of session");
        let context = SessionContext::new_with_state(own.clone());
        let schema = self.table.schema();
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

/// The engine would take the URL of a missing file for an empty folder.
async fn check_files(state: &dyn Session, urls: &[String]) -> Result<()> {
    for some in urls.chunks(CHECKED_AT_ONCE) {
        let mut requests = Vec::new();
        for url in some {
            let url = ListingTableUrl::parse(url)?;
            let store = state.runtime_env().object_store(&url)?;
            requests.push(async move { store.head(url.prefix()).await });
        }
        try_join_all(requests).await?;
    }
    Ok(())
}

/// Minimum and maximum of a column. A bound beyond the range of the type is null, so unknown.
fn bounds(range_of: impl Fn(&str) -> Range<u64>, field: &FieldRef) -> ColumnStatistics {
    let (min, max) = match (field.name().as_str(), field.data_type()) {
        (PARTITION, _) => {
            let day = |ms| ScalarValue::Date32(i32::try_from(ms / DAY_MS).ok());
            let range = range_of("committed");
            (day(range.start), day(range.end - 1))
        }
        (name, DataType::Timestamp(_, zone)) => {
            let micros = |ms: u64| i64::try_from(ms.saturating_mul(1_000)).ok();
            let time = |ms| ScalarValue::TimestampMicrosecond(micros(ms), zone.clone());
            let range = range_of(name);
            (time(range.start), time(range.end))
        }
        (name @ "commit", _) => {
            let range = range_of(name);
            (i64::try_from(range.start).ok().into(), i64::try_from(range.end - 1).ok().into())
        }
        _ => return ColumnStatistics::new_unknown(),
    };
    ColumnStatistics::new_unknown()
        .with_min_value(Precision::Exact(min))
        .with_max_value(Precision::Exact(max))
}
