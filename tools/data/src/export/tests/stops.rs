//! Exporters that stop before any of their writes, from an empty place on.

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use futures_util::{FutureExt as _, stream::BoxStream};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, path::Path,
};
use proptest::{collection::vec, prelude::*};

use super::{expected_rows, export, from_commit, rows};
use crate::{
    failure::Exit,
    source::{Record, samples::ledger},
    store::HistoryStore,
};

/// A store that pauses its caller before each write, so that one poll makes one write.
#[derive(Debug)]
struct Stepped(Arc<dyn ObjectStore>);

impl fmt::Display for Stepped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Stepped {
    async fn put_opts(&self, at: &Path, bytes: PutPayload, how: PutOptions) -> Result<PutResult> {
        tokio::task::yield_now().await;
        self.0.put_opts(at, bytes, how).await
    }

    async fn put_multipart_opts(
        &self,
        at: &Path,
        how: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.0.put_multipart_opts(at, how).await
    }

    async fn get_opts(&self, at: &Path, how: GetOptions) -> Result<GetResult> {
        self.0.get_opts(at, how).await
    }

    fn delete_stream(
        &self,
        all: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.0.delete_stream(all)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.0.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.0.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> Result<()> {
        self.0.copy_opts(from, to, how).await
    }
}

/// Lets the exporters write in the order of `turns`, and then stops them. Returns whether one has
/// ended before that.
fn run_and_stop(store: &HistoryStore, records: &[Record], turns: &[usize]) -> bool {
    let mut stepped = store.clone();
    stepped.objects = Arc::new(Stepped(store.objects.clone()));
    let mut exporters = [(); 2].map(|()| Box::pin(export(&stepped, records, true, false)).fuse());
    let ended = turns.iter().filter_map(|turn| exporters.get_mut(*turn)?.now_or_never());
    ended.map(Result::unwrap).count() > 0
}

/// The store in memory never waits.
fn run<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().unwrap()
}

#[test]
fn a_stop_before_each_write_loses_no_row_of_any_table() {
    let records = ledger(7);
    let expected = run(expected_rows(&records));
    assert_eq!(Vec::from_iter(expected.iter().map(Vec::len)), [12, 4, 0, 6, 10]);
    let has_ended = |turns: &usize| {
        let store = HistoryStore::in_memory();
        let has_ended = run_and_stop(&store, &records, &vec![0; *turns]);
        run(export(&store, &records, true, false)).unwrap();
        assert_eq!(run(rows(&store)), expected, "{turns}");
        has_ended
    };
    assert!((0..).find(has_ended) > Some(30));
}

#[test]
fn a_table_that_the_node_can_no_longer_complete_is_a_failure_or_a_recorded_gap() {
    let records = ledger(7);
    let (pruned, mut failures) = (from_commit(&records, 3), 0);
    for turns in (2..40).step_by(6) {
        let store = HistoryStore::in_memory();
        run_and_stop(&store, &records, &vec![0; turns]);
        if let Err(failure) = run(export(&store, pruned, true, false)) {
            assert_eq!(failure.exit, Exit::NotFound);
            failures += 1;
        }
        let tables = run(export(&store, pruned, true, true)).unwrap();
        let found = run(rows(&store));
        for (number, (_, coverage)) in tables.coverages().enumerate() {
            let is_missing = |at| coverage.missing().any(|gap| gap.positions.contains(&at));
            assert!(!pruned.iter().any(|record| is_missing(record.position)));
            let covered = ledger(7).into_iter().filter(|record| !is_missing(record.position));
            let store = HistoryStore::in_memory();
            run(export(&store, &Vec::from_iter(covered), true, true)).unwrap();
            assert_eq!(found.get(number), run(rows(&store)).get(number), "{turns}");
        }
    }
    assert!(failures > 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn two_exporters_that_stop_anywhere_lose_no_row_of_any_table(
        runs in vec(vec(0..2_usize, 0..50), 1..3),
    ) {
        let (records, store) = (ledger(7), HistoryStore::in_memory());
        for turns in runs {
            run_and_stop(&store, &records, &turns);
        }
        run(export(&store, &records, true, false)).unwrap();
        assert_eq!(run(rows(&store)), run(expected_rows(&records)));
    }
}

#[test]
fn a_gap_that_ends_the_export_loses_no_open_span_of_any_table() {
    let (records, store) = (ledger(9), HistoryStore::in_memory());
    let mut tables = run(export(&store, &[], true, false)).unwrap();
    run(tables.write(Some(&ledger(3)))).unwrap();
    let gap = run(tables.write(Some(from_commit(&records, 7)))).unwrap_err();
    let expected = run(expected_rows(&ledger(3)));
    assert_ne!(run(rows(&store)), expected);
    assert_eq!(run(tables.close_after(gap)).exit, Exit::NotFound);
    assert_eq!(run(rows(&store)), expected);
}
