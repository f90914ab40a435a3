//! Checks and repairs: gaps, rows that an earlier program left out, and deletions.

use weft_core::address::NetworkKind;

use super::{expected_rows, export, from_commit, rows};
use crate::{
    coverage::{Coverage, Gap},
    delta::{
        DeltaLog,
        action::{Action, Remove},
    },
    export::check::table::{TableCheck, Tally},
    failure::Failure,
    output::Output,
    rows::Table,
    source::{Feed, Record, samples::ledger},
    store::HistoryStore,
};

async fn open(store: &HistoryStore, table: Table, repair: bool) -> TableCheck {
    let log = DeltaLog::open(store, table).await.unwrap();
    TableCheck::open(log, &Feed::Ledger, NetworkKind::Test, repair, Output::new(true))
        .await
        .unwrap()
}

async fn finish(mut check: TableCheck, records: &[Record]) -> Result<Tally, Failure> {
    check.push_all(records).await?;
    check.finish().await
}

/// The missing rows of each table.
async fn check_all(store: &HistoryStore, records: &[Record], repair: bool) -> Vec<u64> {
    let mut missing = Vec::new();
    for table in Table::ALL {
        missing.push(finish(open(store, table, repair).await, records).await.unwrap().missing);
    }
    missing
}

async fn gaps(store: &HistoryStore, table: Table) -> Vec<String> {
    let coverage = Coverage::of(&DeltaLog::open(store, table).await.unwrap(), &Feed::Ledger);
    let names = |gap: &Gap| [gap.first(), gap.last()].map(|it| Feed::Ledger.name(it));
    coverage.missing().map(|gap| names(gap).join("-")).collect()
}

/// Rewrites the lines of the entries of a table.
async fn edit_log(store: &HistoryStore, table: &str, edit: impl Fn(usize, &str) -> bool) {
    let mut names = store.list(&format!("{table}/_delta_log")).await.unwrap();
    names.sort();
    for (version, name) in names.iter().enumerate() {
        let name = format!("{table}/_delta_log/{name}");
        let text = String::from_utf8(store.read(&name).await.unwrap().unwrap().into()).unwrap();
        let lines = Vec::from_iter(text.lines().filter(|line| edit(version, line)));
        store.replace(&name, lines.join("\n").into()).await.unwrap();
    }
}

/// Deletes the oldest file of `readings`, as another engine does. Returns its number of rows.
async fn delete_oldest_file(store: &HistoryStore) -> u64 {
    let before = rows(store).await.remove(0).len();
    let mut log = DeltaLog::open(store, Table::Readings).await.unwrap();
    let path =
        log.files().min_by_key(|(_, add)| add.bounds("commit").start).unwrap().1.path.clone();
    let remove =
        Remove { path, deletion_timestamp: None, data_change: true, deletion_vector: None };
    log.try_append("DELETE", vec![Action { remove: Some(remove), ..Action::default() }])
        .await
        .unwrap();
    (before - rows(store).await.remove(0).len()) as u64
}

#[tokio::test]
async fn a_repair_fills_the_part_of_each_gap_that_its_node_has() {
    // The records span two days.
    let (records, store) = (ledger(60), HistoryStore::in_memory());
    export(&store, from_commit(&ledger(9), 5), true, false).await.unwrap();
    export(&store, from_commit(&records, 50), true, true).await.unwrap();
    assert_eq!(gaps(&store, Table::Proofs).await, ["0.0-4.4095", "10.0-49.4095"]);
    let before = rows(&store).await;
    assert_eq!(check_all(&store, from_commit(&records, 46), false).await, [6, 2, 0, 3, 5]);
    assert_eq!(rows(&store).await, before);
    check_all(&store, from_commit(&records, 20), true).await;
    assert_eq!(gaps(&store, Table::Proofs).await, ["0.0-4.4095", "10.0-19.4095"]);
    check_all(&store, &records, true).await;
    assert_eq!(gaps(&store, Table::Proofs).await, [""; 0]);
    assert_eq!(rows(&store).await, expected_rows(&records).await);
    assert_eq!(check_all(&store, &records, true).await, [0; 5]);
}

