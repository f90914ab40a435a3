//! Exactly-once export: two writers, crashes between file and log, gaps, and checkpoints.

use arrow_array::Float64Array;
use futures_util::TryStreamExt as _;
use object_store::{ObjectStoreExt as _, path::Path};
use proptest::{collection::vec, prelude::*};
use serde_json::json;
use weft_api::machine_time;
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    market::batch::{Chunk, Reading, SealLevel, SealedBatch},
    time::Time,
    tx::{ContentType, StreamName},
};

use crate::{
    coverage::Gap,
    delta::{
        DeltaLog,
        action::{Action, Remove},
    },
    export::table::{Progress, TableSettings, TableWriter},
    failure::{Exit, Failure},
    output::Output,
    parquet_file::{StoredFile, column},
    rows::Table,
    source::{Content, Feed, OpenedChunk, Record},
    store::HistoryStore,
};

/// Records are 17 minutes apart. Each third one has no row, the others have their position as
/// value.
fn record(position: u64) -> Record {
    let time = Time::from_millis(1_790_000_000_000 + position * 1_020_000);
    let bytes = position.to_string().into_bytes();
    let reading = Reading { time, content_type: ContentType::TEXT, bytes };
    let (plain_root, ciphertext, key_commitment) = Default::default();
    let (level, chunk, first, last, count) = (SealLevel::Gateway, position, time, time, 2);
    let opened = OpenedChunk {
        is_member: false,
        issuer: Address::of(KeyId::ZERO),
        stream: StreamName::parse("a/b").unwrap(),
        batch: SealedBatch {
            level,
            chunk,
            first,
            last,
            count,
            plain_root,
            ciphertext,
            key_commitment,
        },
        chunk: Chunk::new(vec![reading; 2]).unwrap(),
    };
    let has_row = !position.is_multiple_of(3);
    let content = if has_row { Content::Chunk(Box::new(opened)) } else { Content::Empty };
    Record { position, cursor: position, mark: None, leaf: 0, committed: time, content }
}

fn expected(positions: impl Iterator<Item = u64>) -> Vec<f64> {
    positions
        .filter(|position| !position.is_multiple_of(3))
        .map(|position| position as f64)
        .collect()
}

async fn open(
    store: &HistoryStore,
    genesis: &str,
    accept_gap: bool,
) -> Result<TableWriter, Failure> {
    let (genesis, kind, feed) = (genesis.to_owned(), NetworkKind::Test, Feed::Ledger);
    let settings = TableSettings {
        genesis,
        kind,
        feed,
        span_ms: None,
        file_rows: Some(2),
        spans_days: false,
        accept_gap,
    };
    let mut writer =
        TableWriter::open(store, Table::Readings, &settings, Output::new(true)).await?;
    writer.begin(&Gap::start(0, 0)).await.map(|()| writer)
}

/// Writes the records up to `end`, as the loop of an exporter does.
async fn export(writer: &mut TableWriter, end: u64) {
    loop {
        let records = Vec::from_iter((writer.cursor().unwrap_or(0) + 1..=end).map(record));
        if writer.push_all(&records).await.unwrap() == Progress::InOrder {
            return;
        }
    }
}

async fn complete(writer: &mut TableWriter, end: u64) {
    export(writer, end).await;
    while writer.flush().await.unwrap() == Progress::Moved {
        export(writer, end).await;
    }
}

/// Appends entries as another writer.
async fn append_entries(store: &HistoryStore, count: usize) {
    let mut log = DeltaLog::open(store, Table::Readings).await.unwrap();
    for _ in 0..count {
        assert!(log.try_append("WRITE", Vec::new()).await.unwrap());
    }
}

async fn objects(store: &HistoryStore, ending: &str) -> Vec<(String, u64)> {
    let all: Vec<_> = store.objects.list(None).try_collect().await.unwrap();
    let all = all.into_iter().map(|one| (one.location.to_string(), one.size));
    all.filter(|(name, _)| name.ends_with(ending) && !name.contains("checkpoint")).collect()
}

