//! `weft sql`: runs one query with DataFusion on the files of the log and the unfinished span.
//!
//! Invariant: a query changes nothing, and reads no other location than the history.

mod print;
mod recent;
mod table;

use std::sync::Arc;

use datafusion::{
    error::DataFusionError,
    execution::runtime_env::RuntimeEnvBuilder,
    prelude::{SQLOptions, SessionConfig, SessionContext},
};
use url::Url;
use weft_job::Sql;

use self::table::LoggedTable;
use crate::{
    coverage::{Coverage, describe_ends},
    delta::DeltaLog,
    failure::Failure,
    output::Output,
    rows::Table,
    store::HistoryStore,
};

/// Memory of a query, in bytes. Sorts and aggregations continue on disk above this size.
const MEMORY_BYTES: usize = 1 << 30;

/// Address of the store inside the engine.
const STORE_URL: &str = "weft://history";

pub(crate) async fn run(job: &Sql, output: Output) -> Result<(), Failure> {
    let store = HistoryStore::open(&job.history)?;
    let runtime = RuntimeEnvBuilder::new().with_memory_limit(MEMORY_BYTES, 1.0).build_arc()?;
    let config = SessionConfig::new().with_information_schema(true);
    let context = SessionContext::new_with_config_rt(config, runtime);
    let base = Url::parse(STORE_URL).expect("the constant is a URL");
    context.register_object_store(&base, store.objects.clone());
    let query = job.query.to_lowercase();
    let named = Vec::from_iter(Table::ALL.into_iter().filter(|table| query.contains(table.name())));
    let mut logs = Vec::new();
    for table in &named {
        logs.push(DeltaLog::open(&store, *table).await?);
    }
    let recent = recent::read(job, &logs, output).await?;
    let is_continued = recent.is_some();
    let mut recent = recent.unwrap_or_default().into_iter();
    let mut tables = Vec::new();
    for log in &logs {
        let table = Arc::new(LoggedTable::new(log, &base, recent.next().unwrap_or_default()));
        context.register_table(log.table.name(), table.clone())?;
        tables.push(table);
    }
    let options = SQLOptions::new().with_allow_ddl(false).with_allow_dml(false);
    let frame = context.sql_with_options(&job.query, options.with_allow_statements(false)).await;
    let frame = frame.map_err(|error| {
        let tables = Table::ALL.map(Table::name).join(", ");
        Failure::usage(error.strip_backtrace()).next(format!("write one query on {tables}"))
    })?;
    print::print(frame.execute_stream().await?, job.csv, output).await?;
    for (log, table) in logs.iter().zip(tables) {
        let ends = describe_ends(log.table, &Coverage::all(log), u64::MAX);
        table.describe_gaps().iter().chain(&ends).for_each(|note| output.note(note));
    }
    if is_continued {
        output.note("note: the result also has the later rows of the ledger, from the node");
    }
    Ok(())
}

impl From<DataFusionError> for Failure {
    fn from(error: DataFusionError) -> Self {
        Self::failed(format!("the query failed: {}", error.strip_backtrace()))
    }
}
