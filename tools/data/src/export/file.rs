//! Span file: a Parquet file that is named after its first record, and states its last position.
//!
//! Invariant: a file is never replaced. An exporter that finds the name taken uses that file, and
//! continues after its last position. So readers without the log see no row twice either.

use std::collections::BTreeMap;

use arrow_array::{Int64Array, RecordBatch, TimestampMicrosecondArray};
use parquet::file::metadata::KeyValue;
use serde_json::{Value, json};
use weft_api::machine_time;
use weft_core::time::Time;
use weft_job::CommitMark;

use crate::{
    delta::{DeltaLog, RULES_PROPERTY, action::Add},
    failure::Failure,
    output::{Output, format_time},
    parquet_file::{self, StoredFile, column},
    rows::PARTITION,
};

/// Keys in the footer: the last position, its commit, and the statistics for the log.
pub(crate) const LAST: &str = "weft.last";
const MARK: &str = "weft.commit";
const STATS: &str = "weft.stats";

/// File in the store that the log may lack.
pub(super) struct SpanFile {
    pub(super) add: Add,
    /// Last position that the file covers.
    pub(super) last: u64,
    /// Commit of that position, if it is known.
    pub(super) mark: Option<CommitMark>,
    pub(super) rows: u64,
}

impl SpanFile {
    /// Creates the file `stem` for the records up to `last`, or finds an existing one.
    pub(super) async fn create(
        log: &DeltaLog,
        stem: &str,
        committed: Time,
        last: u64,
        mark: Option<CommitMark>,
        batches: impl Iterator<Item = RecordBatch>,
    ) -> Result<Self, Failure> {
        let day: String = format_time(committed.as_millis()).chars().take(10).collect();
        let path = format!("{PARTITION}={day}/{stem}.parquet");
        let store = &log.store;
        let name = format!("{}/{path}", log.table.name());
        let mut writer = parquet_file::writer(Vec::new(), log.table.schema())?;
        let mut bounds = Bounds::default();
        for batch in batches {
            bounds.include(&batch);
            writer.write(&batch)?;
        }
        let rows = bounds.rows;
        let stats = bounds.stats().to_string();
        let rules = log.rules()?.number().to_string();
        let ends = [(LAST, &last.to_string()), (MARK, &json!(mark).to_string())];
        for (key, value) in [(RULES_PROPERTY, &rules), (STATS, &stats)].into_iter().chain(ends) {
            writer.append_key_value_metadata(KeyValue::new(key.to_owned(), value.to_owned()));
        }
        let bytes = bytes::Bytes::from(writer.into_inner()?);
        let add = |size, stats: &str| Add {
            path: path.clone(),
            partition_values: [(PARTITION.to_owned(), Some(day.clone()))].into(),
            size,
            modification_time: machine_time().as_millis(),
            data_change: true,
            stats: Some(stats.to_owned()),
            tags: None,
            deletion_vector: None,
        };
        // A store can report a conflict with a write that fails afterwards.
        let size = loop {
            if store.create(&name, bytes.clone()).await? {
                return Ok(Self { add: add(bytes.len() as u64, &stats), last, mark, rows });
            }
            if let Some(size) = store.size(&name).await? {
                break size;
            }
        };
        let found = StoredFile::open(store, &name, size).await?;
        let found_rows = found.builder.metadata().file_metadata().num_rows().unsigned_abs();
        let found_last = found.property(LAST).and_then(|text| text.parse().ok());
        let mark = found.property(MARK).and_then(|text| serde_json::from_str(text).ok());
        match (found.property(RULES_PROPERTY) == Some(&rules), found_last, found.property(STATS)) {
            (true, Some(found), Some(stats)) if found != last || found_rows == rows => {
                Ok(Self { add: add(size, stats), last: found, mark, rows: found_rows })
            }
            _ => Err(store.damaged(&name, format!("other rules, or {found_rows} rows for {rows}"))),
        }
    }
}

/// Reports a file that the log has got.
pub(super) fn show_file(log: &DeltaLog, file: &SpanFile, output: Output) {
    let name = format!("{}/{}", log.table.name(), file.add.path);
    let rows = file.rows;
    let noun = if rows == 1 { "row" } else { "rows" };
    let value = json!({ "event": "file", "file": name, "rows": rows });
    output.show(&value, || format!("wrote {name}: {rows} {noun}"));
}

/// Number of rows, and minimum and maximum of the columns by which queries skip files.
#[derive(Default)]
struct Bounds {
    rows: u64,
    columns: BTreeMap<&'static str, (i64, i64)>,
}

impl Bounds {
    fn include(&mut self, batch: &RecordBatch) {
        self.rows += batch.num_rows() as u64;
        let time = |name| column::<TimestampMicrosecondArray>(batch, name).map(|it| it.values());
        let commits = column::<Int64Array>(batch, "commit").map(|it| it.values());
        for (name, values) in
            [("time", time("time")), ("committed", time("committed")), ("commit", commits)]
        {
            let Ok(values) = values else { continue };
            let bounds = self.columns.entry(name).or_insert((i64::MAX, i64::MIN));
            *bounds = values.iter().fold(*bounds, |(min, max), it| (min.min(*it), max.max(*it)));
        }
    }

    fn stats(&self) -> Value {
        let of = |pick: fn(&(i64, i64)) -> i64| {
            let value = |name: &str, number: i64| match name {
                "commit" => json!(number),
                _ => json!(format_time(number.unsigned_abs() / 1_000)),
            };
            BTreeMap::from_iter(self.columns.iter().map(|(name, it)| (name, value(name, pick(it)))))
        };
        let nulls = BTreeMap::from_iter(self.columns.keys().map(|name| (name, 0)));
        json!({
            "numRecords": self.rows, "minValues": of(|it| it.0), "maxValues": of(|it| it.1),
            "nullCount": nulls,
        })
    }
}