/// The sorted values of the table. Readers with and without the log must see the same files.
async fn values(store: &HistoryStore) -> Vec<f64> {
    let log = DeltaLog::open(store, Table::Readings).await.unwrap();
    let files = Vec::from_iter(log.files().map(|(name, add)| (name, add.size)));
    assert_eq!(files, objects(store, ".parquet").await);
    let mut values = Vec::new();
    for (name, size) in files {
        let mut batches =
            StoredFile::open(store, &name, size).await.unwrap().read(|_| true).unwrap();
        while let Some(batch) = batches.next().await.unwrap() {
            values.extend(column::<Float64Array>(&batch, "value").unwrap().values());
        }
    }
    values.sort_by(f64::total_cmp);
    values
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn two_writers_with_crashes_write_each_row_once(
        steps in vec((0..2_usize, 0..5, 1..5_u64), 0..16),
    ) {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            let store = HistoryStore::in_memory();
            let start = async || open(&store, "a", false).await.unwrap();
            let mut writers = [start().await, start().await];
            for (index, action, count) in steps {
                let writer = writers.get_mut(index).unwrap();
                let end = (writer.cursor().unwrap_or(0) + count).min(30);
                export(writer, end).await;
                let entries = objects(&store, ".json").await;
                if action < 2 {
                    writer.flush().await.unwrap();
                }
                if action == 1 {
                    // The process ended after it wrote the file, and before it wrote the log.
                    for (name, _) in objects(&store, ".json").await.split_off(entries.len()) {
                        store.objects.delete(&Path::parse(name).unwrap()).await.unwrap();
                    }
                }
                if matches!(action, 1 | 2) {
                    *writer = start().await;
                }
            }
            for writer in &mut writers {
                complete(writer, 30).await;
            }
            assert_eq!(values(&store).await, expected(1..=30));
        });
    }
}

#[tokio::test]
async fn a_gap_ends_the_export_unless_it_is_accepted_and_recorded() {
    let store = HistoryStore::in_memory();
    let mut writer = open(&store, "a", false).await.unwrap();
    export(&mut writer, 4).await;
    let failure = writer.push_all(&[record(10)]).await.unwrap_err();
    assert_eq!(failure.exit, Exit::NotFound);
    assert!(failure.cause.contains("0.5") && failure.cause.contains("0.10"), "{}", failure.cause);
    let mut writer = open(&store, "a", true).await.unwrap();
    writer.push_all(&[record(10)]).await.unwrap();
    complete(&mut writer, 12).await;
    assert_eq!(values(&store).await, expected((1..=4).chain(10..=12)));
    let log = DeltaLog::open(&store, Table::Readings).await.unwrap();
    assert_eq!(log.cursor("weft.ledger.gap.5"), Some(9));
}

#[tokio::test]
async fn a_checkpoint_replaces_the_entries_before_it() {
    let store = HistoryStore::in_memory();
    complete(&mut open(&store, "a", false).await.unwrap(), 330).await;
    let entries = objects(&store, ".json").await;
    assert!(entries.len() > 100);
    for (name, _) in entries.into_iter().take(100) {
        store.objects.delete(&Path::parse(name).unwrap()).await.unwrap();
    }
    complete(&mut open(&store, "a", false).await.unwrap(), 340).await;
    assert_eq!(values(&store).await, expected(1..=340));
    let pointer = "readings/_delta_log/_last_checkpoint";
    for outdated in [r#"{"version":7}"#, r#"{"version":100,"parts":2}"#, "{"] {
        store.replace(pointer, outdated.into()).await.unwrap();
        assert_eq!(values(&store).await, expected(1..=340), "{outdated}");
    }
    store.discard(pointer).await;
    assert_eq!(values(&store).await, expected(1..=340));
    store.discard(&format!("readings/_delta_log/{:020}.checkpoint.parquet", 100)).await;
    assert!(open(&store, "a", false).await.is_err(), "an incomplete log gets no new first entry");
}

#[tokio::test]
async fn an_idle_writer_does_not_write_into_the_gap_of_a_cleanup() {
    let store = HistoryStore::in_memory();
    let mut idle = open(&store, "a", false).await.unwrap();
    complete(&mut idle, 4).await;
    append_entries(&store, 110).await;
    for (name, _) in objects(&store, ".json").await.into_iter().take(100) {
        store.discard(&name).await;
    }
    complete(&mut idle, 9).await;
    assert_eq!(values(&store).await, expected(1..=9));
}