#[tokio::test]
async fn a_table_that_an_earlier_program_began_late_gets_a_gap_and_its_rows() {
    let (records, store, late) = (ledger(9), HistoryStore::in_memory(), HistoryStore::in_memory());
    export(&store, &records, false, false).await.unwrap();
    export(&late, from_commit(&records, 3), true, false).await.unwrap();
    for table in [Table::Commits, Table::Proofs] {
        let (log, table) = (DeltaLog::open(&late, table), table.name());
        let files = Vec::from_iter(log.await.unwrap().files().map(|(name, _)| name));
        let entries = late.list(&format!("{table}/_delta_log")).await.unwrap();
        for name in entries.iter().map(|it| format!("{table}/_delta_log/{it}")).chain(files) {
            store.replace(&name, late.read(&name).await.unwrap().unwrap()).await.unwrap();
        }
    }
    for table in Table::ALL {
        edit_log(&store, table.name(), |_, line| !line.contains("weft.ledger.")).await;
    }
    assert_eq!(check_all(&store, &records, false).await, [0, 0, 0, 2, 4]);
    let begun_earlier = open(&store, Table::Proofs, true).await;
    assert!(export(&store, &records, true, false).await.unwrap().has_found_gap);
    assert_eq!(gaps(&store, Table::Proofs).await, ["1.0-2.4095"]);
    assert_eq!(gaps(&store, Table::Readings).await, [""; 0]);
    finish(begun_earlier, &records).await.unwrap();
    assert_eq!(gaps(&store, Table::Proofs).await, [""; 0]);
    assert!(!export(&store, &records, true, false).await.unwrap().has_found_gap);
    check_all(&store, &records, true).await;
    assert_eq!(rows(&store).await, expected_rows(&records).await);
}

#[tokio::test]
async fn deleted_rows_stay_deleted_and_lost_ones_return() {
    let (records, store) = (ledger(20), HistoryStore::in_memory());
    export(&store, &records, true, false).await.unwrap();
    let deleted = delete_oldest_file(&store).await;
    let expected = rows(&store).await;
    // Another writer has replaced an entry.
    edit_log(&store, "readings", |version, line| version != 5 || !line.contains("\"add\"")).await;
    let tally = finish(open(&store, Table::Readings, true).await, &records).await.unwrap();
    assert!(deleted > 0 && tally.missing > 0);
    assert_eq!((tally.deleted, tally.undecided, tally.foreign), (deleted, 0, 0));
    assert_eq!(rows(&store).await, expected);
    let mut log = DeltaLog::open(&store, Table::Readings).await.unwrap();
    for _ in 0..100 {
        log.try_append("WRITE", Vec::new()).await.unwrap();
    }
    for version in 0..100 {
        store.discard(&format!("readings/_delta_log/{version:020}.json")).await;
    }
    let tally = finish(open(&store, Table::Readings, true).await, &records).await.unwrap();
    assert_eq!((tally.missing, tally.deleted, tally.undecided), (0, 0, deleted));
    assert_eq!(rows(&store).await, expected);
}

#[tokio::test]
async fn of_two_repairs_one_adds_the_rows_and_a_later_deletion_holds() {
    let (records, store) = (ledger(9), HistoryStore::in_memory());
    export(&store, from_commit(&records, 5), true, false).await.unwrap();
    let first = open(&store, Table::Readings, true).await;
    let second = open(&store, Table::Readings, true).await;
    assert_eq!(finish(first, &records).await.unwrap().missing, 6);
    assert!(finish(second, &records).await.unwrap_err().cause.contains("another repair"));
    assert_eq!(rows(&store).await.first(), expected_rows(&records).await.first());
    assert_eq!(delete_oldest_file(&store).await, 6);
    let tally = finish(open(&store, Table::Readings, true).await, &records).await.unwrap();
    assert_eq!((tally.missing, tally.deleted), (0, 6));
}

#[tokio::test]
async fn a_gap_inside_a_commit_of_equal_readings_gets_its_rows() {
    let (records, store) = (ledger(6), HistoryStore::in_memory());
    let first_member = records.iter().position(|record| record.commit() == 2).unwrap();
    export(&store, records.split_at(first_member + 1).0, true, false).await.unwrap();
    export(&store, from_commit(&records, 4), true, true).await.unwrap();
    assert_eq!(gaps(&store, Table::Readings).await, ["2.1-3.4095"]);
    assert_eq!(check_all(&store, &records, true).await, [4, 1, 0, 1, 2]);
    assert_eq!(rows(&store).await, expected_rows(&records).await);
}