#[tokio::test]
async fn the_rows_of_a_replaced_entry_are_added_again() {
    for end in 1..8 {
        let store = HistoryStore::in_memory();
        let mut writer = open(&store, "a", false).await.unwrap();
        complete(&mut writer, end).await;
        let (last, _) = objects(&store, ".json").await.pop().unwrap();
        store.replace(&last, r#"{"commitInfo":{}}"#.into()).await.unwrap();
        complete(&mut writer, 12).await;
        assert_eq!(values(&store).await, expected(1..=12), "{end}");
    }
}

#[tokio::test]
async fn old_checkpoints_and_tombstones_are_deleted() {
    let store = HistoryStore::in_memory();
    open(&store, "a", false).await.unwrap();
    let remove = |(path, days): (&str, u64)| {
        let deletion_timestamp = Some(machine_time().as_millis() - days * 86_400_000);
        let remove = Remove {
            path: path.to_owned(),
            deletion_timestamp,
            data_change: false,
            deletion_vector: None,
        };
        Action { remove: Some(remove), ..Action::default() }
    };
    let mut log = DeltaLog::open(&store, Table::Readings).await.unwrap();
    log.try_append("OPTIMIZE", [("old", 8), ("new", 6)].map(remove).into()).await.unwrap();
    append_entries(&store, 500).await;
    let mut names = store.list("readings/_delta_log").await.unwrap();
    names.retain(|name| name.ends_with(".parquet"));
    assert_eq!(names, [400, 500].map(|version| format!("{version:020}.checkpoint.parquet")));
    let pointer = store.read("readings/_delta_log/_last_checkpoint").await.unwrap().unwrap();
    assert_eq!(pointer, r#"{"size":6,"version":500}"#, "protocol, metadata, 3 txns, 1 tombstone");
}

#[tokio::test]
async fn a_table_that_cannot_be_written_is_still_read() {
    for (old, new, cause) in [
        (r#"WriterVersion":2"#, r#"WriterVersion":8"#, "later version"),
        (r#"WriterVersion":2"#, r#"WriterVersion":7,"writerFeatures":["rowTracking"]"#, "rowTr"),
        (r#"{},\"name\":\"value"#, r#"{\"delta.invariants\":1},\"name\":\"value"#, "invariant"),
        (r#"unit\",\"nullable\":true"#, r#"unit\",\"nullable\":false"#, "NOT NULL"),
        (r#"["commit_day"]"#, "[]", "not partitioned"),
        ("weft.span_ms", "delta.enableInCommitTimestamps", "ascending times"),
        ("weft.span_ms", "delta.constraints.positive", "constraint positive"),
        ("weft.span_ms", "delta.setTransactionRetentionDuration", "can expire"),
        ("weft.ledger", "another", "lost its cursors"),
    ] {
        let store = HistoryStore::in_memory();
        complete(&mut open(&store, "a", false).await.unwrap(), 4).await;
        for (name, _) in objects(&store, ".json").await {
            let entry = String::from_utf8(store.read(&name).await.unwrap().unwrap().into());
            store.replace(&name, entry.unwrap().replace(old, new).into()).await.unwrap();
        }
        assert!(open(&store, "a", false).await.err().unwrap().cause.contains(cause), "{new}");
        assert_eq!(values(&store).await, expected(1..=4));
    }
}

#[tokio::test]
async fn tables_of_another_network_or_of_unknown_versions_are_refused() {
    let (store, first) =
        (HistoryStore::in_memory(), "readings/_delta_log/00000000000000000000.json");
    open(&store, "a", false).await.unwrap();
    assert_eq!(open(&store, "b", false).await.err().unwrap().exit, Exit::Usage);
    let entry = String::from_utf8(store.read(first).await.unwrap().unwrap().into()).unwrap();
    for (old, new) in [
        (r#"rules":"3""#, r#"rules":"99""#),
        (r#"ReaderVersion":1"#, r#"ReaderVersion":3,"readerFeatures":["v2Checkpoint"]"#),
        ("double", "float"),
    ] {
        store.replace(first, entry.replace(old, new).into()).await.unwrap();
        assert_eq!(open(&store, "a", false).await.err().unwrap().exit, Exit::Usage, "{new}");
    }
}

#[tokio::test]
async fn a_checkpoint_keeps_what_other_engines_need() {
    let store = HistoryStore::in_memory();
    let mut writer = open(&store, "a", false).await.unwrap();
    complete(&mut writer, 4).await;
    let mut log = DeltaLog::open(&store, Table::Readings).await.unwrap();
    let file = serde_json::to_value(log.files().next().unwrap().1).unwrap();
    let mut masked = file.clone();
    masked.as_object_mut().unwrap().insert(
        "deletionVector".to_owned(),
        json!({ "storageType": "i", "pathOrInlineDv": "x", "sizeInBytes": 1, "cardinality": 1 }),
    );
    let actions = json!([
        { "protocol": {
            "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": ["deletionVectors"],
            "writerFeatures": ["deletionVectors", "domainMetadata", "changeDataFeed"],
        } },
        { "domainMetadata": { "domain": "other", "configuration": "{}", "removed": false } },
        { "add": masked },
        { "remove": file },
    ]);
    log.try_append("DELETE", serde_json::from_value(actions).unwrap()).await.unwrap();
    complete(&mut writer, 330).await;
    for (name, _) in objects(&store, ".json").await.into_iter().take(100) {
        store.discard(&name).await;
    }
    let refusal = DeltaLog::open(&store, Table::Readings).await.err().unwrap();
    assert!(refusal.cause.contains("deletion vectors"), "{}", refusal.cause);
    let name = format!("readings/_delta_log/{:020}.checkpoint.parquet", 100);
    let file = StoredFile::of_bytes("copy", store.read(&name).await.unwrap().unwrap()).await;
    let batch = file.unwrap().read(|_| true).unwrap().next().await.unwrap().unwrap();
    let mut lines = arrow_json::LineDelimitedWriter::new(Vec::new());
    lines.write(&batch).unwrap();
    let text = String::from_utf8(lines.into_inner()).unwrap();
    for part in [r#""domain":"other""#, r#""changeDataFeed"]"#, r#""cardinality":1"#] {
        assert!(text.contains(part), "{part}");
    }
}
